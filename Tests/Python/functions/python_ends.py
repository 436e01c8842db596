"""Functions that end by a timeout, a return or a failure while work is open. As a program, it serves them. ends.js is its twin."""

import asyncio
import json
import os
import sys
import time

import raftoral
from raftoral import Failed, attempt

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"])
accounts = app.object(OPTIONS["queue"], list[int])


def write(what):
    entry = {"id": attempt().workflow_id, "what": what, "key": attempt().key, "time": time.time()}
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps(entry) + "\n")


def hold(what):
    """It ignores its abortion, and acts when the file `bank` exists."""
    write(f"{what} begins")
    while not os.path.exists("bank"):
        time.sleep(0.02)
    write(what)


@app.function
async def pays(ctx, what):
    await ctx.options(name="pay").step(write, what)


@app.function
async def delays(ctx):
    await ctx.options(name="before").step(write, "before")
    await ctx.child(pays.options(delay=1), "after")


@app.function
async def waits(ctx, has_child):
    async with ctx.saga() as saga:
        await saga.options(name="charge", undo=lambda _: write("refund")).step(write, "charge")
        await (ctx.child(waits.options(id=f"{ctx.id}-child"), False) if has_child else ctx.receive("never"))


@app.function
async def overdue(ctx):
    async with ctx.saga() as saga:
        saga.options(name="release")(write, "release")
        await saga.options(name="reserve", timeout=1, attempts=1, on_max_attempts="fail").step(hold, "reserve")
        raise Failed("sold out")


@app.function
async def notifies(ctx):
    for reader in "ab":
        asyncio.create_task(ctx.options(name="mail", id=reader).step(hold, reader))
    asyncio.create_task(ctx.sleep(3600))
    return "all mailed"


@app.function
async def assigns(ctx):
    discount = 0

    def look_up():
        nonlocal discount
        discount = 100

    await ctx.step(look_up)
    return 1000 - discount


@accounts.method
async def add(ctx, cents: int) -> int:
    ctx.state.append(cents)
    return sum(ctx.state)


@accounts.method
async def remove(ctx, cents: int) -> int:
    ctx.state.append(-cents)
    return sum(ctx.state)


@app.function
async def calls(ctx, *requests):
    outcomes = []
    for method, cents in requests:
        try:
            outcomes.append(await ctx.child({"add": add, "remove": remove}[method].of("ada").options(id="payment-7"), cents))
        except raftoral.RunFailed as error:
            outcomes.append(error.type)
    return outcomes


async def main():
    async with app.serve(OPTIONS["address"]):
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
