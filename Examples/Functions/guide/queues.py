"""The examples of docs/functions/queues.md."""

import raftoral

from .services import send_mail, warehouse

app = raftoral.App("reports")


@app.function(key=lambda customer, shelf: customer, limit=50, limit_per_key=2)
async def report(ctx: raftoral.Context, customer: str, shelf: str) -> int:
    return await ctx.step(warehouse.count, shelf)


mail = app.step_queue("mail", limit=20, rate=100, rate_per_key=5)


@app.function(key=lambda customer, text: customer)
async def notify(ctx: raftoral.Context, customer: str, text: str) -> None:
    await ctx.options(queue=mail).step(send_mail, text)


def serve_mail() -> None:
    app.run(only=[mail])


async def release() -> None:
    async with app.connect():
        await app.apply_limits()
