"""Serves one version of the apps of generated_apps.py, from the file that its options name."""

import asyncio
import contextlib
import dataclasses
import json
import os
import signal
import sys
from functools import partial
from pathlib import Path

import pydantic
import raftoral
from raftoral import attempt

OPTIONS = json.loads(sys.argv[1])
SIDE_QUEUE = f"{OPTIONS['queue']}-side"
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], strict=True)


def write(name, what, cents, **facts):
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"app": name, "what": what, "cents": cents, "pid": os.getpid(), **facts}) + "\n")


def act(name, what, cents, seen=(), has_key=True, **facts):
    write(name, what, cents, seen=seen, key=attempt().key if has_key else None, attempt=attempt().number, **facts)


def refund(name, what, cents, _result):
    act(name, what, -cents)


def read(value):
    cents = value.amount if hasattr(value, "amount") else value.cents
    return [value.label, cents[0] if isinstance(cents, list) else cents, getattr(value, "note", "")]


def with_parameter(line, model, returns, body):
    async def plain(ctx, value: model) -> returns:
        return await body(ctx, value)

    async def positional(ctx, value: model, reason: str = "") -> returns:
        return await body(ctx, value)

    async def keyword(ctx, value: model, *, reason: str = "") -> returns:
        return await body(ctx, value)

    return {"positional": positional, "keyword": keyword}.get(line.get("parameter"), plain)


