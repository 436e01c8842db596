"""A FastAPI shop with a saga. Start `raftoral dev`, and then `uvicorn web_shop:api`."""

import sqlite3
from contextlib import closing
from datetime import timedelta

import raftoral
from fastapi import FastAPI, HTTPException
from pydantic import BaseModel

app = raftoral.App("shop")
api = FastAPI(lifespan=lambda _: app.serve())


class Order(BaseModel):
    item: str
    cents: int


def book(statement: str, key: str | None, *values: object) -> int:
    """Stands in for a bank that takes idempotency keys. Returns the cents that stand under the key."""
    with closing(sqlite3.connect("payments.sqlite")) as bank, bank:
        bank.execute("CREATE TABLE IF NOT EXISTS charges (key TEXT PRIMARY KEY, cents INTEGER)")
        bank.execute(statement, (key, *values))
        return sum(cents for (cents,) in bank.execute("SELECT cents FROM charges WHERE key = ?", (key,)))


def charge(order: Order) -> str:
    if book("INSERT OR IGNORE INTO charges VALUES (?, ?)", key := raftoral.attempt().key, order.cents) != order.cents:
        raise raftoral.Failed("this charge was refunded: place the order again")
    return key


def refund(receipt: str | None) -> None:
    # A charge without a receipt may have acted, so this goes by its key. That also stops an attempt that arrives late.
    book("INSERT OR REPLACE INTO charges VALUES (?, 0)", raftoral.attempt().undone_key)


@app.function
async def buy(ctx: raftoral.Context, order: Order) -> str:
    async with ctx.saga() as saga:
        receipt = await saga.options(attempts=5, undo=refund).step(charge, order)
        if not await ctx.receive("approval", bool, timeout=timedelta(days=3), default=False):
            raise raftoral.Failed("not approved")
    return receipt


@api.put("/orders/{id}")
async def place(id: str, order: Order) -> None:
    try:
        await buy.options(id=id).start(order)
    except raftoral.IdInUse:
        raise HTTPException(409, "another order has this id") from None


@api.post("/orders/{id}/approval")
async def decide(id: str, approved: bool) -> str:
    try:
        await buy.handle(id).signal("approval", approved, id="approval")
        return await buy.handle(id).result()
    except raftoral.IdInUse:
        raise HTTPException(409, "this order already has another decision") from None
    except raftoral.RunFailed as error:
        raise HTTPException(409, error.message) from None
    except raftoral.CallError as error:
        raise HTTPException(404 if error.code == "NOT_FOUND" else 503, error.message) from None
