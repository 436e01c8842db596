"""The Python side of test_values.py. Its argument is the address of the node."""

import sys
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

import pydantic
import raftoral

Texts = dict[str, list[str]]
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND = timedelta(milliseconds=1)
app = raftoral.App("python")
objects = app.object("values-python", dict)


class Record(pydantic.BaseModel):
    time: list[datetime]
    decimal: list[Decimal]
    integer: list[int]
    float: list[float]
    text: list[str]
    uuid: list[UUID]


class Order(pydantic.BaseModel):
    call: str
    shape: str
    texts: Texts
    language: str
    queue: str


def time_at(milliseconds: str) -> datetime:
    return (EPOCH + int(milliseconds) * MILLISECOND).astimezone(timezone(timedelta(hours=5, minutes=30)))


HINTS: dict[str, Any] = {"record": Record, "time": datetime, "decimal": Decimal, "integer": int}
PARSERS: dict[str, Callable[[str], Any]] = {"time": time_at, "decimal": Decimal, "integer": int, "float": float, "text": str, "uuid": UUID}


def made(shape: str, texts: Texts) -> Any:
    columns = {kind: list(map(PARSERS[kind], column)) for kind, column in texts.items()}
    return Record(**columns) if shape == "record" else columns[shape][0]


def described(shape: str, value: Any) -> Texts:
    columns = dict(value) if shape == "record" else {shape: [value]}
    return {kind: [str((one - EPOCH) // MILLISECOND if kind == "time" else one) for one in column] for kind, column in columns.items()}


def define(shape: str, hint: Any) -> None:
    async def describe(ctx: Any, value: hint) -> Texts:
        return described(shape, value)

    app.function(describe, name=f"describe-{shape}")
    objects.method(name=shape)(describe)

    @app.function(name=f"make-{shape}")
    async def make(ctx: raftoral.Context, texts: Texts) -> hint:
        return made(shape, texts)

    @app.function(name=f"signal-{shape}")
    async def signal(ctx: raftoral.Context) -> Texts:
        return described(shape, await ctx.receive("value", hint))

    @app.function(name=f"update-{shape}")
    async def update(ctx: raftoral.Context) -> None:
        def answer(value: hint) -> Texts:
            return described(shape, value)

        ctx.on_update("value", answer)
        await ctx.receive("end")


def remote(role: str, order: Order, hint: Any = Texts) -> Any:
    return app.remote(f"{role}-{order.shape}", queue=order.queue, type=hint)


async def use_client(order: Order) -> Texts:
    value = made(order.shape, order.texts)
    match order.call:
        case "start":
            return await (await remote("describe", order).start(value)).result()
        case "signal":
            await (run := await remote("signal", order).start()).signal("value", value)
            return await run.result()
        case "update":
            return await (await remote("update", order).start()).update("value", value)
        case "object":
            return await app.remote_object(f"values-{order.language}", queue=order.queue).remote_method(order.shape).of("python").call(value)
        case _:
            return described(order.shape, await (await remote("make", order, HINTS[order.shape]).start(order.texts)).result())


@app.function
async def send(ctx: raftoral.Context, order: Order) -> Texts:
    if order.call == "child":
        return await ctx.child(remote("describe", order), made(order.shape, order.texts))
    return await ctx.options(attempts=1, on_max_attempts="fail").step(use_client, order)


if __name__ == "__main__":
    for entry in HINTS.items():
        define(*entry)
    app.run(sys.argv[1])
