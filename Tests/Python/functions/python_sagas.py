"""Sagas whose steps have the option `undo`. As a program, it serves them."""

import asyncio
import json
import os
import sys
import time
from datetime import date
from functools import partial

import raftoral
from raftoral import Failed, attempt

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], on_max_attempts=OPTIONS.get("choice"))


def write(what, result=None):
    entry = {"id": attempt().workflow_id, "what": what, "result": result, "key": attempt().key, "undone": attempt().undone_key}
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps(entry) + "\n")


def act(what) -> date:
    write(what)
    if what == "declined":
        raise Failed("declined")
    return date(2001, 2, 3)


def hang(what) -> date:
    """It ignores its abortion, and acts when the file `bank` exists."""
    write("begins")
    while not attempt().is_aborted:
        time.sleep(0.02)
    write("aborted")
    while not os.path.exists("bank"):
        time.sleep(0.02)
    day = act(what)
    if what == "unanswered":
        raise OSError("the bank has hung up")
    return day


async def revert(what, day):
    if what == "final":
        raise Failed("too late")
    if what == "down" and not os.path.exists("up"):
        raise OSError("the bank answers 503")
    write(f"undo {what}", day and day.year)


def bound(saga, what, body=act, **options):
    return saga.options(name=what, undo=partial(revert, what), backoff=0.001, backoff_max=0.001, **options).step(body, what)


@app.function
async def mixed(ctx):
    def closure(day):
        write("undo hold", day.year)

    async with ctx.saga() as saga:
        saga.options(name="reserve")(write, "undo reserve")
        await ctx.options(name="reserve").step(act, "reserve")
        async with saga.saga() as inner:
            await inner.options(name="charge", attempts=1, undo=lambda day: revert("charge", day)).step(act, "charge")
        await saga.options(name="hold", undo=closure).step(act, "hold")
        unsent = asyncio.ensure_future(bound(saga, "unsent"))
        await asyncio.sleep(0)
        unsent.cancel()
        await bound(saga, "declined")


@app.function
async def outlives(ctx):
    async def inner(outer):
        async with outer.saga() as saga:
            await bound(saga, "charge")

    async with ctx.saga() as saga:
        async with saga.saga() as middle:
            branch = asyncio.ensure_future(inner(middle))
        await branch
        raise Failed("sold out")


@app.function
async def hangs(ctx, what, choice):
    async with ctx.saga() as saga:
        await bound(saga, what, hang, attempts=1, timeout=1, on_max_attempts=choice)
        raise Failed("sold out")


@app.function
async def branches(ctx):
    async def other():
        await ctx.receive("go")
        await bound(saga, "declined")

    async with ctx.saga() as saga:
        await asyncio.gather(bound(saga, "charge", hang), other())


@app.function
async def undoes(ctx, *names):
    async with ctx.saga() as saga:
        for name in names:
            await bound(saga, name, on_max_attempts="fail")
        raise Failed("sold out")


@app.function
async def mistaken(ctx, kind):
    if kind == "outside":
        await bound(ctx, "charge")
    async with ctx.saga() as saga:
        await saga.options(undo=revert).step(act, "charge")


async def main():
    async with app.serve(OPTIONS["address"], cache=OPTIONS["cache"]):
        print("serving", flush=True)
        await asyncio.Event().wait()


print(raftoral.testing.replay(app, OPTIONS["replay"])) if "replay" in OPTIONS else asyncio.run(main())
