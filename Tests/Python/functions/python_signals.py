"""Serves functions that leave signals unread, with the options in its argument. Tests/TypeScript/signals.js is the twin."""

import asyncio
import json
import os
import sys

import raftoral

from functions.sealing import Sealing

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"])


def note(what: str) -> None:
    with open("ledger", "a") as ledger:
        print(json.dumps({"id": raftoral.attempt().workflow_id, "what": what}), file=ledger)


async def deliver(what: str) -> None:
    note(what)
    while not os.path.exists("open"):
        await asyncio.sleep(0.02)


@app.function
async def courier(ctx: raftoral.Context, name: str) -> None:
    """Takes one item, unless its name says otherwise."""
    await ctx.step(deliver, f"{name} {'nothing' if name == 'deaf' else await ctx.receive('item', str)}")
    if name == "failing":
        raise raftoral.Failed("refused")


@app.function
async def reminder(ctx: raftoral.Context) -> None:
    waits = [asyncio.create_task(ctx.receive("never")), asyncio.create_task(ctx.sleep(3600))]
    await ctx.step(note, f"{len(waits)} waits")


@app.function
async def consumer(ctx: raftoral.Context, count: int) -> None:
    """Its first run continues as new after one event, and the others when that is suggested."""
    while not ctx.should_continue_as_new:
        number = (await ctx.receive("event", dict))["number"]
        await ctx.options(id=number).step(note, str(number))
        if number == count - 1:
            return
        if number == 0:
            break
    ctx.continue_as_new(count)


async def serve():
    codec = Sealing() if OPTIONS.get("sealed") else None
    async with app.serve(OPTIONS["address"], codec=codec, cache=OPTIONS["cache"]):
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(serve())
