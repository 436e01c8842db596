"""Serves a function whose one step lasts until the file `up` exists, and notes its abortion."""

import asyncio
import json
import os
import sys
import time

import raftoral
from raftoral import attempt

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"])


def write(what):
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt().workflow_id, "what": what}) + "\n")


def pay(order):
    write("begins")
    if order.get("emits"):
        attempt().emit("paying")
    while not os.path.exists("up"):
        if not order.get("deaf") and attempt().is_aborted:
            write("aborted")
            return "half"
        time.sleep(0.05)
    return "paid"


@app.function
async def pays(ctx, order):
    options = {"attempts": order.get("attempts", 1), "timeout": order.get("timeout", 600), "on_max_attempts": order.get("choice", "fail")}
    return await ctx.options(**options).step(pay, order)


@app.function(schedule=OPTIONS.get("every"), overlap="wait")
async def regular(ctx):
    pass


async def main():
    async with app.serve(OPTIONS["address"], namespace=OPTIONS["namespace"], timeout=OPTIONS.get("timeout", 60)):
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
