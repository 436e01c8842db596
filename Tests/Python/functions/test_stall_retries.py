"""When a stalled run is tried again, and by which worker. The lease is so long that no test passes by a timeout."""

import signal

import pytest

from functions.banks import RECEIVE, Bank
from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for

pytestmark = needs_raftoral
BUG = ["bug"]


@pytest.fixture
def bank(processes, address, language):
    with Bank(processes, address, language, lease=120) as bank:
        yield bank


def stalled(bank, run):
    wait_for("the stall shows", lambda: "a bug" in bank.command("workflow", "describe", run.id))
    return run


def attempt(bank, run):
    return bank.player(run).describe(workflow_id=run.id).pending_workflow_task.attempt


@pytest.mark.parametrize("cache", [0, 1000])
def test_a_new_worker_gets_all_stalled_runs_while_the_old_one_stays(bank, cache):
    bank.worker()
    runs = [bank.start("script", [BUG]) for _ in range(200)]
    stalled(bank, runs[-1])
    bank.worker(fixed=True, cache=cache)
    for run in runs:
        result(run)


def test_a_task_reaches_the_one_worker_that_can_take_it(bank):
    for fixed in False, True, False:
        bank.worker(fixed=fixed)
    runs = [bank.start("script", [BUG]) for _ in range(50)]
    for run in runs:
        result(run)
    assert max(bank.events(run, "workflow_task_scheduled")[-1].attempt for run in runs) <= 5


def test_runs_with_one_cause_share_their_retries(bank):
    bank.worker()
    runs = [bank.start("script", [BUG]) for _ in range(30)]
    wait_for("two tries of each run", lambda: all(attempt(bank, run) >= 3 for run in runs))
    wait_for("two further tries", lambda: sum(attempt(bank, run) - 3 for run in runs) >= 2)
    assert sum(attempt(bank, run) == 3 for run in runs) >= 20


def test_a_stalled_run_stores_signals_and_no_further_failures(bank):
    bank.worker()
    run = stalled(bank, bank.start("script", [BUG, RECEIVE]))
    for _ in range(350):
        run.signal("go")
    assert len(bank.events(run, "workflow_task_failed")) == 1
    bank.worker(fixed=True)
    result(run)


def test_a_cancellation_ends_a_stalled_call_and_frees_its_key(bank):
    bank.worker()
    holder, waiter = stalled(bank, bank.begin("ada", BUG)), bank.begin("ada")
    holder.cancel()
    assert failure(holder).type == "Cancelled"
    result(waiter)


def test_a_raised_limit_brings_all_stalled_runs_forward(processes, address, language):
    with Site(processes, address, language, lease=120) as site:
        site.command("namespace", "create", site.queue)
        site.command("namespace", "update", site.queue, "--max-history-events", 100)
        site.configure(namespace=site.queue)
        site.worker()
        runs = [site.start("many", 20, False) for _ in range(10)]
        assert all("--max-history-events" in site.stall(run).message for run in runs)
        site.command("namespace", "update", site.queue, "--max-history-events", 1000)
        assert all(result(run) == 20 and not site.events(run, "workflow_task_timed_out") for run in runs)


def test_a_worker_that_leaves_gives_its_task_back(processes, address, language, tmp_path):
    with Site(processes, address, language, program="large", lease=120, store=tmp_path) as site:
        site.configure({"store": tmp_path})
        slow = site.worker(delay=300, grace=0)
        run = site.start("echo", "x" * (3 << 20), "!")
        wait_for("the task is out", lambda: site.player(run).describe(workflow_id=run.id).pending_workflow_task.state == 2)
        slow.send(signal.SIGTERM)
        site.worker()
        assert result(run).endswith("!")
        assert not site.events(run, "workflow_task_timed_out") and not site.events(run, "workflow_task_failed")
