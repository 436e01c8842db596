"""Serves the functions of test_used_ids.py, with the options in its argument."""

import asyncio
import json
import sys

import raftoral

from functions.sealing import Salted

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"])
accounts = app.object("Account", list)


def key() -> str:
    return raftoral.attempt().key


def listed() -> list:
    with open("items") as items:
        return json.load(items)


@app.function
async def keyed(ctx, value: object) -> str:
    if value == "fail":
        raise raftoral.Failed("sold out")
    return await ctx.step(key)


@accounts.method
async def add(ctx, value: object) -> int:
    ctx.state.append(value)
    return len(ctx.state)


@app.function
async def asks(ctx, kind: str, options: dict, value: object) -> object:
    try:
        return await ctx.child((add.of(OPTIONS["queue"]) if kind == "call" else keyed).options(**options), value)
    except raftoral.RunFailed as error:
        return f"{error.type}: {error.message}"


@app.function
async def maps(ctx) -> list[str]:
    return await ctx.map(keyed, await ctx.step(listed), limit=2, id=lambda item: item["number"])


async def main():
    async with app.serve(OPTIONS["address"], namespace=OPTIONS["namespace"], codec=Salted() if OPTIONS.get("salted") else None):
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
