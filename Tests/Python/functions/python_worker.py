"""The functions of the conformance cases in Python. As a program, it serves them with the options in its argument."""

import asyncio
import contextlib
import json
import os
import signal
import sys
import time
from datetime import UTC, datetime
from decimal import Decimal

import pydantic
import raftoral.testing
from raftoral import Failed, attempt

from functions.sealing import Sealing

OPTIONS = json.loads(sys.argv[1]) if __name__ == "__main__" else {"queue": "cases", "lease": 10}
IS_CHANGED = OPTIONS.get("changed", False)
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], build=OPTIONS.get("build"))


def write(what, **more):
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt().workflow_id, "what": what, "attempt": attempt().number, "pid": os.getpid(), **more}) + "\n")
    return what


async def gate(name):
    while not os.path.exists(name):
        await asyncio.sleep(0.02)


async def note(what):
    return write(what)


async def pay(what):
    return write(what, key=attempt().key, undone=attempt().undone_key)


async def hold(name):
    write(f"{name} begins")
    await gate(name)
    write(f"{name} ends")
    return os.getpid()


async def refuse(message):
    raise Failed(message, {"code": 7}, type="Declined")


async def echo(value):
    return value


@app.function
async def branches(ctx, naming):
    async def branch(name):
        await ctx.step(hold, name)
        calls = ctx.options(**{"named": {"name": f"pay-{name}"}, "ids": {"id": name}}.get(naming, {}))
        return await calls.step(note if naming == "keyless" else pay, name)

    results = await asyncio.gather(*map(branch, "abc"))
    await ctx.receive("end")
    return results


@app.function
async def batches(ctx):
    for batch in "ab", "cd":
        await asyncio.gather(*(ctx.options(id=name).step(pay, name) for name in batch))
        await ctx.receive("never", timeout=0.01, default=None)
    await ctx.options(id=17).step(pay, "e")


async def deep(depth, begin, *args):
    """The innermost task creates the work, because a race may cancel the outer ones first."""
    return await (asyncio.create_task(deep(depth - 1, begin, *args)) if depth else begin(*args))


async def first(**racers):
    tasks = {asyncio.ensure_future(work): name for name, work in racers.items()}
    try:
        return tasks[next(iter((await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED))[0]))]
    finally:
        for task in tasks:
            task.cancel()


@app.function
async def races(ctx, count):
    timer, winners = asyncio.create_task(ctx.sleep(0.3)), []
    for number in range(count):
        step = deep(number % 4, ctx.step, asyncio.sleep, number % 3 / 50)
        winners.append(await first(step=step, signal=deep(number % 3, ctx.receive, "go"), timer=asyncio.shield(timer)))
        await ctx.options(name=winners[-1]).step(note, winners[-1])
    return winners


@app.function
async def waits(ctx):
    done, _ = await asyncio.wait([asyncio.create_task(ctx.step(echo, name)) for name in "abcdefgh"])
    ordered = [await ctx.options(name=task.result()).step(note, task.result()) for task in done]
    for arrival in asyncio.as_completed([asyncio.create_task(ctx.step(echo, name)) for name in "xyz"]):
        ordered.append(await ctx.step(note, await arrival))
    return ordered


@app.function
async def losers(ctx):
    await first(signal=ctx.receive("late"), timer=ctx.sleep(0.01))
    missed = await ctx.receive("late", timeout=0.01, default="nothing")
    left = [asyncio.create_task(work) for work in (ctx.sleep(3600), ctx.receive("never"), ctx.step(hold, "loser"))]
    return [missed, await ctx.receive("late"), len(left)]


@app.function
async def collect(ctx, seen, count):
    if not seen:
        await ctx.step(hold, "start")
    seen = [*seen, await ctx.receive("item", int)]
    return seen if len(seen) == count else ctx.continue_as_new(seen, count)


@app.function
async def patient(ctx):
    heard = []
    ctx.on_query("heard", lambda: heard)
    work = asyncio.create_task(ctx.step(hold, "work"))
    heard.append(await ctx.receive("word"))
    return await work


