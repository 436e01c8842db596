"""An app that serves, or checks a change of its code, by the options in its argument. checked.js is its twin."""

import asyncio
import dataclasses
import json
import os
import sys
import time
from typing import Any

import raftoral
import raftoral.testing

from functions.sealing import Sealing

OPTIONS = json.loads(sys.argv[1])
CHANGE = OPTIONS.get("change")
Cents, Seat = (list if CHANGE == name else int for name in ("state", "argument"))
app = raftoral.App(OPTIONS["queue"], build=OPTIONS.get("build"))
SLOW = None if CHANGE == "queue" else app.step_queue(f"{app.queue}-{'fast' if CHANGE == 'renamed' else 'slow'}", limit=2)


@dataclasses.dataclass
class Balance:
    cents: Cents = dataclasses.field(default_factory=Cents)


accounts = app.object(f"{app.queue}-new" if CHANGE == "class" else app.queue, Balance)


def mail(text: str, size: int) -> str:
    with open("ledger", "a") as ledger:
        print(json.dumps({"what": text}), file=ledger)
    return "x" * size


@app.function(name="other" if CHANGE == "function" else "order")
async def order(ctx, size: int):
    if CHANGE != "step":
        await ctx.options(attempts=5 if CHANGE == "safe" else 3).step(mail, "Thank you" if CHANGE == "text" else "Thanks", size)
    if CHANGE == "bug":
        raise KeyError("typo")
    await ctx.receive("packed", int if CHANGE == "signal" else Any, timeout={"safe": 7200, "shorter": 1800}.get(CHANGE, 3600))
    await ctx.step(mail, "Shipped", 0)


@app.function(name="other" if CHANGE == "invoice" else "invoice", overlap="wait")
async def invoice(ctx, seat: Seat):
    pass


@app.function(schedule="@daily" if CHANGE == "overlap" else None)
async def report(ctx):
    await ctx.options(queue=SLOW).step(mail, "Report", 0)


def render(name: str) -> None:
    with open("ledger", "a") as ledger:
        print(json.dumps({"what": name, "key": raftoral.attempt().key, "change": CHANGE}), file=ledger)
    while not os.path.exists("rendered"):
        time.sleep(0.02)
    assert CHANGE or name != "failing"


@app.function
async def poster(ctx, name: str):
    await ctx.options(queue=SLOW).step(render, name)


@accounts.method
async def add(ctx, cents: int):
    ctx.state.cents += cents


@accounts.method(name="other" if CHANGE == "method" else "expire")
async def expire(ctx, seat: Seat):
    assert ctx.state.cents, "only its turn tells the state that a call gets"


async def main():
    async with app.serve(OPTIONS["address"], only=OPTIONS.get("only", [app.queue]), **CONNECTION):
        print("serving", flush=True)
        await asyncio.Event().wait()


CONNECTION = {"codec": Sealing() if OPTIONS.get("sealed") else None, "store": OPTIONS.get("store")}
if "replay" in OPTIONS:
    raftoral.testing.replay(app, OPTIONS["replay"], **CONNECTION)
elif OPTIONS.get("check"):
    app.check(OPTIONS["address"], namespace=OPTIONS["namespace"], **CONNECTION)
else:
    asyncio.run(main())
