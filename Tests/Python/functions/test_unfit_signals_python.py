"""A signal that does not fit its type waits for other code, or for an operator. Tests/TypeScript/unfit.test.js is the twin."""

import asyncio
import contextlib
import json

import pytest
import raftoral
import raftoral.testing
from raftoral._replay.signals import Signals
from raftoral._values.rules import FORMAT_2_STRICT

from functions.memory_history import Decider, History, decide, flags, payloads


def paying(hint):
    async def work(ctx):
        return await ctx.receive("paid", hint, timeout=60, default="unpaid")

    return work


def outcome(history):
    return json.loads(history.events[-1].workflow_execution_completed_event_attributes.result.payloads[0].data)


@pytest.fixture
def stuck():
    """Its timer has fired after an unfit signal, which is event 6."""
    history = History("work", "runs")
    assert decide(history, paying(int)) is None
    history.signal("paid", "wallet")
    history.fire()
    assert "paid --through 6`" in str(decide(history, paying(int)))
    return history


def test_the_error_has_the_cause_and_then_the_command(stuck):
    error = str(decide(stuck, paying(int)))
    assert error.startswith("the signal 'paid' does not fit") and error.endswith("paid --through 6`")


def test_new_code_takes_the_signal_although_the_timer_has_fired(stuck):
    assert decide(stuck, paying(str)) is None and outcome(stuck) == "wallet"


def test_a_signal_that_fits_and_comes_in_time_ends_the_wait_in_every_replay(tmp_path):
    history = History("work", "runs")
    assert decide(history, paying(int)) is None
    history.signal("paid", "wallet")
    assert decide(history, paying(int))
    history.signal("paid", 5)
    history.fire()
    assert decide(history, paying(int)) is None and outcome(history) == 5
    app = raftoral.App("runs")
    app.function(paying(int | str), name="work")
    assert raftoral.testing.replay(app, history.export(tmp_path / "runs")) == 1


@pytest.mark.parametrize("has_own_timeout", [True, False])
def test_a_signal_that_follows_the_timer_stays_for_the_next_wait(has_own_timeout):
    async def work(ctx):
        try:
            bid = await (ctx.receive("bid", int, timeout=60) if has_own_timeout else asyncio.wait_for(ctx.receive("bid", int), 60))
        except (raftoral.TimedOut, TimeoutError):
            bid = "none"
        await ctx.step(int)
        return [bid, await ctx.receive("bid", int)]

    history = History("work", "runs")
    assert decide(history, work) is None
    history.signal("bid", "wallet")
    history.fire()
    history.signal("bid", 5)
    assert "bid --through 6`" in str(decide(history, work))
    history.signal("raftoral/discard/6/bid", None)
    assert decide(history, work) is None
    history.complete("int#1", payloads(0))
    assert decide(history, work) is None and outcome(history) == ["none", 5]


def test_a_run_of_release_0_7_takes_a_signal_that_follows_the_timer(stuck):
    flags(stuck)[0] = 3
    stuck.signal("paid", 5)
    assert decide(stuck, paying(int)) is None and outcome(stuck) == 5


def test_the_timer_follows_the_discarding_of_exactly_these_signals(stuck):
    for request in "5/paid", "6/other", "x/paid", "":
        stuck.signal(f"raftoral/discard/{request}", None)
        assert "paid --through 6`" in str(decide(stuck, paying(int)))
    stuck.signal("raftoral/discard/6/paid", None)
    assert decide(stuck, paying(int)) is None and outcome(stuck) == "unpaid"


def test_a_cancellation_arrives_while_another_task_still_waits():
    async def work(ctx):
        listener = asyncio.create_task(ctx.receive("paid", int))
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.shield(listener)
        await ctx.step(int)

    (history := History("work", "runs")).signal("paid", "wallet")
    assert decide(history, work)
    history.add("workflow_execution_cancel_requested")
    assert decide(history, work) is None and list(history.steps) == ["int#1"]


@pytest.mark.parametrize("is_cached", [True, False])
def test_a_signal_that_was_passed_over_waits_for_the_next_wait(is_cached):
    def app_of(hint):
        async def work(ctx):
            got = []
            while len(got) < 2:
                got.append(await ctx.receive("paid", hint))
                await ctx.step(int)
            return got

        (app := raftoral.App("runs")).function(work)
        return app

    history = History("work", "runs")
    for value in "wallet", 5:
        history.signal("paid", value)
    # It discards no signal that fits.
    history.signal("raftoral/discard/1/paid", None)
    with Decider(app_of(int)) as old, Decider(app_of(int)) as other, Decider(app_of(int | str)) as new:
        assert history.decide(old) is None
        history.complete("int#1", payloads(0))
        assert "--through 2`" in str(history.decide(old if is_cached else other))
        assert history.decide(new) is None
    history.complete("int#2", payloads(0))
    with Decider(app_of(int | str)) as fresh:
        assert history.decide(fresh) is None and outcome(history) == [5, "wallet"]


def test_open_steps_do_not_hide_a_stuck_wait():
    async def work(ctx):
        await ctx.receive("paid", int)
        await ctx.step(int)
        await asyncio.gather(ctx.step(str), ctx.receive("paid", int))

    history = History("work", "runs")
    for value in "wallet", 5:
        history.signal("paid", value)
    assert decide(history, work) is None
    history.complete("int#1", payloads(0))
    assert "--through 2`" in str(decide(history, work))


def test_a_run_of_release_0_6_sets_a_signal_aside_for_good_and_one_that_was_read_stalls():
    history, got = History("work", "runs", FORMAT_2_STRICT), []

    def reading(hint):
        async def work(ctx):
            got.append(await ctx.receive("approval", hint))
            await ctx.receive("end")

        return work

    history.signal("approval", {"approved": True})
    assert decide(history, reading(bool)) is None and decide(history, reading(dict)) is None and not got
    unfit, wait = [event.user_metadata.summary.data.decode() for event in history.events if event.HasField("user_metadata")]
    assert "does not fit" in unfit and "signal 'approval' at test_unfit_signals_python.py:" in wait
    history.signal("approval", True)
    assert decide(history, reading(bool)) is None and got == [True]
    assert isinstance(decide(history, reading(dict)), raftoral.UsageError)


def test_a_signal_wakes_only_the_oldest_wait_that_it_fits(monkeypatch):
    arrivals, arrival = [], Signals.arrival
    monkeypatch.setattr(Signals, "arrival", lambda *given: arrivals.append(1) or arrival(*given))

    async def work(ctx):
        waits = [asyncio.create_task(ctx.receive("done", hint, shared=True)) for hint in (int, int, str, *[int] * 39)]
        await asyncio.sleep(0)
        waits.pop(1).cancel()
        assert await asyncio.gather(*waits) == [0, "text", *range(1, 40)]

    app, history = raftoral.App("runs"), History("work", "runs")
    app.function(work)
    with Decider(app) as decider:
        assert history.decide(decider) is None
        for value in "text", *range(40):
            history.signal("done", value)
        assert history.decide(decider) is None and history.is_closed
    assert len(arrivals) <= 2 * 42