@app.function
async def computes(ctx, seconds):
    def compute():
        write("compute")
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            sum(range(1000))

    await ctx.step(compute)


@app.function
async def fatal(ctx):
    async def crash():
        await pay("crash")
        os.kill(os.getpid(), signal.SIGKILL)

    await ctx.options(attempts=2, backoff=0.1, on_max_attempts="fail").step(crash)


@app.function
async def held(ctx):
    await ctx.step(note, "before")
    return await ctx.step(hold, "work")


@app.function
async def chain(ctx, count):
    async def link(number):
        await asyncio.sleep(0.1)
        write(number)

    for number in range(count):
        await ctx.options(attempts=1).step(link, number)


@app.function
async def guarded(ctx):
    try:
        async with ctx.saga() as undo:
            undo(note, "undo")
            while True:
                try:
                    return await ctx.receive("end")
                except:  # noqa: E722
                    await ctx.step(note, "except")
    finally:
        await ctx.step(note, "finally")


@app.function
async def waiting(ctx):
    return await ctx.receive("end")


@app.function
async def mistaken(ctx, kind):
    async def nested():
        await ctx.step(note, "inner")

    if kind == "nested":
        await ctx.step(nested)
    elif kind == "io":
        with contextlib.suppress(Exception):
            await asyncio.to_thread(print)
    elif kind == "client":
        await waiting.start()
    elif kind == "as_completed":
        await next(asyncio.as_completed([ctx.step(note, "a"), ctx.step(note, "b")]))
    elif kind == "blocking":

        async def block():
            time.sleep(3)  # noqa: ASYNC251

        await ctx.step(block)


@app.function
async def unawaited(ctx):
    failing, _ = (asyncio.create_task(ctx.step(refuse, name)) for name in ("early", "ignored"))
    await ctx.receive("end")
    await failing


class Receipt(pydantic.BaseModel):
    at: datetime
    amount: Decimal = pydantic.Field(0, serialization_alias="total")


@app.function
async def shapes(ctx):
    def receipt() -> Receipt:
        return Receipt(at=datetime.now(UTC), amount=Decimal("1.10"))

    def broken():
        raise KeyError("shelf")

    seen = [await ctx.step(receipt), await ctx.step(echo, (1, {2: None})), await ctx.step(echo, b"\xff"), await ctx.now(), ctx.uuid(), ctx.random()]
    assert isinstance(seen[0].at, datetime) and seen[0].amount and seen[2] == b"\xff"
    # The recorded runs of former releases were not strict.
    assert seen[1] in ((1, {2: None}), [1, {"2": None}])
    errors = []
    for step in ctx.step(refuse, "no"), ctx.options(attempts=2, backoff=0.01, on_max_attempts="fail").step(broken):
        try:
            await step
        except raftoral.StepFailed as error:
            errors.append([error.type, error.message.strip("'"), list(error.details)])
    ctx.on_query("seen", lambda: [repr(seen), errors])
    return [repr(seen), errors]


@app.function
async def sized(ctx, size):
    def produce():
        write("produce")
        return "x" * size if size else pydantic.SecretStr("key")

    return await ctx.step(produce)


@app.function
async def mended(ctx):
    await ctx.options(name="pack").step(note if IS_CHANGED else refuse, "pack")


@app.function
async def renamed(ctx):
    await ctx.options(name="new" if IS_CHANGED else "old").step(note, "first")
    return await ctx.receive("end")


@app.function
async def patched(ctx):
    async def branch(name):
        await ctx.receive(name)
        return await ctx.step(echo, "new") if IS_CHANGED and ctx.patched("echo") else await ctx.step(note, "old")

    return await asyncio.gather(branch("a"), branch("b"))


@app.function
async def booking(ctx, ending):
    async def stubborn():
        try:
            await hold("ship")
        finally:
            write("aborted")
            await gate("cleanup")
            write("cleaned")

    async def decide():
        await ctx.receive("end")
        raise KeyError("bug") if ending == "bug" else Failed("sold out")

    async with ctx.saga() as undo:
        undo(pay, "refund")
        await ctx.step(pay, "charge")
        if ending == "failure":
            undo(refuse, "cannot recall")
        undo.options(backoff=0.1)(hold, "recall")
        await asyncio.gather(ctx.step(stubborn), decide())


