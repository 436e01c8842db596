"""A step belongs to the saga on which it is called, whichever task or generator calls it. Each workflow task is a replay."""

import asyncio
import contextlib
import random

import pytest
from raftoral import Failed, StepFailed
from raftoral._values.rules import FORMAT_2, LENIENT, STRICT

from functions.memory_history import History, decide, payloads

in_each_format = pytest.mark.parametrize("rules", [STRICT, LENIENT, FORMAT_2], ids=lambda rules: str(rules.flags))


def act(*_):
    pass


def bound(saga, name):
    return saga.options(name=name, undo=act).step(act)


def play(work, rules=None, seed=None):
    """The steps in the order of their ends, and then any stall. Without a seed, timers come first."""
    history, ended, chance = History("work", "runs", rules), [], random.Random(seed)
    while not (error := decide(history, work)) and not history.is_closed:
        if history.timers and (not history.steps or seed is None or chance.random() < 0.5):
            history.fire()
            continue
        step = [*history.steps][-1] if seed is None else chance.choice([*history.steps])
        history.complete(step, payloads(None))
        ended.append(step.removesuffix("#1"))
    return [*ended, str(error)] if error else ended


def pooled(failing, is_lazy, is_nested=False, patience=None):
    async def work(ctx):
        queue = asyncio.Queue()

        async def consume():
            while True:
                saga, name, done = await queue.get()
                with contextlib.suppress(StepFailed):
                    async with saga.saga() if is_nested else contextlib.nullcontext(saga) as owner:
                        await bound(owner, name)
                        await ctx.sleep(1)
                done.set()

        async def order(name):
            with contextlib.suppress(Failed, TimeoutError):
                async with asyncio.timeout(patience if name in failing else None), ctx.saga() as saga:
                    consumers[:] = consumers or [asyncio.create_task(consume())]
                    queue.put_nowait((saga, name, done := asyncio.Event()))
                    await done.wait()
                    if name in failing:
                        raise Failed("sold out")

        consumers = [] if is_lazy else [asyncio.create_task(consume())]
        await asyncio.gather(*map(order, "abc"))

    return work


@in_each_format
def test_a_shared_consumer_leaves_exactly_the_steps_of_the_sagas_that_succeed(rules):
    for seed in range(40):
        chance, is_lazy = random.Random(seed), seed % 2
        failing = chance.sample("bc" if is_lazy else "abc", chance.randint(1, 2))
        ended = play(pooled(failing, is_lazy, chance.random() < 0.5, chance.choice([None, 1, 2])), rules, seed)
        for name in "abc":
            own = [step for step in ended if step in (name, f"undo {name}")]
            assert own in ([[], [name, f"undo {name}"]] if name in failing else [[name]]), (seed, ended)
        assert {step.removeprefix("undo ") for step in ended} <= set("abc"), seed


@in_each_format
def test_a_failing_saga_does_not_cancel_a_consumer_that_serves_others(rules):
    first, stall = play(pooled("a", is_lazy=True), rules)
    assert first == "a" and "consume" in stall and "before the saga" in stall


def test_a_failing_saga_does_not_cancel_a_task_that_another_awaits():
    async def work(ctx):
        async def order(name):
            async with asyncio.timeout(1 if name == "a" else None), ctx.saga():
                shared[:] = shared or [asyncio.create_task(ctx.step(act))]
                await asyncio.wait(shared)

        shared = []
        await asyncio.gather(*map(order, "ab"), return_exceptions=True)

    assert "before the saga" in play(work)[0]


def test_the_saga_of_a_generator_has_nothing_of_its_consumer():
    async def work(ctx):
        async def items():
            async with ctx.saga() as saga:
                await bound(saga, "inner")
                yield
                raise Failed("sold out")

        with contextlib.suppress(Failed):
            async for _ in items():
                async with ctx.saga() as saga:
                    await bound(saga, "outer")
                task = asyncio.create_task(ctx.step(act))
        await task

    assert sorted(play(work)) == ["act", "inner", "outer", "undo inner"]


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_a_failing_saga_stops_its_own_branches_and_lets_them_clean_up(is_wrapped):
    async def work(ctx):
        @contextlib.asynccontextmanager
        async def wrapped():
            async with ctx.saga() as saga:
                yield saga

        async def late():
            await ctx.sleep(5)
            await ctx.step(act)

        async def branch():
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(late())
            finally:
                await saga.options(name="clean").step(act)

        async def fail():
            await ctx.sleep(1)
            raise Failed("sold out")

        with contextlib.suppress(Failed):
            async with wrapped() if is_wrapped else ctx.saga() as saga:
                charge = asyncio.create_task(bound(saga, "charge"))
                await asyncio.gather(branch(), asyncio.create_task(late()), fail())
                await charge
        await ctx.sleep(10)

    assert play(work) == ["clean", "charge", "undo charge"]


@in_each_format
def test_the_code_says_which_saga_encloses_which(rules):
    def nested(begin):
        async def work(ctx):
            with contextlib.suppress(Failed):
                async with ctx.saga() as saga:
                    async with begin(ctx, saga) as inner:
                        await bound(inner, "a")
                    raise Failed("sold out")

        return play(work, rules)

    assert nested(lambda _, saga: saga.saga()) == ["a", "undo a"]
    assert nested(lambda ctx, _: ctx.saga(detached=True)) == ["a"]
    assert "saga.saga()" in nested(lambda ctx, _: ctx.saga())[0]
    assert "saga.options(undo=" in nested(lambda ctx, _: contextlib.nullcontext(ctx))[0]
