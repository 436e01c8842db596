"""Conformance cases: the option `undo`, which binds a step to its compensation."""

import signal

import pytest

from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for

pytestmark = needs_raftoral
PAUSE, FAIL, WAIT = "RaftoralOnMaxAttempts:pause", "RaftoralOnMaxAttempts:fail", "RaftoralOnTimeout:wait"


@pytest.fixture
def site(processes, address, language, cache_size):
    with Site(processes, address, language, cache=cache_size, program="sagas") as opened:
        yield opened


def undone(site, run):
    """The compensations with the results that they got, once each is seen to have its step's key and one of its own."""
    entries = {entry["what"]: entry for entry in site.ledger(run)}
    found = [entry for entry in site.ledger(run) if entry["what"].startswith("undo ")]
    for entry in found:
        assert entry["undone"] == (entries.get(entry["what"].removeprefix("undo ")) or entries["begins"])["key"]
        assert [other["key"] for other in site.ledger(run)].count(entry["key"]) == 1
    return [(entry["what"].removeprefix("undo "), entry["result"]) for entry in found]


def policies(site, run):
    scheduled = site.events(run, "activity_task_scheduled")
    return {one.activity_id: (one.retry_policy.maximum_attempts, *one.retry_policy.non_retryable_error_types) for one in scheduled}


def await_reason(site, run, reason):
    query = f"WorkflowId = '{run.id}' AND RaftoralWaitReason = '{reason}'"
    wait_for(reason, lambda: site.player(run).call("CountWorkflowExecutions", query=query).count)


def test_the_steps_that_may_have_acted_are_undone_in_reverse_order_with_their_keys_and_results(site):
    site.worker()
    run = site.start("mixed")
    assert failure(run).message == "declined"
    assert undone(site, run) == [("declined", None), ("hold", 2001), ("charge", 2001), ("reserve", None)]
    found = policies(site, run)
    assert [found[name] for name in ("charge#1", "undo charge#1", "undo reserve#1")] == [(1, PAUSE, WAIT), (43, PAUSE, WAIT), (43, PAUSE, WAIT)]

    run = site.start("outlives")
    assert failure(run).message == "sold out"
    assert undone(site, run) == [("charge", 2001)]

    error = failure(run := site.start("undoes", "first", "final", "last"))
    assert error.type == "CompensationFailed" and "sold out" in error.message and "undo final#1" in error.message
    assert undone(site, run) == [("last", 2001), ("first", 2001)]

    site.command("export", "--query", f"TaskQueue = '{site.queue}'", "--out", site.folder / "runs.jsonl")
    replay = site.worker(replay="runs.jsonl")
    assert (replay.wait(), replay.out.text.strip()) == (0, "3")

    for kind, words in ("outside", "only within"), ("unfit", "a function"):
        run = site.start("mistaken", kind)
        assert words in site.stall(run).message
        assert not site.events(run, "activity_task_scheduled")


@pytest.mark.parametrize("language", ["typescript"])
def test_a_limiter_cannot_give_a_step_to_another_saga(site):
    site.worker()
    for failing, outcomes in ("ann", ["rejected", "fulfilled"]), ("bob", ["fulfilled", "rejected"]):
        run = site.start("limited", failing, True)
        assert result(run) == outcomes and undone(site, run) == [(failing, 2001)]
    run = site.start("limited", "bob", False)
    assert "outer context" in site.stall(run).message and site.effects(run) == []


def test_a_compensation_waits_for_a_body_that_acts_late(site):
    site.worker()
    late, unanswered, cancelled = (site.start("hangs", what, "fail") for what in ("charge", "unanswered", "charge"))
    parallel = site.start("branches")
    site.await_effect("begins", 4)
    cancelled.cancel()
    parallel.signal("go")
    site.await_events(cancelled, "activity_task_cancel_requested")
    site.await_effect("aborted", 4)
    for run in late, unanswered, cancelled:
        await_reason(site, run, "StepOverdue")
    described = site.command("workflow", "describe", late.id)
    assert "stuck: Step charge has timed out, but its body still runs on worker" in described and "end that worker" in described
    assert sorted(site.effects()) == ["aborted"] * 4 + ["begins"] * 4 + ["declined"]

    site.open_gate("bank")
    assert [failure(run).type for run in (late, unanswered, cancelled, parallel)] == ["Failed", "TimedOut", "Cancelled", "Failed"]
    for run in late, cancelled:
        assert site.effects(run)[-2:] == ["charge", "undo charge"] and undone(site, run) == [("charge", 2001)]
    assert site.effects(unanswered)[-2:] == ["unanswered", "undo unanswered"] and undone(site, unanswered) == [("unanswered", None)]
    assert site.effects(parallel)[-3:] == ["charge", "undo declined", "undo charge"]


def test_the_end_of_a_hanging_worker_pauses_its_step_and_a_cancellation_then_undoes_it(site):
    site.configure(lease=4)
    hanging = site.worker()
    run = site.start("hangs", "charge", None)
    site.await_effect("aborted")
    hanging.send(signal.SIGKILL)
    site.worker()
    await_reason(site, run, "StepInDoubt")
    run.cancel()
    assert failure(run).type == "Cancelled" and undone(site, run) == [("charge", None)]


@pytest.mark.variant
def test_a_compensation_pauses_beyond_a_cancellation_unless_the_app_chooses_to_fail(site):
    pausing = site.worker()
    await_reason(site, run := site.start("undoes", "first", "down"), "StepPaused")
    task_count = len(site.events(run, "workflow_task_completed"))
    run.cancel()
    site.await_events(run, "workflow_task_completed", task_count + 1)
    pausing.end()

    site.worker(choice="fail")
    error = failure(failed := site.start("undoes", "first", "down"))
    assert error.type == "CompensationFailed" and undone(site, failed) == [("first", 2001)]
    assert policies(site, failed)["undo down#1"] == (43, FAIL, WAIT)

    assert undone(site, run) == []
    site.open_gate("up")
    site.command("step", "retry", run.id)
    assert failure(run).type == "Cancelled" and undone(site, run) == [("down", 2001), ("first", 2001)]
