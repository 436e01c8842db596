"""Conformance cases: a worker stops during an outage of its cluster, which a proxy plays."""

import signal

import pytest
from grpc import StatusCode

from functions.proxied_sites import COMPLETED, FINISH, HEARTBEAT, refusal, shorten_leases, site  # noqa: F401
from functions.sites import needs_raftoral
from support.nodes import PATIENCE, wait_for

# ruff: noqa: F811
pytestmark = needs_raftoral
FAILED, DOWN = "RespondActivityTaskFailed", refusal(StatusCode.UNAVAILABLE)


def finish_unconfirmed(site, is_late):
    """Returns a run whose result the cluster does not take. A late result follows the report of a timeout."""
    site.hooks[method := COMPLETED if is_late else FINISH] = DOWN
    if is_late:
        site.hooks[FAILED] = lambda call: call.response()
    run = site.start("stages", [{"name": "pay", "size": 9} | ({"thread": True, "gate": "up", "timeout": 0.2} if is_late else {})])
    if is_late:
        wait_for("the timeout", lambda: FAILED in site.proxy.methods)
        site.open_gate("up")
    wait_for("the result", lambda: method in site.proxy.methods)
    return run


def test_a_stopping_worker_sends_a_result_beyond_its_grace_and_its_lease(site):
    shorten_leases(site, 2)
    worker = site.worker(program="jobs", grace=0, timeout=10 * PATIENCE)
    run = finish_unconfirmed(site, is_late=False)
    site.hooks[HEARTBEAT] = DOWN
    worker.send(signal.SIGTERM)
    wait_for("the last wait", lambda: "to deliver the result of attempt" in worker.err.text or not worker.is_running)
    count = site.proxy.methods.count(HEARTBEAT) + 3
    wait_for("further tries", lambda: site.proxy.methods.count(HEARTBEAT) >= count or not worker.is_running)
    site.hooks.clear()
    assert worker.wait() == 0 and site.events(run, "activity_task_completed")
    assert "has stopped before" not in worker.err.text


@pytest.mark.parametrize("is_late", [False, True], ids=["timely", "late"])
def test_a_result_that_is_given_up_is_logged_once_without_its_value(site, is_late):
    worker = site.worker(program="jobs", grace=0, timeout=0)
    run = finish_unconfirmed(site, is_late)
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0
    [line] = [line for line in worker.err.text.splitlines() if "raftoral step" in line]
    assert "before the cluster confirmed the result of attempt 1 of pay#1" in line and run.id in line
    assert "x" * 9 not in worker.err.text


def test_an_idle_worker_does_not_wait_for_its_cluster(site):
    worker = site.worker(program="jobs", grace=10 * PATIENCE, timeout=10 * PATIENCE)
    site.proxy.server.stop(0).wait()
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0