@app.function
async def deserts(ctx):
    async def branch():
        async with ctx.saga() as undo:
            undo(note, "refund")
            await ctx.step(note, "charge")
            await ctx.receive("never")

    async def decide():
        await ctx.receive("end")
        raise Failed("sold out")

    await asyncio.gather(branch(), decide())


@app.function
async def undoes(ctx, kind):
    with contextlib.suppress(KeyError):
        async with ctx.saga() as undo:
            ctx.on_update("undo", lambda: undo(note, "outside"))
            charges = []
            for name in "ab":
                undo(pay, f"refund {name}")
                charges += [] if kind == "unclear" else [ctx.options(id=name).step(pay, name)]
            await asyncio.gather(*charges, ctx.options(id="ship").step(pay, "ship"))
            await asyncio.wait_for(ctx.receive("end"), 3600 if kind == "wait" else 0.01)
            raise KeyError("bug")


@app.function
async def account(ctx, balance, waits):
    async def deposit():
        nonlocal balance
        await ctx.step(hold, "deposit")
        balance += 100

    if waits is None:
        return balance
    ctx.on_update("deposit", deposit)
    await ctx.receive("end")
    if waits:
        await ctx.wait_for_updates()
    ctx.continue_as_new(balance, None)


@app.function
async def interrupted(ctx):
    async with ctx.saga() as undo:
        undo(pay, "refund")
        try:
            await ctx.receive("never", timeout=0.01)
        finally:
            await ctx.step(note, "audit")


@app.function
async def outage(ctx):
    async def call(name):
        return write(name) if os.path.exists("bank") else await refuse(name)

    async with ctx.saga() as undo:
        undo.options(name="refund")(call, "refund")
        await ctx.step(call, "ship")


@app.function
async def checkout(ctx, kind):
    async def refuse_second_attempt():
        return int("an ordinary error") if attempt().number == 1 else await refuse("ship")

    if kind in ("parent", "fixed id"):
        return await ctx.child(checkout.options(id=f"{ctx.id}-child", reuse=kind == "parent"), "plain")
    if kind in ("outlives", "cancels"):
        if IS_CHANGED:
            await ctx.step(note, "added")
        child = asyncio.ensure_future(ctx.child(checkout.options(id=f"{ctx.id}-child", reuse=True), "waits" if kind == "cancels" else "plain"))
        if kind == "cancels":
            await ctx.receive("cancel")
            child.cancel()
        await asyncio.gather(child, return_exceptions=True)
        await ctx.step(note, "handled")
        return await ctx.receive("end")
    if kind == "ships":
        return await ctx.step(refuse, "ship")
    if kind == "continues":
        ctx.continue_as_new("plain")
    await ctx.now()
    if kind == "deposit" or kind == "forgets" and not IS_CHANGED:
        await ctx.step(pay, "deposit")
    if kind == "sends":
        await ctx.send(f"{ctx.id}-peer", "sold")
    if kind == "detaches":
        await ctx.start_child(checkout, "sleeps")
    if kind == "sleeps":
        await ctx.receive("end")
    async with ctx.saga() as undo:
        undo.options(name="refund")(hold if kind == "holds" else pay, "refund")
        await ctx.options(name="charge").step(pay, "charge")
        if kind == "waits":
            await ctx.receive("end")
        if kind == "forgets" or kind in ("invalid", "holds") and not IS_CHANGED:
            raise Failed("invalid address")
        if kind == "pays for child":
            await ctx.child(checkout, "ships")
        if kind == "refused late" and not IS_CHANGED:
            await ctx.options(name="ship", backoff=0.01).step(refuse_second_attempt)
        if kind == "unanswered" and not IS_CHANGED:
            await ctx.options(name="ship", attempts=1, on_max_attempts="fail").step(int, "an ordinary error")
        await ctx.options(name="ship").step(note if IS_CHANGED else refuse, "ship")


