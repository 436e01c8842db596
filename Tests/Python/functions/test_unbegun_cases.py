"""Conformance cases: a worker gives back the attempts that it has not begun, and no others."""

import signal

import grpc
import pytest

from functions.sites import Site, failure, needs_raftoral, result
from support.grpc_proxy import Proxy
from support.nodes import wait_for

pytestmark = needs_raftoral
UNBEGUN = "raftoral/not-begun"


@pytest.fixture
def site(processes, address, language):
    """Its workers call through a proxy, which collects the failures of attempts, and refuses the methods in `refused`."""

    def hook(call):
        if call.method in opened.refused:
            call.fail(grpc.StatusCode.FAILED_PRECONDITION)
        if call.method == "PollActivityTaskQueue":
            opened.polled.add(call.request.task_queue.name)
        if call.method == "RespondActivityTaskFailed":
            opened.failures.append(call.request.failure)

    with Proxy(address, hook) as proxy, Site(processes, address, language, program="outages") as opened:
        opened.failures, opened.refused, opened.polled = [], set(), set()
        opened.options["address"] = proxy.address
        yield opened


def await_failure(site, text):
    return wait_for(text, lambda: next((one for one in site.failures if text in one.message), None))


def test_changed_code_and_an_unread_history_use_up_no_attempt(site):
    first = site.worker()
    run = site.start("waits", queue := f"{site.queue}-other")
    site.await_events(run, "activity_task_scheduled")
    first.send(signal.SIGTERM)
    assert first.wait() == 0
    site.refused.add("GetWorkflowExecutionHistory")
    changed = site.worker(queues=[queue], changed=True)
    assert await_failure(site, "the proxy fails").source == UNBEGUN
    site.refused.clear()
    assert await_failure(site, "TMPRL1100").source == UNBEGUN
    changed.send(signal.SIGTERM)
    assert changed.wait() == 0
    site.worker(queues=[queue])
    result(run)
    assert [(entry["what"], entry["attempt"]) for entry in site.ledger()] == [("charge", 1)]

    site.failures.clear()
    failure(site.start("chooses", "fail"))
    assert [one.source for one in site.failures] == ["", ""]


def crowd(site, timeout=600, **options):
    """Returns a worker whose second attempt has to wait, and the run. The long lease keeps a poll open for that attempt."""

    def has_both():
        pending = site.player(run).call("DescribeWorkflowExecution", execution={"workflow_id": run.id}).pending_activities
        return site.failures or [one.HasField("last_started_time") for one in pending] == [True, True]

    if site.language != "python" and "threads" in options:
        pytest.skip("only Python has steps in threads")
    worker = site.worker(lease=120, grace=0, queues=[f"{site.queue}-other"], **options)
    wait_for("a poll of each queue", lambda: len(site.polled) == 2)
    run = site.start("crowded", timeout)
    site.await_effect("hold begins")
    run.signal("go")
    wait_for("the second attempt", has_both)
    return worker, run


@pytest.mark.parametrize("scarce", ["slots", "threads"])
def test_a_shutdown_gives_back_an_attempt_that_waits(site, scarce):
    worker, _ = crowd(site, **{scarce: 1})
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0
    # The report may overtake the notice of the shutdown. An open poll then gets the attempt again, and gives it back again.
    assert {one.application_failure_info.type for one in site.failures if one.source == UNBEGUN} == {"Aborted"}
    site.open_gate("up")
    site.worker(queues=[f"{site.queue}-other"])
    site.await_effect("second")
    assert [entry["attempt"] for entry in site.ledger() if entry["what"] == "second"] == [1]


def test_an_attempt_counts_once_its_middleware_has_begun(site):
    worker, _ = crowd(site, threads=2, middleware=True)
    site.await_effect("middleware", 2)
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0
    assert [(one.message, one.source) for one in site.failures] == [("the worker has shut down", "")] * 2


@pytest.mark.variant
@pytest.mark.parametrize("scarce", ["slots", "threads"])
def test_an_attempt_that_waits_is_given_back_and_does_not_time_out(site, scarce):
    _, run = crowd(site, timeout=3, **{scarce: 1})
    assert await_failure(site, "could not begin").source == UNBEGUN
    site.open_gate("up")
    result(run)
    assert [(entry["what"], entry["attempt"]) for entry in site.ledger()] == [("hold begins", 1), ("second", 1)]
