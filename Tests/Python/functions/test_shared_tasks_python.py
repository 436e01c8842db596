"""Work that passes through a queue or a limiter, under update handlers and timeouts."""

import asyncio
import contextlib
import uuid

import anyio
import pytest
import raftoral
from raftoral import _values as values

from functions.memory_history import RUN_ID, Decider, History, decide


def act(item) -> None: ...


def keyed_ids(work, order):
    """Runs the updates a and b, whose steps end in this order. Gives the place and the key of each item's step."""
    app, history, contexts, ids = raftoral.App("runs"), History("work", "runs"), [], {}

    @app.function(name="work")
    async def _(ctx):
        contexts.append(ctx)
        ctx.on_update("pay", work(ctx))
        await ctx.receive("go")

    with Decider(app) as decider:
        for name in "ab":
            request = {"meta": {"update_id": name}, "input": {"name": "pay", "args": values.pack(name)}}
            history.add("workflow_execution_update_admitted", request=request)
        apply = history.apply
        history.apply = lambda command: command.HasField("protocol_message_command_attributes") or apply(command)
        for _ in range(8):
            assert history.decide(decider) is None
            ids |= {step.call[1][0]: (step.id, step.key) for step in contexts[-1]._run.open.values()}
            for step_id in sorted(history.steps, key=lambda one: order.find(one[0])):
                history.complete(step_id, values.pack(None))
    return ids


def test_the_key_of_queued_work_does_not_depend_on_which_update_came_first():
    def work(ctx):
        async def consume():
            for _ in "ab":
                item, done = await queue.get()
                done.set_result(await ctx.options(name="charge", id=item).step(act, item))

        async def pay(item):
            await ctx.step(act, "check")
            queue.put_nowait((item, done := asyncio.Future()))
            await done

        queue = asyncio.Queue()
        asyncio.create_task(consume())
        return pay

    first, second = keyed_ids(work, "ab"), keyed_ids(work, "ba")
    assert first["a"][0] == second["b"][0] == "charge#1"
    assert None is not first["a"][1] == second["a"][1] != first["b"][1] == second["b"][1]


@pytest.mark.parametrize("join", ["await", "gather", "group", "anyio"])
def test_the_branches_of_a_handler_keep_their_keys(join):
    def work(ctx):
        async def branch(item):
            await ctx.step(act, "check")
            await ctx.options(name="charge").step(act, item)

        async def pay(item):
            if join == "group":
                async with asyncio.TaskGroup() as group:
                    group.create_task(branch(item))
            elif join == "anyio":
                async with anyio.create_task_group() as group:
                    group.start_soon(branch, item)
            else:
                await (asyncio.gather if join == "gather" else asyncio.create_task)(branch(item))

        return pay

    found = keyed_ids(work, "ab")
    assert [found[item] for item in "ab"] == [(place, str(uuid.uuid5(uuid.UUID(RUN_ID), place))) for place in ("a/charge#1", "b/charge#1")]


@pytest.mark.parametrize("limiter", [asyncio.Semaphore, anyio.CapacityLimiter])
@pytest.mark.parametrize("is_tie", [False, True])
def test_a_timeout_ends_the_work_that_waits_for_a_limiter(limiter, is_tie):
    app, history = raftoral.App("runs"), History("work", "runs")

    @app.function
    async def work(ctx):
        async def limited(item):
            async with limit:
                await ctx.options(name=item).step(act, item)

        limit = limiter(1)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(1):
                await asyncio.gather(*map(limited, "abc"))
        await limited("next")

    with Decider(app) as decider:
        assert history.decide(decider) is None
        history.fire()
        assert is_tie or history.decide(decider) is None
        history.complete("a#1", values.pack(None))
        assert history.decide(decider) is None
    assert list(history.steps) == ["next#1"]


@pytest.mark.parametrize("is_gathered", [False, True])
@pytest.mark.parametrize("covers_group", [False, True])
def test_a_group_begins_no_work_while_its_timeout_waits_for_a_step(covers_group, is_gathered):
    async def work(ctx):
        async def late():
            await ctx.sleep(2)
            await ctx.options(name="late").step(act, "b")

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(1 if covers_group else None), asyncio.TaskGroup() as group:
                group.create_task(late())
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(None if covers_group else 1):
                        step = ctx.step(act, "a")
                        await (asyncio.gather(step) if is_gathered else step)

    history = History("work", "runs")
    for event in history.fire, history.fire, lambda: history.complete("act#1", values.pack(None)):
        assert decide(history, work) is None
        event()
    assert decide(history, work) is None
    assert list(history.steps) == ([] if covers_group else ["late#1"])
    assert history.is_closed == covers_group
