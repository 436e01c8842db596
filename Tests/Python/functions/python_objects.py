"""The objects of the conformance cases, as Tests/TypeScript/objects.js and Tests/Programs/OrderService/Objects.swift have them.

As a program, it serves them. The app is not strict, and chooses that steps fail: neither may affect a method. With the option
`model`, the state has a further field. The option `abroad` names the class of another worker.
"""

import asyncio
import contextlib
import functools
import json
import os
import sys
from dataclasses import dataclass, field

import raftoral
from raftoral import Failed, RunFailed, attempt

from functions.sealing import Sealing

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], on_max_attempts="fail")


@dataclass
class Balance:
    cents: int = 0
    log: list = field(default_factory=list)
    if OPTIONS.get("model"):
        tier: str = "basic"


# The tests of one server share its namespace, so each names the class after its queue.
accounts = app.object(OPTIONS["queue"], Balance)
if "abroad" in OPTIONS:
    abroad = app.remote_object(OPTIONS["abroad"]["name"], queue=OPTIONS["abroad"]["queue"], type=Balance)
    do_abroad = abroad.remote_method("do")


def effect(what: str) -> None:
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt().workflow_id, "what": what}) + "\n")
    if what == "down" and not os.path.exists("up"):
        raise OSError("the bank answers 503")


def time_out(depth: int) -> None:
    """Has a traceback as long as those of HTTP clients. Python folds only directly repeated frames."""
    if not depth:
        raise TimeoutError("the bank is silent")
    send_request(depth - 1)


def send_request(depth: int) -> None:
    time_out(depth)


async def outside(action: str, key: str, options: dict, orders: list):
    """Uses the client of this language."""
    try:
        if action == "keys":
            return [one async for one in accounts.keys(prefix=key)]
        if action == "read":
            return vars(await accounts.read(key))
        return await (do_abroad if action == "abroad" else do).of(key).options(**options).call(orders)
    except Exception as error:  # noqa: BLE001
        return f"refused: {error}"


def change(ctx, order):
    match order:
        case ["add", cents]:
            ctx.state.cents += cents
            return ctx.state.cents
        case ["log", text, count]:
            ctx.state.log.append(text * count)
        case ["tier", tier]:
            ctx.state.tier = tier
        case ["size", items]:
            return len(items)
        case ["nest", depth]:
            # The state and its log are two of the levels.
            ctx.state.log = [functools.reduce(lambda inner, _: [inner], range(depth - 2), "x")]
        case ["key"]:
            return ctx.key
        case ["clear"]:
            ctx.clear()
        case ["spoil"]:
            ctx.state.log.append(change)
        case ["fail"]:
            raise Failed("no", {"code": 7}, type="Declined")
        case ["bug"] if not OPTIONS.get("fixed"):
            raise RuntimeError("a bug")
    return None


async def obey(ctx, order):
    match order:
        case ["step", what]:
            return await ctx.options(attempts=1).step(effect, what)
        case ["look"]:
            return await ctx.options(read_only=True).step(effect, "look")
        case ["time out"]:
            return await ctx.options(backoff=100).step(time_out, 50)
        case ["sleep", seconds]:
            return await ctx.sleep(seconds)
        case ["receive"]:
            return await ctx.receive("go")
        case ["survive"]:
            with contextlib.suppress(asyncio.CancelledError):
                await ctx.receive("go")
            return None
        case ["call" | "start" as how, key, options, orders]:
            return await (ctx.child if how == "call" else ctx.start_child)(do.of(key).options(**options), orders)
        case ["abroad", key, options, orders]:
            return await ctx.child(do_abroad.of(key).options(**options), orders)
        case ["read abroad", key]:
            return vars(await ctx.read(abroad, key))
        case ["child" | "detach" as how, orders]:
            return await (ctx.child if how == "child" else ctx.start_child)(script, orders)
        case ["map", lists]:
            return await ctx.map(script, lists, limit=2)
        case ["again", orders]:
            ctx.continue_as_new(orders)
        case ["all", orders]:
            return await asyncio.gather(*(obey(ctx, one) for one in orders))
        case ["try", inner]:
            try:
                return await obey(ctx, inner)
            except RunFailed as error:
                return error.type
        case ["lend", key, orders]:
            async with ctx.saga() as saga:
                await ctx.child(add.of(key), 1)
                saga.undo_call(add.of(key), -1)
                return [await obey(ctx, one) for one in orders]
        case ["read", key]:
            return vars(await ctx.read(accounts, key))
        case ["outside", *arguments]:
            return await ctx.step(outside, *arguments)
    return change(ctx, order)


@accounts.method
async def do(ctx, orders):
    return [await obey(ctx, order) for order in orders]


@accounts.method
async def add(ctx, cents: int) -> int:
    ctx.state.cents += cents
    if ctx.state.cents < 0 or ctx.key.startswith("closed"):
        raise Failed("refused", type="Refused")
    return ctx.state.cents


@app.function
async def script(ctx, orders):
    return [await obey(ctx, order) for order in orders]


@app.function
async def transfer(ctx, source, target, cents):
    async with ctx.saga() as saga:
        await ctx.child(add.of(source), -cents)
        saga.undo_call(add.of(source), cents)
        await ctx.child(add.of(target), cents)


async def main():
    codec = Sealing() if OPTIONS.get("sealed") else None
    async with app.serve(OPTIONS["address"], namespace=OPTIONS["namespace"], cache=OPTIONS["cache"], codec=codec, store=OPTIONS.get("store")):
        print("serving", flush=True)
        await asyncio.Event().wait()


print(raftoral.testing.replay(app, OPTIONS["replay"])) if "replay" in OPTIONS else asyncio.run(main())
