"""What a Python caller learns under timeouts, pauses and rollbacks, and which mistakes stall it."""

import asyncio
import contextlib
import dataclasses
import uuid

import anyio
import pytest
import raftoral

from functions.cart_shop import Shop, until
from functions.sites import needs_raftoral

pytestmark = needs_raftoral


@pytest.fixture
def shop(address):
    return Shop(address)


def stall(shop, function, caplog, words):
    """Returns the items of the cart once the function has stalled or ended."""

    async def work():
        run = await function.start()
        while words not in caplog.text:
            assert await run.status() == "running"
        return (await shop.carts.read("ada")).items

    return shop.run(work)


async def in_timeout(work):
    async with asyncio.timeout(0.5):
        return await work


async def in_anyio(work):
    with anyio.fail_after(0.5):
        return await work


LIMITS = {
    "timeout": in_timeout,
    "anyio": in_anyio,
    "wait_for": lambda work: asyncio.wait_for(work, 0.5),
    "timeout of a task": lambda work: in_timeout(asyncio.ensure_future(work)),
    "timeout of wait_for": lambda work: in_timeout(asyncio.wait_for(work, 3600)),
    "anyio of wait_for": lambda work: in_anyio(asyncio.wait_for(work, 3600)),
    "wait_for of wait_for": lambda work: asyncio.wait_for(asyncio.wait_for(work, 3600), 0.5),
    "timeout of an expired wait_for": lambda work: in_timeout(asyncio.wait_for(work, 0.4)),
}


@pytest.mark.parametrize("ending", ["completes", "is cancelled", "waits again"])
@pytest.mark.parametrize("limit", LIMITS)
def test_a_saga_under_a_timeout_returns_its_result_or_is_undone(shop, limit, ending, cache_size):
    @shop.carts.method
    async def slow(ctx) -> None:
        with contextlib.suppress(*[asyncio.CancelledError] * (ending != "is cancelled")):
            await ctx.receive("never")
        await ctx.sleep(0.3)
        ctx.state.items.append("credit")

    async def transfer(ctx):
        async with ctx.saga() as saga:
            await ctx.child(shop.put, "debit")
            saga.undo_call(shop.put, "refund")
            await ctx.child(slow.of("bob"))
            if ending == "waits again":
                saga.undo_call(shop.put, "recall")
                await ctx.receive("never")
            return "moved"

    @shop.app.function
    async def hurry(ctx):
        try:
            outcome = await LIMITS[limit](transfer(ctx))
        except TimeoutError:
            outcome = "late"
        await ctx.sleep(0.001)
        return outcome, [item for key in ("ada", "bob") for item in (await ctx.read(shop.carts, key)).items]

    async def work():
        return tuple(await (await hurry.start()).result())

    # A busy machine may reach the deadline before the last call has begun.
    allowed = [("late", []), ("late", ["debit", "refund"])]
    allowed.append(("moved", ["debit", "credit"]) if ending == "completes" else ("late", ["debit", "recall", "refund", "credit"]))
    assert shop.run(work, cache=cache_size) in allowed


@pytest.mark.parametrize("is_undo_first", [False, True])
def test_a_compensation_cannot_have_the_id_of_a_call(shop, caplog, is_undo_first):
    @shop.app.function
    async def order(ctx):
        put = shop.put.options(id="pay-1")
        async with ctx.saga() as saga:
            if is_undo_first:
                saga.undo_call(put, "no tea")
            await ctx.child(put, "tea")
            saga.undo_call(put, "no tea")
            raise raftoral.Failed("declined")

    assert stall(shop, order, caplog, "give undo_call another id") == ["tea"] * (not is_undo_first)


def test_a_call_that_no_longer_exists_is_cancelled_as_an_ended_one(shop):
    @shop.app.function
    async def disarm(ctx):
        await ctx.cancel(shop.put.handle("expired").id)
        with pytest.raises(raftoral.StepFailed, match="NotDelivered"):
            await ctx.cancel("nobody")

    async def work():
        await (await disarm.start()).result()

    shop.run(work)


def test_a_query_of_a_paused_run_raises(shop, processes):
    @shop.app.function
    async def wait(ctx):
        ctx.on_query("count", lambda: 1)
        await ctx.receive("never")

    async def work():
        run = await wait.start()
        assert await run.query("count") == 1
        await asyncio.to_thread(processes.run, "workflow", "pause", run.id, "--address", shop.address)
        with pytest.raises(raftoral.CallError, match="FAILED_PRECONDITION.*is paused"):
            await run.query("count")

    shop.run(work)


@pytest.mark.parametrize(("is_strict", "name"), [(True, "RaftoralKey"), (False, "WorkflowId")])
def test_a_reserved_attribute_stalls(address, caplog, is_strict, name):
    shop = Shop(address, is_strict)

    @shop.app.function
    async def label(ctx):
        ctx.set_attributes(**{name: "ada"})

    stall(shop, label, caplog, "has a reserved name")


@pytest.mark.parametrize("writer", [None, "old", "new"])
def test_a_rollback_stalls_a_call_that_has_changed_a_newer_field(address, caplog, writer):
    queue, waiting = uuid.uuid4().hex, []

    def release(name):
        shop = Shop(address)
        shop.app = raftoral.App(queue)
        state = dataclasses.make_dataclass("Balance", [("cents", int, 0), *[("points", int, 0)] * (name == "new")])

        @shop.app.object(queue, state).method
        async def add(ctx, waits: bool) -> None:
            ctx.state.cents += 1
            if name == "new":
                ctx.state.points += 1
            if waits:
                await ctx.step(waiting.append, True)
                await ctx.receive("go")

        shop.add = add.of("ada")
        return shop

    async def begin():
        await new.add.options(id="running").start(True)
        await until(lambda: waiting)

    async def resume():
        await (run := old.add.handle("running")).signal("go")
        while "deploy the newer code again" not in caplog.text:
            assert await run.status() == "running"

    old, new = release("old"), release("new")
    if first := {"old": old, "new": new}.get(writer):
        first.run(lambda: first.add.call(False))
    new.run(begin)
    old.run(resume)
