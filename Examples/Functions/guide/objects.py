"""The examples of docs/functions/objects.md."""

from dataclasses import dataclass

import raftoral

app = raftoral.App("bank")


@dataclass
class Balance:
    cents: int = 0


accounts = app.object("Account", Balance)  # Balance() is the state of a new key


@accounts.method
async def add(ctx: raftoral.ObjectContext[Balance], cents: int) -> int:
    ctx.state.cents += cents
    if ctx.state.cents < 0:
        raise raftoral.Failed(f"{ctx.key} is overdrawn")  # stores nothing
    return ctx.state.cents


async def deposit(payment_id: str) -> dict[str, int]:
    await add.of("ada").options(id=payment_id).call(500)
    return {key: (await accounts.read(key)).cents async for key in accounts.keys(prefix="a")}


@app.function
async def transfer(ctx: raftoral.Context, source: str, target: str, cents: int) -> int:
    async with ctx.saga() as saga:
        await ctx.child(add.of(source), -cents)
        saga.undo_call(add.of(source), cents)
        return await ctx.child(add.of(target), cents)


@accounts.method
async def close(ctx: raftoral.ObjectContext[Balance]) -> None:
    if ctx.state.cents == 0:
        ctx.clear()
    else:
        await ctx.start_child(close.of(ctx.key).options(delay=86_400))


shop = raftoral.App("shop")
bank = shop.remote_object("Account", queue="bank", type=Balance)
credit = bank.remote_method("add", type=int)


@shop.function
async def reward(ctx: raftoral.Context, customer: str) -> int:
    balance = await ctx.read(bank, customer)
    return await ctx.child(credit.of(customer), balance.cents // 100)
