"""Conformance cases: workers that are slow, die, freeze or restart."""

import re
import signal
import time

import pytest

from functions.sites import IS_LONG, VARIANTS, Site, failure, needs_raftoral, result
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, wait_for

pytestmark = pytest.mark.long
LEASE = 4


def test_06_a_long_step_runs_once_while_messages_are_served(site):
    site.configure(lease=10 if IS_LONG else LEASE)
    site.worker()
    run = site.start("patient")
    site.await_effect("work begins")
    run.signal("word", "hello")
    assert run.query("heard") == ["hello"]
    time.sleep(300 if IS_LONG else LEASE + 1)
    site.open_gate("work")
    assert result(run) and site.effects() == ["work begins", "work ends"]


def test_07_a_step_that_computes_in_a_thread_keeps_its_lease(site):
    if site.language != "python":
        pytest.skip("only Python has steps in threads")
    site.configure(lease=10 if IS_LONG else LEASE)
    site.worker()
    site.result("computes", 60 if IS_LONG else LEASE + 1)
    assert site.effects() == ["compute"]


def test_08_a_step_that_kills_its_process_stops_after_its_attempts(site):
    site.configure(lease=2)
    run = site.start("fatal")
    for _ in range(2):
        site.worker().wait()
    site.worker()
    assert failure(run).type == "TimedOut"
    assert [entry["attempt"] for entry in site.ledger()] == [1, 2] and len({entry["key"] for entry in site.ledger()}) == 1


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_09_runs_continue_elsewhere_and_late_results_are_refused(site, fault):
    site.configure(lease=10 if IS_LONG else LEASE)
    first = site.worker()
    run = site.start("held")
    site.await_effect("work begins")
    first.send(fault)
    began = time.monotonic()
    site.worker()
    site.await_effect("work begins", 2)
    print(f"takeover after {time.monotonic() - began:.1f} s")
    site.open_gate("work")
    first.send(signal.SIGCONT)
    assert result(run) != site.ledger()[0]["pid"] and site.effects().count("before") == 1


def test_09_a_fresh_worker_takes_over_parallel_steps(site):
    first = site.worker(grace=0)
    run = site.start("branches", "named", signal=("end", None))
    site.await_effect("c begins")
    first.send(signal.SIGTERM)
    first.wait()
    for name in "abc":
        site.open_gate(name)
    site.worker()
    assert result(run) == ["a", "b", "c"]


def test_10_a_rolling_restart_repeats_no_step(site):
    old = site.worker()
    runs = [site.start("chain", 25) for _ in range(8)]
    for number in 2, 8:
        site.await_effect(number)
        new = site.worker()
        old.send(signal.SIGTERM)
        assert old.wait() == 0
        old = new
    for run in runs:
        result(run)
        assert site.effects(run) == list(range(25))


def test_10_a_step_that_outlasts_the_grace_is_retried_at_once(site):
    old = site.worker(grace=0.2)
    run = site.start("held")
    site.await_effect("work begins")
    old.send(signal.SIGTERM)
    assert old.wait() == 0
    site.open_gate("work")
    site.worker()
    result(run)
    assert "shut down" in site.events(run, "activity_task_started")[-1].last_failure.message


def test_19_compensation_follows_the_cancelled_attempt_and_survives_a_crash(site):
    site.configure(lease=LEASE)
    first = site.worker()
    run = site.start("booking", "cancellation")
    site.await_effect("ship begins")
    run.cancel()
    site.await_effect("aborted")
    assert len(site.events(run, "activity_task_scheduled")) == 2
    site.open_gate("cleanup")
    site.await_effect("recall begins")
    first.send(signal.SIGKILL)
    site.worker()
    site.open_gate("recall")
    assert failure(run).type == "Cancelled" and run.status() == "cancelled"
    assert site.effects()[2:] == ["aborted", "cleaned", "recall begins", "recall begins", "recall ends", "refund"]
    assert site.ledger()[-1]["undone"] == site.ledger()[0]["key"]


def test_a_refused_end_is_logged_unless_a_signal_has_overtaken_it(site):
    def interfere(call):
        if call.method == "RespondWorkflowTaskCompleted" and troubles:
            if (trouble := troubles.pop()) == "signal":
                site.client.handle(site.app.remote("desk", queue=site.queue), run_id).signal("other")
            elif trouble == "invalid":
                call.request.commands[-1].ClearField("complete_workflow_execution_command_attributes")

    site.configure(lease=LEASE)
    worker = site.worker(program="jobs", address=site.enter_context(Proxy(site.address, interfere)).address)
    for trouble, count in ("signal", 1), ("invalid", 3):
        troubles, run_id = [trouble] * count, f"{site.queue}-{trouble}"
        assert result(run := site.start("desk", id=run_id, signal=("job", None))) == []
        assert site.events(run, "workflow_task_failed")
    wait_for("the line", lambda: f"{site.queue}-invalid" in worker.err.text)
    (line,) = [line for line in worker.err.text.splitlines() if f"{site.queue}-signal" in line]
    assert "has ended with unread signals" in line


@pytest.mark.skipif("reference" not in VARIANTS, reason="our server pauses the step")
def test_a_step_that_should_pause_stalls_its_run_on_temporals_server(site):
    site.worker(program="outages")
    assert re.search("ship#1 .*cannot.*fail", site.stall(site.start("chooses", None)).message)


@needs_raftoral
def test_23_a_worker_follows_a_restored_history_and_no_key_gets_other_arguments(processes, language, cache_size):
    node = processes.node("--bootstrap", "--data-dir", "old").wait_until_running()
    with Site(processes, node.address, language, cache=cache_size, lease=LEASE) as site:
        site.worker()
        site.await_events(run := site.start("branches", "named"), "workflow_task_completed")
        site.command("backup", "--out", "backup")
        for name in "abc":
            site.open_gate(name)
            site.await_effect(name)
            (site.folder / name).unlink()
        site.await_events(run, "activity_task_completed", 6)
        node.end()
        site.command("restore", "--from", "backup", "--data-dir", "new")
        processes.node("--data-dir", "new", port=node.port).wait_until_running()
        for name in "cba":
            site.open_gate(name)
            wait_for(name, lambda name=name: site.effects().count(name) == 2, 2 * PATIENCE)
        run.signal("end")
        assert result(run) == ["a", "b", "c"]
        paid = {(entry["key"], entry["what"]) for entry in site.ledger() if "key" in entry}
        assert len(paid) == len(dict(paid)) == 3
