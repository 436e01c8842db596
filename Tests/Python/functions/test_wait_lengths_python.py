"""The length of a wait and the options of a step may change with any deploy or rollback. lengths.test.js is the twin."""

import asyncio
import contextlib
import itertools

import pytest
import raftoral

from functions.memory_history import Decider, History, decide, flags, payloads


async def within_timeout(ctx, seconds):
    async with asyncio.timeout(seconds):
        return await ctx.receive("paid")


WAITS = {
    "sleep": lambda ctx, seconds: ctx.sleep(seconds),
    "asyncio.sleep": lambda ctx, seconds: asyncio.sleep(seconds),
    "receive": lambda ctx, seconds: ctx.receive("paid", timeout=seconds),
    "timeout": within_timeout,
    "wait_for": lambda ctx, seconds: asyncio.wait_for(ctx.receive("paid"), seconds),
    "wait": lambda ctx, seconds: asyncio.wait([asyncio.create_task(ctx.receive("paid"))], timeout=seconds),
}


def waiting(kind, seconds):
    """The name of its step tells how the wait has ended."""

    async def work(ctx):
        outcome = None
        with contextlib.suppress(TimeoutError):
            outcome = await WAITS[kind](ctx, seconds)
        await ctx.options(name="ship" if outcome == "money" else "expire").step(int)

    return work


def worker(kind, seconds):
    app = raftoral.App("runs")
    app.function(waiting(kind, seconds), name="work")
    return Decider(app)


@pytest.fixture
def history():
    return History("work", "runs")


@pytest.mark.parametrize("is_cached", [False, True])
@pytest.mark.parametrize("kind", WAITS)
def test_a_wait_lasts_as_long_as_any_code_that_has_decided_on_it_asks(kind, is_cached):
    for lengths in itertools.product([10, 20, 30], repeat=3):
        history, due = History("work", "runs"), 0
        with contextlib.ExitStack() as workers:
            for former, seconds in itertools.pairwise([None, *lengths, lengths[-1]]):
                if seconds != former or not is_cached:
                    decider = workers.enter_context(worker(kind, seconds))
                assert history.decide(decider) is None
                if seconds <= due:
                    break
                due = seconds
                assert not history.steps and len(history.timers) == 1
                history.fire()
        assert (history.now, list(history.steps), history.timers) == (due, ["expire#1"], {}), lengths
        for seconds in 10, 20, 40:
            assert decide(history, waiting(kind, seconds)) is None and not history.timers


@pytest.mark.parametrize("is_started", [False, True])
@pytest.mark.parametrize("kind", ["receive", "timeout", "wait_for"])
def test_a_signal_within_the_rest_counts_after_a_rollback_also_if_no_further_timer_has_started(history, kind, is_started):
    decide(history, waiting(kind, 10))
    history.fire()
    if is_started:
        decide(history, waiting(kind, 20))
    history.signal("paid", "money")
    for seconds in 10 if is_started else 20, 10, 20:
        assert decide(history, waiting(kind, seconds)) is None
        assert (list(history.steps), history.timers) == (["ship#1"], {})


@pytest.mark.parametrize("lengths", [(10, -5), (0, 10)])
@pytest.mark.parametrize("kind", ["sleep", "receive"])
def test_a_time_that_has_passed_is_a_length_like_any_other(history, kind, lengths):
    decide(history, waiting(kind, lengths[0]))
    while history.timers:
        history.fire()
        assert decide(history, waiting(kind, lengths[1])) is None
    assert list(history.steps) == ["expire#1"] and len([one for one in history.events if one.HasField("timer_fired_event_attributes")]) == 1 + (lengths[1] > 0)


def test_parallel_waits_may_take_each_others_former_lengths(history):
    def sleeping(*lengths):
        async def work(ctx):
            await asyncio.gather(*map(ctx.sleep, lengths))

        return work

    decide(history, sleeping(10, 20))
    while history.timers:
        history.fire()
        assert decide(history, sleeping(20, 40)) is None
    assert history.is_closed and history.now == 40


@pytest.mark.parametrize(("stored", "stalls"), [([1], False), ([2], False), ([2, 1000], True)])
def test_a_stored_run_gets_no_further_timer_which_an_older_worker_would_not_honour(history, stored, stalls):
    decide(history, waiting("sleep", 10))
    flags(history)[:] = stored
    history.fire()
    assert ("asks for 20 s" in str(decide(history, waiting("sleep", 20)))) == stalls
    assert decide(history, waiting("sleep", 10)) is None and (list(history.steps), history.timers) == (["expire#1"], {})


@pytest.mark.parametrize("changed", [{}, {"attempts": 3, "backoff": 5}, {"timeout": 7}, {"queue": "other"}, {"on_max_attempts": "fail"}])
def test_the_body_and_the_options_of_a_step_may_change_while_it_is_open_and_afterwards(history, changed):
    def calling(body, options):
        async def work(ctx):
            for _ in range(3):
                await ctx.options(name="charge", **options).step(body, 5)

        return work

    versions = calling(lambda cents: cents, {}), calling(lambda cents: 2 * cents, changed)
    for number in 1, 2, 3:
        for work in versions[number % 2], versions[1 - number % 2]:
            assert decide(history, work) is None and list(history.steps) == [f"charge#{number}"]
        history.complete(f"charge#{number}", payloads(5))
    assert decide(history, versions[0]) is None and history.is_closed
