"""The budget of a Python worker in virtual time, and its copies beside replays."""

import asyncio
from types import SimpleNamespace

import pytest
import raftoral
from raftoral._replay.follower import Follower, decided
from raftoral._replay.history import feed
from raftoral._replay.operations import Step
from raftoral._replay.run import Run
from raftoral._worker.cache import WORK_SECONDS, Cache, Entry

from functions.memory_history import RUN_ID, Decider, History, payloads
from functions.sites import needs_raftoral
from support.nodes import PATIENCE


async def echo(value):
    return value


def app_of(body):
    app = raftoral.App("runs")
    app.function(body, name="work")
    return app


def put(cache, key, byte_count, is_at_work=False):
    step = Step.__new__(Step)
    step.options = SimpleNamespace(queue=None)
    run = SimpleNamespace(is_copy=False, open={"step": step} if is_at_work else {}, hold_count=0, evict=lambda: None)
    cache.put(key, Entry(run, byte_count))
    return run


def test_only_idle_runs_are_evicted_and_they_keep_half_of_the_budget():
    cache = Cache(1_000, 100, 1)
    for key in "abcde":
        put(cache, key, 25, is_at_work=True)
    for key in "xyz":
        put(cache, key, 25)
    assert set(cache.entries) == set("abcdeyz")


def test_a_long_attempt_keeps_its_run_but_leaves_room_for_others():
    cache = Cache(1, 100, 1)
    runs = [put(cache, key, 1_000, is_at_work=True) for key in "ab"]
    for run in runs:
        run.hold_count = 1
    assert cache.poll_count(cache.working.byte_count) == 0
    cache.tick(WORK_SECONDS)
    put(cache, "x", 1)
    assert set(cache.entries) == set("abx") and cache.poll_count(cache.working.byte_count) > 0
    for run in runs:
        run.hold_count = 0
    cache.tick(WORK_SECONDS)
    assert set(cache.entries) == {"b"} and cache.held.byte_count == cache.working.byte_count == 0


@pytest.mark.parametrize(("wait", "is_at_work"), [("step", True), ("failed step", False), ("other queue", False), ("signal", False)])
def test_only_a_step_of_its_own_queue_keeps_a_run_at_work(wait, is_at_work):
    async def work(ctx):
        await (ctx.receive("go") if wait == "signal" else ctx.options(**{"queue": "far"} if wait == "other queue" else {}).step(echo, 1))

    with Decider(app_of(work)) as decider:
        runs = decider.runs
        runs.cache.working_count_max = 1
        assert History("work", "runs").decide(decider) is None
        if wait == "failed step":
            runs.cache.rest(RUN_ID)
        runs.cache.tick(WORK_SECONDS - 1)
        assert (runs.run_room() <= 0) == is_at_work and runs.task_room() > 0
        runs.cache.tick(WORK_SECONDS)
        assert runs.run_room() > 0 and runs.cache.task_byte_count == 0


def follow(decider, history):
    copy = Run(decider, "")
    copy.is_copy = True
    return Follower(copy, feed(copy, decided(history.events)), b"")


def advance(follower, history):
    return follower.advance(decided(history.events)[follower.run.read_id :], b"")


def open_steps(follower):
    return [(one.id, one.key, one.ticket, one.call[1]) for one in follower.run.recorded.values() if isinstance(one, Step)]


def test_a_copy_that_advances_is_what_a_replay_gives():
    async def work(ctx):
        seen = [await ctx.step(echo, 0), await ctx.step(echo, 1)]
        for number in range(4):
            seen += [str(ctx.uuid()), await ctx.receive("item", timeout=60)]
            seen += await asyncio.gather(ctx.options(id=number).step(echo, list(seen)), ctx.step(echo, len(seen)))

    history, follower, count = History("work", "runs"), None, 0
    with Decider(app := app_of(work)) as decider, Decider(app) as helper:
        while history.decide(decider) is None and not history.is_closed:
            history.complete(next(iter(history.steps)), payloads(len(history.events))) if history.steps else history.signal("item", count)
            assert not follower or advance(follower, history)
            follower, count = follower or follow(helper, history), count + 1
            replay = follow(helper, history)
            assert follower.is_exact() and open_steps(follower) == open_steps(replay)
            replay.run.evict()
        follower.run.evict()
    assert history.is_closed and count == 14


@pytest.mark.parametrize("change", ["order", "patch", "draw", "reset"])
def test_a_copy_gives_up_where_a_replay_could_differ(change, monkeypatch):
    monkeypatch.setattr("raftoral._worker.decisions.OPEN_WORK_COUNT_MAX", 1)

    async def work(ctx):
        items = "acb" if change == "order" and ctx._run.is_copy else "abc"
        await asyncio.gather(*(ctx.options(id=item).step(echo, item) for item in items))
        if change == "patch":
            ctx.patched("new")
        if change == "draw" and ctx._run.is_copy:
            ctx.uuid()
        await ctx.options(id="last").step(echo, "last")

    history = History("work", "runs")
    with Decider(app := app_of(work)) as decider, Decider(app) as helper:
        assert history.decide(decider) is None
        follower = follow(helper, history)
        if change == "reset":
            history.add("workflow_task_failed", cause="WORKFLOW_TASK_FAILED_CAUSE_RESET_WORKFLOW")
        for _ in range(3):
            history.complete(next(iter(history.steps)), payloads(0))
            assert history.decide(decider) is None
        assert follower.is_exact() and not advance(follower, history)
        follower.run.evict()


@needs_raftoral
def test_a_copy_takes_no_events_of_the_next_run_with_its_id(address):
    async def work(ctx, word, queues):
        return [await ctx.options(queue=queue).step(echo, word) for queue in queues]

    async def main():
        app, helper = raftoral.App("runs"), app_of(work)
        function = app.function(work, name="work").options(id="again", reuse=True)
        async with helper.serve(address, queues=["far"], only=["far"]), app.serve(address), asyncio.timeout(PATIENCE):
            assert await (await function.start("old", ["far"])).result() == ["old"]
            assert await (await function.start("new", ["runs", "far"])).result() == ["new"] * 2

    asyncio.run(main())
