"""Each way into and out of a run keeps a value, through a codec, and with a replay for each workflow task."""

import asyncio
import subprocess
import threading
import uuid
from dataclasses import dataclass
from decimal import Decimal

import pydantic
import pytest
import raftoral

from functions.sealing import Sealing
from functions.sites import needs_raftoral, node_command
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY

pytestmark = needs_raftoral


@dataclass
class Approved:
    amount: Decimal


@dataclass
class Declined:
    amount: Decimal


class Order(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)


Answer = Approved | Declined
SENT = Declined(Decimal("1.10"))


def echo(answer: Answer) -> Answer:
    return answer


@pytest.mark.parametrize("strict", [False, True])
def test_each_path_keeps_a_python_value(address, strict):
    app, seen = raftoral.App(f"values-{strict}", strict=strict), []

    def note(value):
        seen.append(value)

    def refuse():
        raise raftoral.Failed("no", [b"\xff"])

    def load() -> Order:
        return {}

    @app.function
    async def child(ctx, answer: Answer) -> Answer:
        return answer

    @app.function
    async def passes(ctx, answer: Answer, order: Order, is_first: bool) -> list[Answer]:
        if is_first:
            ctx.continue_as_new(answer, {}, False)
        ctx.on_query("echo", echo)
        ctx.on_update("echo", echo)
        await ctx.step(is_ready.set)
        orders = [order, await ctx.step(load), await ctx.receive("order", Order), await ctx.receive("order", Order)]
        await ctx.step(note, orders)
        try:
            async with ctx.saga() as saga:
                stepped = await saga.options(undo=note).step(echo, answer)
                await ctx.step(refuse)
        except raftoral.StepFailed as error:
            await ctx.step(note, error.details)
        await ctx.step(note, orders)
        return [stepped, await ctx.child(child, answer), await ctx.receive("carried", Answer), await ctx.receive("last", Answer)]

    async def check():
        async with app.serve(address, cache=0, codec=Sealing()):
            run = await passes.options(signal=("carried", SENT)).start(SENT, Order(), True)
            await asyncio.to_thread(is_ready.wait, PATIENCE)
            assert [await run.update("echo", SENT, type=Answer), await run.query("echo", SENT, type=Answer)] == [SENT] * 2
            for name, value in ("order", {}), ("order", {}), ("last", SENT):
                await run.signal(name, value)
            assert await run.result() == [SENT] * 4

    is_ready = threading.Event()
    asyncio.run(asyncio.wait_for(check(), PATIENCE))
    assert seen[1:] == [SENT, ([b"\xff"],), seen[0]] and len({order.id for order in seen[0]}) == 4


def test_each_path_keeps_a_typescript_value(address):
    subprocess.run([*node_command(), REPOSITORY / "Tests/TypeScript/value_paths.js", address], timeout=PATIENCE, check=True)