class Shop:
    def __init__(self, name, tree):
        self.name, self.tree, self.models, self.targets = name, tree, {}, {}
        state, entry = (next(line for line in tree["parts"] if line["kind"] == kind) for kind in ("state", "entry"))
        self.entry = entry
        self.declare(entry)
        added = {"unset field": {"note": (str, "")}, "set field": {"count": (int, 0)}}.get(state["shape"], {})
        self.state = self.model(state, cents=(int, 0), entries=(list[self.models[entry["name"]]], list), **added)
        self.accounts = app.object(f"{name}Account", self.state)
        self.declare(tree)

    def model(self, line, **fields):
        name = line.get("class", "Model") + line["name"]
        is_pydantic = self.tree["library"] == "pydantic"
        empty = pydantic.Field if is_pydantic else dataclasses.field
        fields = {key: (kind, empty(default_factory=list) if default is list else default) for key, (kind, default) in fields.items()}
        if is_pydantic:
            return pydantic.create_model(name, **fields)
        return dataclasses.make_dataclass(name, [(key, *field) if field[1] is not ... else (key, field[0]) for key, field in fields.items()])

    def declare(self, line):
        name, shape = line["name"], line.get("shape")
        if shape and name not in self.models:
            cents = {"renamed field": {"amount": (int, ...)}, "other type": {"cents": (list[int], ...)}}.get(shape, {"cents": (int, ...)})
            default = ... if shape == "required field" and not self.tree.get("hasDefaults") else ""
            note = {"note": (str, default)} if shape in ("unset field", "set field", "required field") else {}
            self.models[name] = self.model(line, label=(str, ...), **cents, **note)
            if self.tree.get("retiresNotes") and not note:
                self.models[name].__retired_fields__ = ("note",)
        model = self.models.get(name)
        match line["kind"]:
            case "app":
                app.function(name=self.name)(with_parameter(line, model, list, self.order))
            case "child" | "map":
                body = with_parameter(line, model, model, partial(self.child, line))
                self.targets[name] = app.function(name=self.name + line["target"])(body)
            case "call" | "delayed":
                self.targets[name] = self.accounts.method(name=line["target"])(with_parameter(line, model, list, partial(self.book, line)))
        for part in line.get("parts", []):
            self.declare(part)

    def make(self, line, cents):
        fields = {"renamed field": {"amount": cents}, "other type": {"cents": [cents]}}.get(line["shape"], {"cents": cents})
        note = {"note": "set"} if line["shape"] in ("set field", "required field") else {}
        return self.models[line["name"]](label=line["name"], **fields, **note)

    async def child(self, line, ctx, value):
        label, cents, _ = read(value)
        await ctx.step(act, self.name, label, cents)
        return self.make(line, cents)

    async def book(self, line, ctx, value):
        label, cents, _ = read(value)
        state, entry = ctx.state, self.make(self.entry, cents)
        await ctx.step(act, self.name, label, cents, account=ctx.key, count=getattr(state, "count", None))
        changes = {"cents": state.cents + cents, **({"count": state.count + 1} if hasattr(state, "count") else {})}
        match line["write"]:
            case "append":
                state.entries.append(entry)
            case "capped":
                state.entries = [*state.entries[-1:], entry]
            case "overwrite":
                state.entries[:1] = [entry]
            case "copy":
                changes["entries"] = [*state.entries, entry]
                ctx.state = dataclasses.replace(state, **changes) if dataclasses.is_dataclass(state) else state.model_copy(update=changes)
            case "new":
                ctx.state = self.state(entries=[entry], **changes)
        for field, changed in changes.items():
            setattr(ctx.state, field, changed)
        return read(value)

    def see(self, ctx, seen, *values):
        seen.extend(values)
        if not ctx.is_replaying:
            write(self.name, "read", seen[0][1], read=values)

    async def order(self, ctx, value):
        if self.tree.get("allowsNewArguments"):
            ctx.allow_new_arguments()
        seen = []
        self.see(ctx, seen, read(value))
        await self.follow(ctx, None, self.tree, seen)
        return seen

    async def follow(self, ctx, saga, block, seen):
        cents = seen[0][1]
        for line in block["parts"]:
            target = self.targets.get(line["name"])
            reason = {"reason": "given"} if line.get("passes") else {}
            match line["kind"]:
                case "step" | "repeated":
                    self.see(ctx, seen, read(await self.step(ctx, saga, line, seen)))
                case "signal":
                    self.see(ctx, seen, read(await self.receive(ctx, line)))
                case "timer":
                    await self.wait(ctx, line, cents)
                case "call":
                    self.see(ctx, seen, await ctx.child(target.of(line["key"]), self.make(line, cents), **reason))
                    if saga:
                        saga.undo_call(target.of(line["key"]), self.make(line, -cents), **reason)
                case "delayed":
                    await ctx.start_child(target.of(line["key"]).options(delay=0.1), self.make(line, cents), **reason)
                case "child":
                    self.see(ctx, seen, read(await ctx.child(target, self.make(line, cents), **reason)))
                case "map":
                    self.see(ctx, seen, *map(read, await ctx.map(target, [self.make(line, cents + index) for index in (1, 2)], limit=2)))
                case "saga":
                    with contextlib.suppress(SoldOut):
                        async with ctx.saga() as inner:
                            await self.follow(ctx, inner, line, seen)
                            if line["fails"]:
                                raise SoldOut("sold out")

    async def step(self, ctx, saga, line, seen):
        model, cents, has_key = self.models[line["name"]], seen[0][1], line["kind"] == "step"

        def in_thread(value, _text, before) -> model:
            act(self.name, value.label, cents, before, has_key, made=read(value))
            return value

        async def on_loop(value, text, before) -> model:
            return in_thread(value, text, before)

        # They stand for two versions of one function.
        in_thread.__qualname__ = on_loop.__qualname__
        options = {"name": line["step"], **line["options"]}
        options |= {"id": line["name"]} if line["hasId"] else {}
        options |= {"queue": SIDE_QUEUE} if line.get("isQueued") else {}
        options |= {"undo": partial(refund, self.name, line["name"], cents)} if saga and has_key else {}
        return await (saga or ctx).options(**options).step(in_thread if line.get("inThread") else on_loop, self.make(line, cents), line["text"], seen[:])

    async def receive(self, ctx, line):
        name, model = line["name"], self.models[line["name"]]
        if line["form"] != "block":
            return await ctx.receive(name, model, timeout=line["seconds"] if line["form"] == "option" else None)
        async with asyncio.timeout(line["seconds"]):
            return await ctx.receive(name, model)

    async def wait(self, ctx, line, cents):
        """For a timer's length, or for a signal that never comes."""
        began = await ctx.now()
        if not ctx.is_replaying:
            write(self.name, line["name"], cents, asked=line["seconds"])
        with contextlib.suppress(TimeoutError):
            await (ctx.sleep(line["seconds"]) if line["form"] == "sleep" else self.receive(ctx, line))
        # Reading the clock is a step, after which the other version may continue.
        if not ctx.is_replaying:
            write(self.name, line["name"], cents, woke=line["seconds"])
        waited = (await ctx.now() - began).total_seconds()
        if not ctx.is_replaying:
            write(self.name, line["name"], cents, waited=waited)


class SoldOut(raftoral.Failed):
    pass


async def main():
    for name, tree in json.loads(Path(OPTIONS["apps"]).read_text()).items():
        Shop(name, tree)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, (stop := asyncio.Event()).set)
    async with app.serve(OPTIONS["address"], cache=OPTIONS["cache"], queues=[SIDE_QUEUE]):
        print("serving", flush=True)
        await stop.wait()


asyncio.run(main())
