"""The examples of docs/functions/messages.md."""

import asyncio
from datetime import timedelta

import raftoral

from .steps import charge

app = raftoral.App("approvals")


@app.function
async def purchase(ctx: raftoral.Context, cents: int) -> str:
    if not await ctx.receive("approval", bool, timeout=timedelta(days=3), default=False):
        raise raftoral.Failed("not approved")
    return await ctx.step(charge, cents)


async def approve(purchase_id: str) -> None:
    await purchase.handle(purchase_id).signal("approval", True, id="approval")


@app.function
async def review(ctx: raftoral.Context, purchase_id: str, cents: int) -> None:
    await ctx.send(purchase_id, "approval", cents <= 1000)


@app.function
async def withdraw(ctx: raftoral.Context, purchase_id: str) -> None:
    await ctx.cancel(purchase_id)
    if not ctx.is_replaying:
        print(f"asked {purchase_id} to cancel")


@app.function
async def fundraiser(ctx: raftoral.Context, goal: int) -> int:
    total = 0
    funded = asyncio.Event()

    async def donate(cents: int) -> str:
        nonlocal total
        receipt = await ctx.step(charge, cents)
        total += cents
        if total >= goal:
            funded.set()
        return receipt

    ctx.on_query("total", lambda: total)
    ctx.on_update("donate", donate, validator=lambda cents: cents > 0)
    await funded.wait()
    await ctx.wait_for_updates()
    return total


async def raise_funds() -> None:
    run = await fundraiser.start(1000)
    assert await run.update("donate", 400, type=str) == "receipt for 400"
    assert await run.query("total", type=int) == 400
    await run.update("donate", 700)
    assert await run.result() == 1100


@app.function
async def loyalty_card(ctx: raftoral.Context, points: int) -> None:
    ctx.on_query("points", lambda: points)
    while not ctx.should_continue_as_new:
        points += await ctx.receive("earned", int)
    ctx.continue_as_new(points)


async def earn(customer: str, order_id: str, points: int) -> None:
    await loyalty_card.options(id=f"card-{customer}", signal=("earned", points), signal_id=order_id).start(0)