@app.function
async def grouped(ctx):
    async def branch():
        async with ctx.saga() as undo:
            undo(hold, "recall")
            await ctx.receive("never")

    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(branch())
            group.create_task(ctx.step(refuse, "no"))
    except* Failed:
        pass
    await ctx.step(note, "charge")


@app.function
async def twin(ctx, is_first):
    await ctx.step(pay, "first" if is_first else "next")
    return is_first and ctx.continue_as_new(False)


@app.function
async def twins(ctx):
    await asyncio.gather(ctx.child(twin, True), ctx.child(twin, True))
    await ctx.receive("end")


@app.function
async def many(ctx, count, is_parallel):
    if is_parallel:
        return sum(await asyncio.gather(*(ctx.step(echo, 1) for _ in range(count))))
    return sum([await ctx.step(echo, 1) for _ in range(count)])


@app.function
async def tallied(ctx, count, how):
    total, options = 0, {"queue": f"{app.queue}-far"} if how == "far" else {}
    for number in range(count):
        print("pass", flush=True)
        ctx.uuid()
        total += await ctx.options(id=number, **options).step(echo, number)
    return total


@app.function
async def laden(ctx, load, name):
    print("pass", flush=True)
    await ctx.step(hold, name)
    await ctx.step(note, "done")
    return len(load)


@app.function
async def speaks(ctx):
    async def speak():
        attempt().emit("a")
        attempt().emit({"attempt": attempt().number})
        await gate("speak")
        if attempt().number == 1:
            raise OSError("the model has hung up")
        attempt().emit("z")

    await ctx.options(backoff=0.01).step(speak)


@app.function
async def chatters(ctx):
    async def chatter():
        while not os.path.exists("enough"):
            attempt().emit("x")
            await asyncio.sleep(0.02)

    await asyncio.gather(*(ctx.step(chatter) for _ in range(5)))
    return await ctx.step(echo, "done")


@app.function
async def counter(ctx):
    total = 0

    async def add(amount: int):
        nonlocal total
        total += amount
        await ctx.step(pay, amount)
        if amount == 13:
            raise Failed("unlucky")
        return total

    print("replay", flush=True)
    ctx.on_update("add", add, validator=lambda amount: amount > 0)
    await ctx.receive("end")
    return total


@app.function
async def partner(ctx, order):
    """The other side of `delegates`."""
    if order == "fail":
        raise Failed("no", {"code": 7}, type="Declined")
    if order == "wait":
        try:
            await ctx.step(note, "waiting")
            return await ctx.receive("word")
        except asyncio.CancelledError:
            await ctx.step(note, "cancelled")
            raise
    return {"got": order}


@app.function
async def delegates(ctx, queue, order):
    child = app.remote("partner", queue=queue).options(id=f"{ctx.id}/child")
    if order == "activity":
        return await ctx.options(queue=queue).activity("double", 21)
    if order == "detached":
        await ctx.send(await ctx.start_child(child, "wait"), "word", "hello")
        return None
    return await ctx.child(child, order)


@app.function
async def limited(ctx, queue):
    ctx.set_attributes(Customer="ada")
    return await asyncio.gather(*(ctx.options(queue=queue).step(hold, name) for name in "ab"))


class Declined(Failed):
    def __init__(self, name: str, number: int):
        super().__init__("declined")
        self.name, self.number = name, number


async def effect(node):
    write(node["name"], key=attempt().key)
    await asyncio.sleep(node.get("seconds", 0))
    if node.get("fails") or attempt().number <= node.get("stumbles", 0):
        raise Failed(node["name"]) if node.get("fails") else OSError("try again")
    if node.get("declines"):
        raise Declined(node["name"], attempt().number)
    return loaded(cargo_of(node), [node["name"], attempt().number])


def cargo_of(node):
    """A text that is too large for the history."""
    return node["name"].ljust(140_000, ".") if node.get("large") else None


def loaded(cargo, value):
    return {"cargo": cargo, "value": value} if cargo else value


def unloaded(node, result):
    return result if not node.get("large") else result["value"] if result["cargo"] == cargo_of(node) else "damaged"


