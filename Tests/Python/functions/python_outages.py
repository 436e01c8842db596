"""Functions that meet an outage of `ship` and `recall`, which lasts until the file `up` exists. As a program, it serves them."""

import asyncio
import json
import os
import signal
import sys
import time
from datetime import date

import raftoral
from raftoral import attempt

OPTIONS = json.loads(sys.argv[1])
QUICK = {"attempts": 2, "backoff": 0.01}
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], on_max_attempts=OPTIONS.get("choice"))


def write(what):
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt().workflow_id, "what": what, "attempt": attempt().number, "key": attempt().key}) + "\n")
    return what


async def act(what):
    if what in ("ship", "recall") and not os.path.exists("up"):
        raise OSError(f"{what} answers 503")
    return write(what)


def step(ctx, what, **options):
    return ctx.options(name=what, **QUICK | options).step(act, what)


@app.function
async def chooses(ctx, choice):
    await step(ctx, "charge")
    return await step(ctx, "ship", **({"on_max_attempts": choice} if choice else {}))


@app.function
async def ships(ctx, item):
    await ctx.options(name=f"ship-{item}", backoff=100).step(act, "ship")


@app.function
async def catches(ctx):
    try:
        await step(ctx, "charge", on_max_attempts="pause")
    except BaseException:  # noqa: BLE001
        return "caught"
    return await ctx.receive("end")


@app.function
async def saga(ctx):
    async with ctx.saga() as undo:
        undo(act, "refund")
        await step(ctx, "charge")
        undo.options(name="recall", on_max_attempts="pause", **QUICK)(act, "recall")
        await step(ctx, "ship", on_max_attempts="pause")


@app.function
async def family(ctx):
    await asyncio.gather(ctx.child(chooses, None), ctx.child(chooses, None))


@app.function
async def delegates(ctx, queue):
    return await ctx.options(queue=queue, on_max_attempts="pause", **QUICK).activity("ship")


@app.function
async def dated(ctx):
    async def ship() -> date:
        attempt().emit(attempt().number)
        await act("ship")
        return date(2001, 2, 3)

    return (await ctx.options(**QUICK).step(ship)).year


@app.function
async def overdue(ctx):
    async def sleep():
        write("sleep")
        await asyncio.sleep(3600)

    try:
        await ctx.options(attempts=1, lease=4).step(sleep)
    except raftoral.StepFailed as error:
        return error.type


@app.function
async def crowded(ctx, timeout):
    """The second step comes when the first one has taken the only slot or thread."""

    def hold():
        write("hold begins")
        while not os.path.exists("up"):
            time.sleep(0.02)

    async def second():
        await ctx.receive("go")
        await ctx.options(attempts=1, timeout=timeout, queue=f"{app.queue}-other").step(write, "second")

    await asyncio.gather(ctx.options(backoff=0.01).step(hold), second())


@app.function
async def waits(ctx, queue):
    await step(ctx, "renamed" if OPTIONS.get("changed") else "charge", attempts=1, queue=queue)


if OPTIONS.get("every"):

    @app.function(schedule=OPTIONS["every"], overlap="wait")
    async def regular(ctx):
        pass


async def main():
    async def noted(begun, call_next):
        write("middleware")
        await asyncio.sleep(3600 if begun.name == "write" else 0)
        return await call_next()

    options = {name: OPTIONS[name] for name in ("cache", "grace", "queues", "slots", "threads") if name in OPTIONS}
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, (stop := asyncio.Event()).set)
    async with app.serve(OPTIONS["address"], middleware=[noted] if OPTIONS.get("middleware") else [], **options):
        print("serving", flush=True)
        await stop.wait()


print(raftoral.testing.replay(app, OPTIONS["replay"])) if "replay" in OPTIONS else asyncio.run(main())
