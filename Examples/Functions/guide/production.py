"""The examples of docs/functions/production.md."""

import logging
import zlib
from collections.abc import Awaitable, Callable, Sequence

import raftoral
from raftoral import Payload

from .services import send_mail
from .steps import charge

app = raftoral.App("shop")
logger = logging.getLogger("shop")


@app.function
async def buy(ctx: raftoral.Context, customer: str, cents: int) -> str:
    ctx.set_attributes(Customer=customer)
    ctx.logger.info("charging %s", customer)
    return await ctx.options(queue="bank").step(charge, cents)


async def place_order(order_id: str, customer: str, cents: int) -> raftoral.Handle[str]:
    return await buy.options(id=order_id, fairness_key=customer).start(customer, cents)


@app.function(schedule="0 9 * * *", overlap="wait")
async def bill(ctx: raftoral.Context) -> None:
    # After an outage, several runs come on one day. Only a run that you start by hand has no scheduled time.
    due = ctx.scheduled_time or await ctx.now()
    await ctx.step(send_mail, f"the invoice for {due.date()}")


async def log_attempt(attempt: raftoral.Attempt, call_next: Callable[[], Awaitable[object]]) -> object:
    logger.info("%s: %s, attempt %d", attempt.workflow_id, attempt.name, attempt.number)
    return await call_next()


class Compression:
    def encode(self, payloads: Sequence[Payload]) -> list[Payload]:
        return [Payload(metadata={"encoding": b"binary/zlib"}, data=zlib.compress(one.SerializeToString())) for one in payloads]

    def decode(self, payloads: Sequence[Payload]) -> list[Payload]:
        return [
            Payload.FromString(zlib.decompress(one.data)) if one.metadata.get("encoding") == b"binary/zlib" else one
            for one in payloads
        ]


def worker_main() -> None:
    app.run(queues=["bank"], middleware=[log_attempt], codec=Compression())


async def client_main() -> None:
    async with app.connect(codec=Compression()):
        run = await place_order("order-7", "ada", 900)
        assert await run.result() == "receipt for 900"


client = app.connect_blocking(codec=Compression())


def find_receipt(order_id: str) -> str | None:
    try:
        return client.handle(buy, order_id).result(timeout=60)
    except raftoral.CallError as error:
        if error.code != "NOT_FOUND":
            raise
        return None


def on_shutdown() -> None:
    client.close()
