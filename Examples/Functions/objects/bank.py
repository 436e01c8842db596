"""Accounts and transfers. Kill this program at any time, or run it again: each id moves money once."""

import asyncio
from dataclasses import dataclass

import raftoral

app = raftoral.App("bank")


@dataclass
class Account:
    cents: int = 0
    is_open: bool = False


accounts = app.object("Account", Account)


@accounts.method
async def open_account(ctx: raftoral.ObjectContext[Account], cents: int) -> None:
    if not ctx.state.is_open:
        ctx.state.cents, ctx.state.is_open = cents, True


@accounts.method
async def add(ctx: raftoral.ObjectContext[Account], cents: int) -> None:
    if not ctx.state.is_open:
        raise raftoral.Failed(f"{ctx.key} has no account")
    ctx.state.cents += cents
    if ctx.state.cents < 0:
        raise raftoral.Failed(f"{ctx.key} has too little money")  # A failed call stores nothing.


@app.function
async def transfer(ctx: raftoral.Context, source: str, target: str, cents: int) -> None:
    """A function holds no key while it waits, so opposite transfers cannot block each other."""
    if cents <= 0:
        raise raftoral.Failed("the amount must be positive")
    async with ctx.saga() as saga:
        await ctx.child(add.of(source), -cents)
        saga.undo_call(add.of(source), cents)
        await ctx.child(add.of(target), cents)


async def pay(payment_id: str, target: str, cents: int) -> None:
    run = await transfer.options(id=payment_id).start("ada", target, cents)
    try:
        await run.result()
    except raftoral.RunFailed as error:
        print(f"refused: {error.message}")


async def main() -> None:
    async with app.serve():
        for name in "ada", "bob":
            await open_account.of(name).call(100)
        await pay("payment-1", "bob", 30)
        await pay("payment-1", "bob", 30)
        await pay("payment-2", "bob", 500)
        await pay("payment-3", "eve", 10)
        for name in "ada", "bob":
            print(f"{name} has {(await accounts.read(name)).cents}")


if __name__ == "__main__":
    asyncio.run(main())
