"""Runs are isolated: a random function gives the same ledger alone, among misbehaving neighbours, and with any cache size."""

import asyncio
import collections
import contextlib
import contextvars
import gc
import itertools
import random
import sys
import uuid

import anyio
import pytest
import raftoral

from functions.sites import IS_LONG
from support.nodes import PATIENCE

ROUND_COUNT = 50 if IS_LONG else 1
PROGRAM_COUNT = 12
BLOCKS = ["tenant", "generator", "gather", "anyio group", "anyio scope", "lock", "anyio saga"]
MISDEEDS = ["exits", "raises", "shares", "threads", "lingers", "litters", "groups"]
tenant = contextvars.ContextVar("tenant", default="nobody")
settings = contextvars.ContextVar("settings")


def library_settings():
    """Many libraries set their variable at its first use."""
    if settings.get(None) is None:
        settings.set({})
    return settings.get()


def generate(chance, depth, numbers):
    kind = chance.choice(BLOCKS if depth else ["step", "batch", "unawaited"])
    return [kind, f"{kind} {next(numbers)}", [generate(chance, chance.randrange(depth), numbers) for _ in range(2 * bool(depth))]]


def expected(node, who):
    """The effects in any order, each with its tenant."""
    kind, name, parts = node
    inner = [effect for part in parts for effect in expected(part, name if kind == "tenant" else who)]
    return inner + [(name, who)] * {"step": 1, "unawaited": 1, "batch": 2, "generator": 1, "anyio saga": 1, "anyio scope": 3}.get(kind, 0)


def make_app(ledgers):
    app, shared = raftoral.App(f"isolation-{uuid.uuid4()}"), asyncio.Semaphore(0)

    async def act(names):
        for name in names:
            ledgers[raftoral.attempt().workflow_id].append((name, tenant.get() if library_settings() else "has lost its settings"))
            await asyncio.sleep(0)

    async def act_as(name, number):
        await act([name])
        return number

    async def pages(ctx, name):
        try:
            yield
        finally:
            await ctx.step(act, [name])

    async def interrupted(ctx, name, number):
        try:
            with anyio.CancelScope():
                await ctx.receive("never", shared=True)
        finally:
            with anyio.CancelScope(shield=True):
                # These steps differ only by their order.
                if await ctx.options(name=name).step(act_as, name, number) != number:
                    await ctx.step(act, ["got the result of another step"])

    async def do(ctx, node, lock=None):
        kind, name, parts = node
        async with contextlib.AsyncExitStack() as stack:
            if lock:
                await stack.enter_async_context(lock)
            match kind:
                case "step":
                    await ctx.step(act, [name])
                case "batch":
                    library_settings()
                    stack.callback((batch := [name, name]).clear)
                    await ctx.step(act, batch)
                case "unawaited":
                    asyncio.create_task(ctx.options(id=name).step(act, [name]))
                case "tenant":
                    stack.callback(tenant.reset, tenant.set(name))
                case "generator":
                    async for _ in pages(ctx, name):
                        break
                case "anyio saga":
                    with anyio.CancelScope() as scope:
                        async with ctx.saga() as undo:
                            undo(act, [name])
                            scope.cancel()
                            await ctx.step(act, ["has escaped its scope"])
                case "anyio scope":
                    async with anyio.create_task_group() as group:
                        for number in range(3):
                            group.start_soon(interrupted, ctx, name, number)
                        await ctx.sleep(0.001)
                        group.cancel_scope.cancel()
                case "gather" | "lock":
                    own = asyncio.Lock() if kind == "lock" else None
                    await asyncio.gather(*(do(ctx, part, own) for part in parts))
                    return
                case "anyio group":
                    async with anyio.create_task_group() as group:
                        for part in parts:
                            group.start_soon(do, ctx, part)
                    return
            for part in parts:
                await do(ctx, part)

    @app.function
    async def behaves(ctx, node):
        await do(ctx, node)
        gc.collect(1)
        await ctx.sleep(0.001)

    class Litter:
        def __del__(self):
            with contextlib.suppress(RuntimeError):
                asyncio.get_running_loop().call_later(0, int)

    @app.function
    async def misbehaves(ctx, kind):
        tenant.set("a neighbour")
        await ctx.step(act, [kind])
        match kind:
            case "exits":
                sys.exit(1)
            case "raises":
                try:
                    await ctx.receive("never")
                finally:
                    raise BaseException("in an eviction")  # noqa: TRY002
            case "shares":
                await shared.acquire()
            case "threads":
                await anyio.to_thread.run_sync(int)
            case "lingers":
                for _ in range(3):
                    with contextlib.suppress(BaseException):
                        await ctx.sleep(3600)
            case "litters":
                for _ in range(10):
                    litter = Litter()
                    litter.cycle = litter
                    await ctx.step(act, [])
            case "groups":
                async with anyio.create_task_group() as group:
                    group.start_soon(ctx.sleep, 3600)

    return app, behaves, misbehaves


async def check(address, programs, cache, misdeeds, caplog):
    ledgers, accidents = collections.defaultdict(list), []
    library_settings()["currency"] = "EUR"
    app, behaves, misbehaves = make_app(ledgers)
    asyncio.get_running_loop().set_exception_handler(lambda _, context: accidents.append(context))

    async def request(program):
        tenant.set("a caller")
        await (run := await behaves.start(program)).result()
        assert sorted(ledgers[run.id]) == sorted(expected(program, "nobody")), program
        assert run.id not in caplog.text

    async with app.serve(address, cache=cache, grace=0), asyncio.timeout(PATIENCE):
        if misdeeds:
            await asyncio.gather(*map(misbehaves.start, misdeeds), *map(request, programs))
        else:
            # A fault with anyio is usually a stall, which takes long to show.
            for program in sorted(programs, key=lambda one: "anyio" in str(one)):
                await request(program)
    assert not accidents


@pytest.mark.parametrize(("cache", "is_alone"), [(1000, True), (0, False), (3, False)])
def test_a_function_has_the_same_effects_whatever_surrounds_it(address, cache, is_alone, caplog):
    for seed in range(ROUND_COUNT):
        chance = random.Random(seed)
        programs = [generate(chance, 2, itertools.count()) for _ in range(PROGRAM_COUNT)]
        caplog.clear()
        asyncio.run(check(address, programs, cache, [] if is_alone else chance.sample(MISDEEDS * 2, 12), caplog))
