"""Objects with the parts of Python that TypeScript lacks, and with code that changes. The worker runs in the test's process."""

import asyncio
import functools
import os
import uuid

import anyio
import grpc
import pytest
import raftoral
from raftoral._replay.objects import holder

from functions.cart_shop import Shop, until
from functions.sites import needs_raftoral
from support.grpc_proxy import Proxy

pytestmark = needs_raftoral


@pytest.fixture
def shop(address):
    return Shop(address)


@pytest.mark.parametrize("scope", ["timeout", "anyio", "task"])
def test_a_late_cancellation_stays_within_its_scope(shop, scope, cache_size):
    async def block(ctx, seen, waits_again):
        calling = ctx.child(shop.put, "tea", is_stubborn=True)
        seen.append(await (asyncio.ensure_future(calling) if scope == "task" else calling))
        if waits_again:
            await ctx.receive("never")

    @shop.app.function
    async def hurry(ctx):
        seen = []
        for waits_again in False, True:
            try:
                if scope == "anyio":
                    with anyio.fail_after(0.05):
                        await block(ctx, seen, waits_again)
                else:
                    async with asyncio.timeout(0.05):
                        await block(ctx, seen, waits_again)
            except TimeoutError:
                seen.append("late")
            await ctx.sleep(0.001)
        return seen

    async def work():
        return await (await hurry.start()).result()

    assert shop.run(work, cache=cache_size) == [1, 2, "late"]


def test_a_failing_saga_undoes_a_branch_that_completes_meanwhile(shop):
    @shop.app.function
    async def order(ctx):
        async def reserve():
            await ctx.child(shop.put, "tea", is_stubborn=True)
            saga.undo_call(shop.put, "no tea")
            await ctx.child(shop.put, "milk")

        async with ctx.saga() as saga:
            await asyncio.gather(reserve(), ctx.receive("never", timeout=0.05))

    async def work():
        with pytest.raises(raftoral.RunFailed, match="TimedOut"):
            await (await order.start()).result()
        return (await shop.carts.read("ada")).items

    assert shop.run(work) == ["tea", "no tea"]


def test_a_drawn_default_lasts_through_replays_and_calls(shop):
    @shop.carts.method
    async def tokens(ctx):
        return [await ctx.step(str, ctx.state.token), str(ctx.state.token)]

    async def work():
        return {token for _ in range(2) for token in await tokens.of("ada").call()}

    assert len(shop.run(work, cache=0)) == 1


def test_a_step_that_changes_the_state_pauses(shop, cache_size, caplog):
    def spoil(items):
        items.append("from a step")

    @shop.carts.method
    async def leak(ctx):
        await ctx.step(spoil, ctx.state.items)
        return ctx.state.items

    async def work():
        run = await leak.of("ada").start()
        await until(lambda: "pauses: a step or a query has changed ctx.state" in caplog.text)
        await run.complete_step((await run.describe()).steps[0].pause, None)
        return await run.result()

    assert shop.run(work, cache=cache_size) == []


@pytest.mark.parametrize("way", ["argument", "keyword", "closure", "default", "method", "partial"])
def test_any_worker_finds_a_change_by_a_step_that_was_given_the_state(shop, caplog, way):
    @shop.carts.method
    async def leak(ctx):
        items, step = ctx.state.items, ctx.options(name="append").step
        await ctx.options(name="harmless").step(lambda: 1)
        await {
            "argument": lambda: step(lambda given: given.append("x"), items),
            "keyword": lambda: step(lambda given: given.append("x"), given=items),
            "closure": lambda: step(lambda: ctx.state.items.append("x")),
            "default": lambda: step(lambda given=items: given.append("x")),
            "method": lambda: step(items.append, "x"),
            "partial": lambda: step(functools.partial(items.append, "x")),
        }[way]()

    async def work():
        await leak.of("ada").start()
        await until(lambda: "pauses: a step or a query has changed ctx.state" in caplog.text)

    shop.run(work)


def test_steps_that_cannot_reach_the_state_do_not_serialize_it(shop, monkeypatch):
    async def charge(cents: int, account: uuid.UUID) -> int:
        return cents

    @shop.carts.method
    async def pay(ctx):
        return [await ctx.step(charge, cents, ctx.state.token) for cents in range(3)]

    monkeypatch.setattr(holder, "_fingerprint", (seen := []).append)
    assert shop.run(lambda: pay.of("ada").call()) == [0, 1, 2] and not seen


def test_a_change_of_a_cleared_state_stalls(shop, caplog):
    @shop.carts.method
    async def refill(ctx):
        cart = ctx.state
        ctx.clear()
        cart.items.append("lost")

    async def work():
        run = await refill.of("ada").start()
        await until(lambda: "changed the former state" in caplog.text)
        return await run.status()

    assert shop.run(work) == "running"


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize("options", [{}, {"id": "chosen"}])
def test_a_call_stalls_if_a_deploy_gives_it_the_record_of_another(address, caplog, is_strict, options):
    shop, items, waiting = Shop(address, is_strict), ["tea", "milk"], []

    @shop.app.function
    async def fill(ctx):
        for item in items.copy():
            await ctx.child(shop.put.options(**options), item)
            waiting.append(True)
            await ctx.receive("go")

    async def work():
        run = await fill.start()
        await until(lambda: waiting)
        items.remove("tea")
        await run.signal("go")
        while "other arguments or another id" not in caplog.text:
            assert await run.status() == "running"
        return (await shop.carts.read("ada")).items

    assert shop.run(work, cache=0) == ["tea"]


def test_a_caller_in_the_worker_learns_that_the_codec_has_made_the_state_too_large(shop):
    class Doubling:
        def encode(self, payloads):
            return [type(one)(metadata=one.metadata, data=one.data * 2) for one in payloads]

        def decode(self, payloads):
            return [type(one)(metadata=one.metadata, data=one.data[: len(one.data) // 2]) for one in payloads]

    with pytest.raises(raftoral.RunFailed, match="BadState"):
        shop.run(lambda: shop.put.call(os.urandom(300_000).hex()), codec=Doubling())


def test_no_call_is_sent_to_a_server_without_objects(shop, address, caplog):
    shop.app = raftoral.App(uuid.uuid4().hex)
    carts = shop.app.remote_object("Cart", queue="other")
    put = carts.remote_method("put").of("ada")

    @shop.app.function
    async def fill(ctx):
        await ctx.child(put, "tea")

    async def work():
        for refused in put.start, carts.read:
            with pytest.raises(raftoral.UsageError, match="has no objects"):
                await refused("tea")
        await fill.start()
        await until(lambda: "has no objects" in caplog.text)

    with Proxy(address, lambda sent: sent.fail(grpc.StatusCode.UNIMPLEMENTED) if sent.method == "GetWorkerLimits" else None) as proxy:
        shop.address = proxy.address
        shop.run(work)
        assert proxy.methods.count("StartWorkflowExecution") == 1 and "RespondWorkflowTaskCompleted" not in proxy.methods