if OPTIONS.get("limits"):
    STEP_QUEUE = app.step_queue(f"{app.queue}-steps", limit=20, rate=500)

    @app.function(key=lambda part, *, group: group, limit=20, limit_per_key=1)
    async def generated_limited(ctx, part, *, group):
        return await ctx.child(generated.options(id=f"{ctx.id}/part"), part)


@app.function
async def generated_item(ctx, item):
    """The ledger knows a run's program by its id."""
    return await ctx.child(generated.options(id=f"{item['parent']}/item-{item['part']['name']}"), item["part"])


@app.function
async def generated(ctx, program):
    """Interprets a tree of generated_programs.py."""

    def options(node):
        naming = {"name": "item", "id": node["name"]} if node.get("hasId") else {"name": node["name"]}
        return naming | {"attempts": 100, "backoff": 0.05, "backoff_max": 1}

    def inputs(node):
        return [part | {"cargo": cargo_of(node)} if node.get("large") else part for part in node["parts"]]

    async def do(node, outer=ctx):
        match node["kind"]:
            case "step":
                if node.get("shows"):
                    ctx.set_progress({"step": node["name"]})
                queue = {"queue": STEP_QUEUE} if node.get("queued") else {}
                try:
                    return unloaded(node, await ctx.options(**options(node), **queue).step(effect, node))
                except Declined as error:
                    return [error.name, error.number]
            case "map":
                items = [{"parent": ctx.id, "part": part} for part in inputs(node)]
                return [unloaded(node, one) for one in await ctx.map(generated_item, items, limit=node["limit"])]
            case "limited":
                children = [(generated_limited.options(id=f"{ctx.id}/{part['name']}"), part) for part in node["parts"]]
                return await asyncio.gather(*(ctx.child(*child, group=ctx.id) for child in children))
            case "cancel":
                try:
                    return await ctx.child(generated.options(id=f"{ctx.id}/{node['name']}"), {"kind": "cancelled"})
                except raftoral.RunFailed as error:
                    return error.type
            case "cancelled":
                await ctx.child(generated.options(id=f"{ctx.id}/cancels"), {"kind": "cancels", "target": ctx.id})
                return await ctx.receive("never")
            case "cancels":
                return await ctx.cancel(node["target"])
            case "unawaited":
                asyncio.create_task(do(node["parts"][0]))
                return None
            case "sleep":
                return await ctx.sleep(node["seconds"])
            case "signal":
                return await ctx.receive(node["name"])
            case "child":
                labels = {"attributes": {"Node": node["name"]}} if node.get("labelled") else {}
                return unloaded(node, await ctx.child(generated.options(id=f"{ctx.id}/{node['name']}", **labels), inputs(node)[0]))
            case "all":
                return await asyncio.gather(*(do(part, outer) for part in node["parts"]))
            case "race":
                winner = await first(**{part["name"]: do(part, outer) for part in node["parts"]})
                return await do({"kind": "step", "name": f"{node['name']}:{winner}"})
            case "saga":
                with contextlib.suppress(Failed):
                    async with (outer if node.get("namesOuter") else ctx).saga() as undo:
                        undo.options(**options(node))(effect, node)
                        return await do(node["parts"][0], undo)
                return "compensated"
        return [await do(part, outer) for part in node["parts"]]

    return loaded(program.get("cargo"), await do(program))


if OPTIONS.get("every"):

    @app.function(schedule=OPTIONS["every"], overlap="wait")
    async def regular(ctx):
        await ctx.step(note, "regular")


async def main():
    names = ("cache", "cache_bytes", "only", "namespace", "grace", "queues", "slots", "tls_ca", "tls_cert", "tls_key", "token_file", "timeout", "store")
    options = {name: OPTIONS[name] for name in names if name in OPTIONS}
    options |= {"codec": Sealing() if OPTIONS.get("sealed") else None, "transport": "grpcio" if OPTIONS["library"] else "builtin"}
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, (stop := asyncio.Event()).set)
    async with app.serve(OPTIONS["address"], **options):
        print("serving", flush=True)
        await stop.wait()


if __name__ == "__main__":
    print(raftoral.testing.replay(app, OPTIONS["replay"])) if "replay" in OPTIONS else asyncio.run(main())
