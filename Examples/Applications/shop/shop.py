"""A shop whose orders are durable functions. The list of orders comes from the cluster, and needs no table."""

from datetime import timedelta
from pathlib import Path

import raftoral
from bookkeeping import charge, refund, ship, write_statement
from fastapi import FastAPI, Request
from fastapi.responses import FileResponse, JSONResponse
from pydantic import BaseModel, Field

app = raftoral.App("shop")
api = FastAPI(lifespan=lambda _: app.serve(lazy=True))


class Order(BaseModel):
    customer: str = Field(min_length=1, max_length=100)
    cents: int = Field(gt=0, le=1_000_000)


@app.function
async def buy(ctx: raftoral.Context, order: Order) -> None:
    async with ctx.saga() as saga:
        await saga.options(undo=refund).step(charge, order.customer, order.cents)
        ctx.set_progress("paid")
        if not await ctx.receive("approval", bool, timeout=timedelta(days=3), default=False):
            ctx.set_progress("rejected")
            raise raftoral.Failed("not approved")
        ctx.set_progress("approved")
        await saga.options(attempts=2).step(ship, order.customer)
    ctx.set_progress("shipped")


@app.function(overlap="once")
async def statement(ctx: raftoral.Context, customer: str) -> None:
    await ctx.step(write_statement, customer)


@api.put("/orders/{id}")
async def place(id: str, order: Order) -> None:
    await buy.options(id=id, attributes={"Customer": order.customer, "Cents": order.cents}).start(order)


@api.get("/orders")
async def orders(customer: str = "", status: raftoral.Status | None = None, after: str | None = None) -> dict[str, object]:
    where = {"Customer": customer} if customer else {}
    runs, cursor = await buy.page(status=status, where=where, size=10, after=after)
    return {"orders": runs, "cursor": cursor, "count": await buy.count(status=status, where=where)}


@api.get("/orders/{id}")
async def show(id: str) -> raftoral.RunDescription:
    return await buy.handle(id).describe()


@api.post("/orders/{id}/approval")
async def decide(id: str, approved: bool) -> None:
    """The signal's id makes a repeated request harmless, and refuses the opposite decision."""
    await buy.handle(id).signal("approval", approved, id="approval")


@api.post("/orders/{id}/retry")
async def retry(id: str, pause: str) -> None:
    await buy.handle(id).retry_step(pause)


@api.put("/statements/{customer}")
async def subscribe(customer: str) -> None:
    await statement.schedule(f"statement-{customer}", "@monthly", customer)


@api.get("/")
async def home() -> FileResponse:
    return FileResponse(Path(__file__).with_name("orders.html"))


@api.exception_handler(raftoral.IdInUse)
async def refuse(_: Request, error: raftoral.IdInUse) -> JSONResponse:
    return JSONResponse({"detail": str(error)}, 409)


@api.exception_handler(raftoral.UsageError)
@api.exception_handler(raftoral.CallError)
async def explain(_: Request, error: Exception) -> JSONResponse:
    code = error.code if isinstance(error, raftoral.CallError) else "INVALID_ARGUMENT"
    return JSONResponse({"detail": str(error)}, {"INVALID_ARGUMENT": 400, "NOT_FOUND": 404}.get(code, 503))
