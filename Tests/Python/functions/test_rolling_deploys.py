"""Rolling deploys and rollbacks. Workers of the previous release share the runs that they began, and a worker gets no run whose format it cannot read."""

import concurrent.futures
import signal

import pytest
import raftoral
from temporalio.api.workflowservice import v1 as service

from compatibility.release_folders import PREVIOUS_RELEASE
from functions.sites import Site, needs_raftoral, result
from sharding.groups import Groups
from support.nodes import PATIENCE

pytestmark = needs_raftoral
FORMAT_1_RELEASE = "daaa9716"


def stop(worker):
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0


def workers_of(site, run):
    """The processes that have got its workflow tasks and attempts."""
    events = site.events(run, "workflow_task_started") + site.events(run, "activity_task_started")
    return {int(event.identity.partition("@")[0]) for event in events}


def own_starter(site):
    """Starts `desk` as a function of its own, as the web process of an app does."""
    app = raftoral.App(site.queue, lease=site.options["lease"])

    @app.function
    async def desk(ctx): ...

    client = site.enter_context(app.connect_blocking(site.address, namespace=site.options["namespace"]))
    return lambda: client.start(desk)


def work(site, run, name, queue):
    count = len(site.events(run, "activity_task_completed"))
    run.signal("job", {"name": name, "queue": queue})
    site.await_events(run, "activity_task_completed", count + 1)


@pytest.mark.parametrize("packages", [PREVIOUS_RELEASE], indirect=True)
def test_workers_of_the_previous_release_and_of_today_share_the_runs_of_that_release(processes, address, language, packages):
    with Site(processes, address, language, program="jobs", lease=60) as site:
        shared = f"{site.queue}-shared"
        site.options |= {"cache": 0, "queues": [shared]}
        runs, workers = [], []

        def work_on_all(name):
            for run in runs:
                work(site, run, name, shared)
                run.update("note", name)

        # Each version serves beside the other, and then serves all runs alone.
        for name, version in ("before", packages), ("upgraded", None), ("rolled-back", packages):
            workers.append(site.worker(packages=version))
            if runs:
                work_on_all(f"mixed-{name}")
                stop(workers[-2])
            if version:
                runs.append(site.start("desk"))
            work_on_all(name)
            assert {run.query("worker") for run in runs} == {workers[-1].process.pid}

        notes = ["before", "mixed-upgraded", "upgraded", "mixed-rolled-back", "rolled-back"]
        for run, own in zip(runs, [notes, notes[-1:]], strict=True):
            run.signal("job", None)
            assert result(run) == own
            assert [entry["attempt"] for entry in site.ledger(run) if entry["what"] == "begins"] == [1] * len(own)
            assert not site.events(run, "workflow_task_failed")


@pytest.mark.parametrize("packages", [FORMAT_1_RELEASE], indirect=True)
def test_older_workers_leave_newer_runs_alone_and_continue_their_own(processes, address, language, packages):
    with concurrent.futures.ThreadPoolExecutor() as threads, Site(processes, address, language, program="jobs", lease=60) as site:
        # Without a cache, and with a queue for the steps, every task goes through a queue that both versions poll.
        shared, later = f"{site.queue}-shared", f"{site.queue}-later"
        site.options |= {"cache": 0, "queues": [shared]}
        start_own = own_starter(site)
        first = site.worker(packages=packages)
        work(site, older := site.start("desk"), "before", shared)
        stop(first)
        new = site.worker()
        work(site, older, "upgraded", shared)
        work(site, newer := site.start("desk"), "upgraded", shared)

        # Both versions serve.
        old = site.worker(packages=packages, queues=[shared, later])
        marked = start_own()
        for number in range(3):
            for run in older, newer, marked:
                work(site, run, f"mixed-{number}", shared)
                assert run.update("note", "mixed") == number + 1
            assert newer.query("worker") == marked.query("worker") == new.process.pid
        newer.signal("job", {"name": "waits", "queue": later})
        site.await_events(newer, "activity_task_scheduled", 5)

        # After the rollback a step, a workflow task, a first task, an update and a query wait ahead of the older run's tasks.
        stop(new)
        marked.signal("job", {"name": "waits"})
        unbegun = start_own()
        update, query = threads.submit(marked.update, "note", "waits"), threads.submit(newer.query, "worker")
        for number in range(3):
            work(site, older, f"rolled-back-{number}", later)
        assert older.query("worker") == old.process.pid
        older.signal("job", None)
        assert result(older) == ["mixed"] * 3 and not update.done() and not query.done()

        again = site.worker(queues=[shared, later])
        assert (update.result(PATIENCE), query.result(PATIENCE)) == (4, again.process.pid)
        for run, notes in (newer, ["mixed"] * 3), (marked, ["mixed"] * 3 + ["waits"]), (unbegun, []):
            run.signal("job", None)
            assert result(run) == notes and workers_of(site, run) <= {new.process.pid, again.process.pid}
        for run, count in (older, 8), (newer, 5), (marked, 4), (unbegun, 0):
            assert [entry["attempt"] for entry in site.ledger(run) if entry["what"] == "begins"] == [1] * count
            assert not site.events(run, "workflow_task_failed")
        assert "waits for a fix" not in old.err.text


def test_a_shard_finds_the_one_newer_worker_among_many(processes):
    groups = Groups(processes)
    groups.spread("shop", 2)
    with Site(processes, groups.entry.address, "python", program="jobs", lease=60, namespace="shop") as site:
        shared = f"{site.queue}-shared"
        site.worker(queues=[shared])
        poll = service.WorkflowServiceStub(site.channel).PollActivityTaskQueue
        older = [
            poll.future(service.PollActivityTaskQueueRequest(namespace="shop", task_queue={"name": shared}, identity=f"older-{number}"))
            for number in range(40)
        ]
        run = site.start("desk")
        for number in range(3):
            work(site, run, f"job-{number}", shared)
        # Had the workers taken turns, these polls would have expired first.
        assert all(one.cancel() for one in older)
