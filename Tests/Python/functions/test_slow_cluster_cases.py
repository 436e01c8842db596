"""Conformance cases: a cluster that is slow, half there, or on its way to a standby. A proxy plays it."""

import threading
import time

import pytest
from grpc import StatusCode
from raftoral import CallError
from raftoral._wire import pace

from functions.proxied_sites import COMPLETED, FINISH, HEARTBEAT, POLL, refusal, shorten_leases, site  # noqa: F401
from functions.sites import needs_raftoral, result
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, wait_for

# ruff: noqa: F811
pytestmark = [needs_raftoral, pytest.mark.long]


def hang(call):
    if call.context.add_callback((ended := threading.Event()).set):
        ended.wait(PATIENCE)
    call.fail(StatusCode.DEADLINE_EXCEEDED)


def await_calls(site, method, count):
    count += site.proxy.methods.count(method)
    wait_for(method, lambda: site.proxy.methods.count(method) >= count)


def test_deadlines_have_a_limit_and_shrink_only_with_time():
    (paced := pace.Pace()).note(0.5, 0)
    assert paced.seconds(0) == 0
    paced.note(30, 0)
    paced.note(1, 1)
    assert [paced.seconds(count * pace.HALF_LIFE_SECONDS) for count in (0.5, 1, 100)] == [pace.DEADLINE_SECONDS_MAX, 22, 0]


def test_polls_grow_until_they_outlast_a_commit_and_their_tasks_count(site):
    def slow(call):
        return hang(call) if call.context.time_remaining() < 2 else time.sleep(1.5)

    site.hooks["PollWorkflowTaskQueue"] = slow
    site.worker(lease=1)
    assert site.result("regular") is None


@pytest.mark.parametrize("attempts", [1, 2])
def test_a_lost_answer_to_a_workflow_task_costs_no_attempt(site, attempts):
    def lose(call):
        site.hooks.clear()
        call.forward()
        call.fail(StatusCode.UNAVAILABLE)

    site.hooks["RespondWorkflowTaskCompleted"] = lose
    site.open_gate("up")
    site.worker()
    assert site.result("pays", {"attempts": attempts}) == "paid" and site.effects() == ["begins"]


def test_a_completion_without_an_answer_fetches_its_attempt_through_the_next_node(site):
    def swallow(call):
        # A busy machine must not end the lease on the node.
        for command in call.request.commands:
            if command.HasField("schedule_activity_task_command_attributes"):
                command.schedule_activity_task_command_attributes.heartbeat_timeout.seconds = 600
        call.forward()
        hang(call)

    site.hooks["RespondWorkflowTaskCompleted"] = swallow
    other = site.enter_context(Proxy(site.address))
    site.open_gate("up")
    site.worker(address=f"{site.proxy.address},{other.address}", lease=6)
    assert site.result("pays", {"attempts": 2}) == "paid" and site.effects() == ["begins"]


def test_a_heartbeat_without_an_answer_is_sent_through_the_next_node(site):
    shorten_leases(site, 9)
    site.hooks[HEARTBEAT] = hang
    other = site.enter_context(Proxy(site.address))
    site.worker(address=f"{site.proxy.address},{other.address}")
    run = site.start("pays", {})
    wait_for("a heartbeat at the other node", lambda: HEARTBEAT in other.methods)
    site.open_gate("up")
    assert result(run) == "paid"


def test_silence_aborts_only_the_attempts_that_something_replaces(site):
    shorten_leases(site, 3)
    site.worker()
    pausing = site.start("pays", {"choice": "pause"})
    replaced = [site.start("pays", order) for order in ({}, {"choice": "pause", "attempts": 2})]
    site.await_effect("begins", 3)
    site.hooks[HEARTBEAT] = refusal(StatusCode.ABORTED)
    assert [result(run) for run in replaced] == ["half"] * 2
    await_calls(site, HEARTBEAT, 15)
    assert site.effects(pausing) == ["begins"]
    site.hooks[HEARTBEAT] = refusal(StatusCode.NOT_FOUND)
    assert result(pausing) == "half"


def test_an_announced_switch_aborts_no_attempt_until_a_server_has_answered(site):
    shorten_leases(site, 3)
    site.worker()
    run = site.start("pays", {})
    site.await_effect("begins")
    site.hooks[HEARTBEAT] = refusal(StatusCode.UNAVAILABLE, "this cluster has stopped", "STANDBY_SWITCH")
    await_calls(site, HEARTBEAT, 2)
    site.hooks[HEARTBEAT] = refusal(StatusCode.ABORTED)
    await_calls(site, HEARTBEAT, 35)
    assert site.effects() == ["begins"]
    del site.hooks[HEARTBEAT]
    await_calls(site, HEARTBEAT, 2)
    site.hooks[HEARTBEAT] = refusal(StatusCode.ABORTED)
    assert result(run) == "half"


def test_a_result_outlasts_slow_commits_beside_quick_heartbeats_and_needs_no_lease(site):
    shorten_leases(site, 2)
    site.hooks[FINISH] = refusal(StatusCode.DEADLINE_EXCEEDED)
    site.open_gate("up")
    site.worker(timeout=0)
    run = site.start("pays", {})
    await_calls(site, FINISH, 8)
    site.hooks[HEARTBEAT] = refusal(StatusCode.NOT_FOUND)
    await_calls(site, FINISH, 4)
    del site.hooks[FINISH]
    assert result(run) == "paid"


def test_a_result_after_the_timeout_is_sent_unless_the_body_has_seen_its_abortion(site):
    site.hooks["RespondActivityTaskFailed"] = lambda call: call.response()
    site.worker()
    site.start("pays", {"timeout": 0.2, "choice": "pause"})
    site.await_effect("aborted")
    run = site.start("pays", {"timeout": 0.2, "choice": "pause", "deaf": True})
    wait_for("both timeouts", lambda: site.proxy.methods.count("RespondActivityTaskFailed") >= 2)
    site.open_gate("up")
    assert result(run) == "paid" and site.proxy.methods.count(COMPLETED) == 1 and FINISH not in site.proxy.methods


def test_a_result_shows_that_the_last_batch_is_lost(site):
    site.hooks[HEARTBEAT] = lambda call: call.response()
    site.open_gate("up")
    site.worker()
    chunks = site.start("pays", {"emits": True}).stream()
    assert next(chunks).kind == "truncated"
    with pytest.raises(CallError, match="DATA_LOSS.*pay#1"):
        next(chunks)


def test_an_app_serves_without_the_group_of_its_schedules(site):
    refused = site.worker(every="61 * * * *")
    assert refused.wait() != 0 and "INVALID_ARGUMENT" in refused.err.text
    site.hooks["Declare"] = refusal(StatusCode.UNAVAILABLE)
    site.worker(every="@every 7h", timeout=0)
    assert site.result("regular") is None
    wrong = site.worker(every="61 * * * *")
    site.hooks.clear()
    wait_for("the schedule", lambda: f"{site.queue}/regular" in site.command("schedule", "list"))
    wait_for("the refusal", lambda: "is refused" in wrong.err.text)
