"""The examples of docs/functions/sagas.md."""

from datetime import timedelta

import raftoral

from .parallel import reserve
from .services import bank, warehouse
from .steps import charge

app = raftoral.App("checkouts")


def release(reservation: str | None) -> None:
    warehouse.release(reservation_key=raftoral.attempt().undone_key)


def refund(receipt: str | None) -> None:
    bank.refund(charge_key=raftoral.attempt().undone_key)


@app.function
async def checkout(ctx: raftoral.Context, items: list[str], cents: int) -> str:
    async with ctx.saga() as saga:
        for line, item in enumerate(items):
            await saga.options(id=line, undo=release).step(reserve, item)
        receipt = await saga.options(undo=refund).step(charge, cents)
        if not await ctx.receive("approval", bool):
            raise raftoral.Failed("not approved")
    return receipt


@app.function
async def set_aside(ctx: raftoral.Context, item: str, key: str) -> None:
    await ctx.step(warehouse.reserve, item, idempotency_key=key)


@app.function
async def hold(ctx: raftoral.Context, item: str) -> None:
    key = str(ctx.uuid())
    async with ctx.saga() as undo:
        undo.options(attempts=20)(warehouse.release, reservation_key=key)
        await ctx.child(set_aside, item, key)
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
