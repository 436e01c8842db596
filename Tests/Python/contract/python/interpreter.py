"""Executes the suite's programs through the public API of the Python SDK. README.md describes the operations.

Usage: interpreter.py serve|check ADDRESSES VERSION LEASE_SECONDS, in the folder of a round.
"""

import asyncio
import contextlib
import contextvars
import dataclasses
import functools
import json
import os
import signal
import sys
import time
from pathlib import Path

import raftoral

MODE, ADDRESSES, VERSION, LEASE = sys.argv[1:]
PLAN = json.loads(Path("plan.json").read_text())
LEDGER = os.open("ledger", os.O_WRONLY | os.O_APPEND)
GATE_POLL_SECONDS = 0.1
apps = {queue: raftoral.App(queue, lease=float(LEASE)) for queue in PLAN["queues"]}


class Effect:
    """The body of one step. It is no dataclass, so that a replay does not compare it as an argument."""

    def __init__(self, case, label, node=None, seen=None):
        self.case, self.label, self.node, self.seen = case, label, node or {}, dict(seen or {})

    def write(self, event, **fields):
        attempt = raftoral.attempt()
        entry = {"event": event, "case": self.case, "run": attempt.workflow_id, "label": self.label, "attempt": attempt.number}
        entry |= {"worker": os.getpid(), "version": VERSION, "time": time.time(), **fields}
        os.write(LEDGER, f"{json.dumps(entry)}\n".encode())

    @contextlib.contextmanager
    def attempt(self, undone=None):
        """Writes the attempt's begin and end, and gives its result."""
        attempt = raftoral.attempt()
        self.write("begin", key=None if self.node.get("form") == "no ids" else attempt.key, undone=undone, seen=self.seen)
        try:
            yield f"{attempt.number}@{os.getpid()}"
        except BaseException as error:
            kinds = {raftoral.Failed: "failure", raftoral.RetryLater: "delay", raftoral.UsageError: "misuse"}
            self.write("end", outcome=next((name for kind, name in kinds.items() if isinstance(error, kind)), "error"))
            raise
        self.write("end", outcome="result")

    def is_gate_closed(self):
        return not os.path.exists(f"gates/{self.case} {self.node['label']}")


async def act(effect: Effect) -> str:
    node, number = effect.node, raftoral.attempt().number
    with effect.attempt() as result:
        match node.get("does"):
            case "flake" | "lose response" if number <= node["count"]:
                raise ConnectionError("the service is down")
            case "exhaust":
                raise ConnectionError("the service is down")
            case "outage" if effect.is_gate_closed():
                raise ConnectionError("the response is lost")
            case "fail":
                raise raftoral.Failed("declined")
            case "delay" if number <= node["count"]:
                raise raftoral.RetryLater("busy", delay=node["ms"] / 1000)
            case "hold":
                while effect.is_gate_closed():
                    await asyncio.sleep(GATE_POLL_SECONDS)
            case "misuse":
                # A thread of a pool has an empty context, too.
                contextvars.Context().run(raftoral.attempt)
        return result


async def act_otherwise(effect: Effect) -> str:
    return await act(effect)


def overrun(effect: Effect) -> str:
    """A thread cannot be interrupted, so this body runs on after its timeout."""
    with effect.attempt() as result:
        while raftoral.attempt().number == 1 and effect.is_gate_closed():
            time.sleep(GATE_POLL_SECONDS)
        return result


async def undo(effect: Effect, _result: str | None) -> None:
    with effect.attempt(raftoral.attempt().undone_key):
        pass


@dataclasses.dataclass
class Account:
    labels: list[str] = dataclasses.field(default_factory=list)


accounts = apps[PLAN["queues"][0]].object("Account", Account)


@accounts.method
async def book(ctx: raftoral.ObjectContext[Account], label: str) -> None:
    await ctx.step(act, Effect(ctx.key, label))
    ctx.state.labels.append(label)


