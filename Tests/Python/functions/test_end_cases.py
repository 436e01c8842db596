"""Conformance cases: no end skips a compensation or drops a step, and an id stands for one request."""

import hashlib
import json
import uuid

import pytest

from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for

pytestmark = needs_raftoral


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="ends") as opened:
        opened.worker()
        yield opened


def test_a_timeout_compensates_the_run_and_its_awaited_child(site):
    run = site.start("waits", True, timeout=2)
    assert failure(run).type == "TimedOut" and str(failure(run)).count("TimedOut") == 1
    ledger = [(entry["id"].removeprefix(run.id), entry["what"]) for entry in site.ledger()]
    assert ledger == [("", "charge"), ("-child", "charge"), ("-child", "refund"), ("", "refund")]


def test_a_registered_compensation_waits_for_a_body_that_has_timed_out(site):
    run = site.start("overdue")
    wait_for("the timeout", lambda: (wait := run.describe().wait) and wait.reason == "StepOverdue")
    site.open_gate("bank")
    failure(run)
    assert site.effects() == ["reserve begins", "reserve", "release"]


@pytest.mark.not_for("python")
def test_a_step_after_a_swallowed_cancellation_is_reported_until_it_is_dismissed(site):
    def is_reported():
        return "skipped ctx.step('charge')" in site.processes.run("status", "--address", site.address)[1]

    run = site.start("swallows")
    site.await_events(run, "activity_task_completed")
    run.cancel()
    assert failure(run).type == "Cancelled" and site.effects() == ["notify"]
    wait_for("the status reports the step", is_reported)
    assert "skipped after a cancellation: \"ctx.step('charge')\"" in site.command("workflow", "describe", run.id)
    assert "has skipped" in site.processes.run("workflow", "delete", run.id, "--address", site.address)[2]
    site.command("workflow", "dismiss", run.id)
    wait_for("the report ends", lambda: not is_reported())


def test_only_in_development_does_a_run_continue_from_a_replay(site, processes, language):
    assert site.result("assigns") == 900
    with Site(processes, processes.development_node().wait_until_running().address, language, program="ends") as development:
        development.worker()
        assert development.result("assigns") == 1000


def test_a_return_waits_for_its_steps_unless_the_run_is_cancelled(site):
    run, cancelled = site.start("notifies"), site.start("notifies")
    site.await_effect("a begins", 2)
    site.await_effect("b begins", 2)
    cancelled.cancel()
    assert failure(cancelled).type == "Cancelled" and run.status() == "running"
    site.open_gate("bank")
    assert result(run) == "all mailed" and {"a", "b"} <= set(site.effects(run))


def test_a_child_takes_a_delay(site):
    site.result("delays")
    before, after = site.ledger()
    assert after["time"] - before["time"] >= 1


def test_the_keys_of_a_plain_start_follow_from_the_seed_in_each_language(site):
    result(run := site.start("pays", "é", id=site.queue))
    [started] = site.events(run, "workflow_execution_started")
    seed, data = uuid.UUID(json.loads(started.header.fields["raftoral-seed"].data)), '"é"'.encode()
    base = uuid.uuid5(seed, f"pays\n{run.id}\n{hashlib.sha256(len(data).to_bytes(8) + data).hexdigest()}")
    assert site.ledger()[0]["key"] == str(uuid.uuid5(base, "pay#1"))


def test_a_run_of_format_2_keeps_its_keys_by_position_after_a_reset_to_code_with_ids(processes, address, language):
    with Site(processes, address, language, program="ends") as site:
        site.command("workflow", "start", "--type", "notifies", "--task-queue", site.queue, "--id", site.queue)
        player = site.player(run := site.client.handle(site.app.remote("notifies", queue=site.queue), site.queue))
        player.complete(task := player.task(), sdk_metadata={"sdk_name": "raftoral-python", "lang_used_flags": [2]})
        site.reset(run)
        site.open_gate("bank")
        site.worker()
        assert result(run) == "all mailed"
        base = uuid.UUID(task.workflow_execution.run_id)
        assert {entry["key"] for entry in site.ledger()} == {str(uuid.uuid5(base, f"mail#{number}")) for number in (1, 2)}


def test_the_id_of_a_call_stands_for_one_method_and_input(site):
    assert site.result("calls", ["add", 5], ["add", 5], ["add", 6], ["remove", 5]) == [5, 5, "NotStarted", "NotStarted"]
    assert [site.result("calls", request) for request in (["add", 5], ["add", 6], ["remove", 5])] == [[5], ["NotStarted"], ["NotStarted"]]
