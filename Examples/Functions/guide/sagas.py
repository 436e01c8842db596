"""The examples of docs/functions/sagas.md."""

from datetime import timedelta
from functools import partial

import raftoral

from .parallel import reserve_all
from .services import bank, warehouse
from .steps import charge

app = raftoral.App("checkouts")


def release(item: str, reservation: str | None = None) -> None:
    warehouse.release(item)


def refund(receipt: str | None) -> None:
    bank.refund(charge_key=raftoral.attempt().undone_key)


@app.function
async def checkout(ctx: raftoral.Context, items: list[str], cents: int) -> str:
    async with ctx.saga() as saga:
        for item in items:
            await saga.options(id=item, undo=partial(release, item)).step(warehouse.reserve, item)
        receipt = await saga.options(undo=refund).step(charge, cents)
        if not await ctx.receive("approval", bool):
            raise raftoral.Failed("not approved")
    return receipt


@app.function
async def hold(ctx: raftoral.Context, item: str) -> None:
    async with ctx.saga() as undo:
        undo.options(attempts=20)(release, item)
        await ctx.child(reserve_all, [item])
        await ctx.receive("collected", timeout=3600)


async def order_within_a_day(items: list[str], cents: int) -> str:
    run = await checkout.options(timeout=timedelta(days=1)).start(items, cents)
    return await run.result()  # after a day: refunds, releases, and then raises RunFailed


async def cancel_order(order_id: str) -> str:
    run = checkout.handle(order_id)
    await run.cancel()
    try:
        return await run.result()  # waits for the compensations
    except raftoral.RunFailed as error:
        return error.type  # "Cancelled"


async def abandon_order(order_id: str) -> None:
    run = checkout.handle(order_id)
    await run.terminate("settled by hand")
    assert await run.status() == "terminated"