@dataclasses.dataclass(frozen=True)
class Scope:
    """Each operation of a program is the method of its name."""

    ctx: raftoral.Context
    case: str
    seen: dict[str, str]
    suffix: str
    enclosing_saga: object = None

    async def run(self, nodes):
        for node in nodes:
            await getattr(self, f"on_{node['op']}")(node, node["label"] + self.suffix)

    async def on_step(self, node, label):
        identity = node.get("prefix", "") + label
        options = {"name": node["name"], "id": identity} if "name" in node else {"name": identity}
        if condition := node.get("condition"):
            if not self.ctx.patched(condition["patch"], step=condition["step"], id=identity if condition["hasID"] else None):
                return
            if condition["unless"] and self.ctx.patched(condition["unless"]):
                return
        options |= {"former_names": node["formerNames"]} if "formerNames" in node else {}
        options |= {"attempts": node.get("attempts", 1000), "backoff": node.get("backoff", 50) / 1000, "backoff_max": 2}
        options |= {"on_max_attempts": node.get("afterwards", "pause")}
        if "timeout" in node:
            options["timeout"] = node["timeout"] / 1000
        if node.get("undo") and self.enclosing_saga:
            options["undo"] = functools.partial(undo, Effect(self.case, f"undo {label}"))
        calls = (self.enclosing_saga or self.ctx).options(**options)
        body = overrun if node["does"] == "overrun" else act
        self.seen[label] = await calls.step(body, Effect(self.case, label, node, self.seen))

    async def on_pair(self, node, label):
        calls = (self.enclosing_saga or self.ctx).options(name=label, **({"id": 1} if node["form"] == "same id" else {}))
        halves = [(act, f"{label}/1"), (act_otherwise, f"{label}/2")]
        for body, half in reversed(halves) if node.get("swapped") else halves:
            self.seen[half] = await calls.step(body, Effect(self.case, half, node, self.seen))

    async def on_sleep(self, node, label):
        await self.ctx.sleep(node["ms"] / 1000)

    async def on_receive(self, node, label):
        limit = {"timeout": node["ms"] / 1000, "default": "none"} if "ms" in node else {}
        self.seen[label] = await self.ctx.receive(node["label"], str, **limit)

    async def on_poll(self, node, label):
        if node.get("form") == "shared":
            first, second = await asyncio.gather(*(self.ctx.receive(node["label"], str, shared=True) for _ in range(2)))
            self.seen[label] = first if second == "2" else f"{first} and {second}"
            return
        wait = asyncio.ensure_future(self.ctx.receive(node["label"], str))
        await asyncio.wait([wait], timeout=node["ms"] / 1000)
        if node.get("form") == "cancelled":
            wait.cancel()
        self.seen[label] = wait.result() if wait.done() else await self.ctx.receive(node["label"], str)

    async def on_fail(self, node, label):
        raise raftoral.Failed("refused")

    async def on_all(self, node, label):
        outcomes = await asyncio.gather(*map(self.run, node["branches"]), return_exceptions=True)
        for error in filter(None, outcomes):
            raise error

    async def on_race(self, node, label):
        async def compete(branch):
            with contextlib.suppress(raftoral.Failed):
                await self.run(branch)

        tasks = [asyncio.ensure_future(compete(branch)) for branch in node["branches"]]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        self.seen[label] = str(min(map(tasks.index, done)))

    async def on_loop(self, node, label):
        for index in range(node["count"]):
            await dataclasses.replace(self, suffix=f"{self.suffix}.{index}").run(node["body"])

    async def on_catch(self, node, label):
        try:
            await self.run(node["body"])
        except raftoral.Failed:
            self.seen[label] = "failed"
        except asyncio.CancelledError:
            if not node.get("swallows"):
                raise
            self.seen[label] = "cancelled"

    async def on_finally(self, node, label):
        try:
            await self.run(node["body"])
        finally:
            await self.run(node["cleanup"])

    async def on_saga(self, node, label):
        async with (self.enclosing_saga or self.ctx).saga() as saga:
            await dataclasses.replace(self, enclosing_saga=saga).run(node["body"])

    async def on_child(self, node, label):
        function = functions[0].options(id=f"{self.case}/{label}", join=node.get("joins", False))
        request = {"case": self.case, "body": node["label"], "suffix": self.suffix, "seen": {}}

        async def outcome(request):
            try:
                self.seen.update(await self.ctx.child(function, request))
            except raftoral.Failed:
                if "again" not in node:
                    raise
                return "failed"
            return "completed"

        if node.get("detached"):
            await self.ctx.start_child(function, request)
        else:
            self.seen[label] = await outcome(request)
        if "again" in node:
            self.seen[f"{label}/again"] = await outcome(
                request | {"seen": {} if node["again"] == "same" else {"request": "other"}}
            )

    async def on_call(self, node, label):
        await self.ctx.child(book.of(self.case), label)
        if node.get("undo") and self.enclosing_saga:
            self.enclosing_saga.undo_call(book.of(self.case), f"undo {label}")

    async def on_patch(self, node, label):
        is_patched = self.ctx.patched(node["label"])
        self.seen[label] = "new" if is_patched else "old"
        await self.run(node["body"] if is_patched else node["otherwise"])

    async def on_continue(self, node, label):
        self.ctx.continue_as_new({"case": self.case, "body": node["label"], "suffix": "", "seen": self.seen})


async def program(ctx: raftoral.Context, request: dict) -> dict[str, str]:
    case = PLAN["cases"][request["case"]]
    scope = Scope(ctx, request["case"], dict(request["seen"]), request["suffix"])
    if case["isFed"] and not request["body"] and await ctx.receive("item", str) == "late":
        await ctx.step(act, Effect(scope.case, "late item"))
    else:
        await scope.run(case[VERSION][request["body"]])
    return scope.seen


functions = [apps[queue].function(name=name)(program) for queue, name in PLAN["functions"]]


async def serve():
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)

    async def serve_app(app):
        async with app.serve(ADDRESSES, grace=1, cache=PLAN["cache"]):
            await ready.wait()
            await stopped.wait()

    ready = asyncio.Barrier(len(apps) + 1)
    async with asyncio.TaskGroup() as group:
        for app in apps.values():
            group.create_task(serve_app(app))
        await ready.wait()
        print("serving", flush=True)
    # An ordinary exit would wait for the threads of bodies that run on.
    os._exit(0)


if MODE == "serve":
    asyncio.run(serve())
else:
    for checked in apps.values():
        with contextlib.suppress(SystemExit):
            checked.check(ADDRESSES)
