"""The bank of faults/test_object_ledger.py. Model 2 of an account has a further field, which model 1 must keep."""

import asyncio
import json
import sys
from dataclasses import dataclass

import raftoral

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App("python", lease=OPTIONS["lease"])


@dataclass
class Balance:
    count: int = 0
    cents: int = 0


@dataclass
class BalanceWithVolume(Balance):
    volume: int = 0


accounts = app.object("Account", BalanceWithVolume if OPTIONS["model"] == 2 else Balance)


async def notify() -> None:
    pass


@accounts.method
async def add(ctx, cents: int, waits: bool) -> dict:
    """Changes the state before it waits or fails."""
    ctx.state.count += 1
    ctx.state.cents += cents
    if OPTIONS["model"] == 2:
        ctx.state.volume += abs(cents)
    if waits:
        await ctx.receive("go")
    if cents % 4 == 0:
        await ctx.options(attempts=100, backoff=0.1, backoff_max=1).step(notify)
    if ctx.state.cents < 0 or ctx.key == "closed":
        raise raftoral.Failed("refused", type="Refused")
    return {"key": ctx.key, "count": ctx.state.count, "added": cents, "cents": ctx.state.cents, "model": OPTIONS["model"]}


@app.function
async def transfer(ctx, name: str, source: str, target: str, cents: int) -> list[dict]:
    lines = []

    async def book(part, key, amount):
        try:
            lines.append(await ctx.child(add.of(key).options(id=f"{name}-{part}"), amount, False))
        except raftoral.RunFailed as error:
            if error.type != "Refused":
                raise
            return False
        return True

    if await book("out", source, -cents) and not await book("in", target, cents):
        await book("back", source, cents)
    return lines


async def main():
    async with app.serve(OPTIONS["address"]):
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
