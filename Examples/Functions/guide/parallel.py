"""The examples of docs/functions/parallel.md."""

import asyncio
from datetime import timedelta

import raftoral

from .services import send_mail, warehouse

app = raftoral.App("fulfillment")


def reserve(item: str) -> str:
    return warehouse.reserve(item, idempotency_key=raftoral.attempt().key)


@app.function
async def reserve_all(ctx: raftoral.Context, items: list[str]) -> list[str]:
    steps = [ctx.options(id=line).step(reserve, item) for line, item in enumerate(items)]
    return await asyncio.gather(*steps)


@app.function
async def reserve_one(ctx: raftoral.Context, item: str) -> str:
    return await ctx.step(reserve, item)


@app.function
async def restock(ctx: raftoral.Context, items: list[str]) -> list[str]:
    return await ctx.map(reserve_one, items, limit=20)


@app.function
async def track(ctx: raftoral.Context) -> str:
    try:
        async with asyncio.timeout(timedelta(days=5).total_seconds()):
            await ctx.receive("collected")
            await ctx.receive("delivered")
            return "on time"
    except TimeoutError:
        return "late"


@app.function
async def ask_for_review(ctx: raftoral.Context, order_id: str) -> None:
    await ctx.step(send_mail, f"please review {order_id}")


@app.function
async def fulfill(ctx: raftoral.Context, items: list[str]) -> list[str]:
    reservations = await ctx.child(reserve_all, items)
    await ctx.start_child(ask_for_review.options(id=f"review-{ctx.id}", delay=timedelta(days=14)), ctx.id)
    return reservations


ship = app.remote("ship", queue="shipping", type=str)


@app.function
async def dispatch(ctx: raftoral.Context, item: str) -> str:
    label = await ctx.options(queue="labels").activity("print_label", item)
    return await ctx.child(ship, label)
