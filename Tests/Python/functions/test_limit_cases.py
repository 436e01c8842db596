"""Conformance cases: many runs, long histories, and the cluster's features."""

import asyncio
import json
import re
from pathlib import Path

import pytest
import raftoral

from functions.sites import IS_LONG, failure, needs_raftoral, result
from support.nodes import PATIENCE, wait_for

pytestmark = pytest.mark.long


def own_namespace(site, *limits):
    site.command("namespace", "create", site.queue)
    site.command("namespace", "update", site.queue, *limits)
    site.configure(namespace=site.queue)


def test_12_memory_stays_flat_with_many_waiting_runs(site, monkeypatch):
    if not IS_LONG:
        # V8 would still be growing its space for new objects.
        monkeypatch.setenv("NODE_OPTIONS", "--max-semi-space-size=1")
    # As the manual says. Deno would let its heap grow to about 4 times the live objects before it collects.
    monkeypatch.setenv("DENO_V8_FLAGS", "--heap-growing-percent=50,--max-semi-space-size=" + ("8" if IS_LONG else "1"))
    worker = site.worker(cache=site.options["cache"] // (1 if IS_LONG else 10))
    waiting = site.app.remote("waiting", queue=site.queue)

    async def start(count):
        async with site.app.connect(site.address):
            for _ in range(count // 100):
                runs = await asyncio.gather(*(waiting.start() for _ in range(100)))
            await runs[-1].signal("end")
            await runs[-1].result()
        return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{worker.process.pid}/status").read_text())[1]) >> 10

    early, late = (asyncio.run(start(count)) for count in ((20_000, 80_000) if IS_LONG else (1_500, 3_000)))
    print(f"{early} MiB, then {late} MiB")
    assert late < min(200, early + 30)


@needs_raftoral
def test_20_long_and_wide_runs_complete(site):
    """Without the cache each step replays all those before it, so those runs are shorter."""
    sequential, parallel = (10_000, 5_000) if IS_LONG else (500, 1_200)
    sequential //= 1 if site.options["cache"] else 10
    own_namespace(site, "--max-history-events", 100_000)
    site.worker()
    for count, is_parallel in (sequential, False), (parallel, True):
        assert site.start("many", count, is_parallel).result(timeout=10 * PATIENCE) == count


@needs_raftoral
def test_20_a_run_waits_near_its_limit_until_that_is_raised(site):
    own_namespace(site, "--max-history-events", 200)
    site.configure(lease=2)
    site.worker()
    run = site.start("many", 40, False)
    assert "--max-history-events" in site.stall(run).message
    site.command("namespace", "update", site.queue, "--max-history-events", 1000)
    assert result(run) == 40


@needs_raftoral
def test_21_a_stream_wakes_no_worker_and_never_ends_its_run(site):
    own_namespace(site, "--max-history-events", 200)
    site.worker()
    run, truncated = site.start("chatters"), set()
    for chunk in run.stream():
        if chunk.kind == "truncated" and len(truncated := truncated | {chunk.step}) == 5:
            assert len(site.events(run, "workflow_task_completed")) == 1
            site.open_gate("enough")
    assert result(run) == "done" and "ticket" not in site.command("workflow", "history", run.id, "-n", site.queue)
    site.reset(run)
    assert site.events(run, "workflow_execution_signaled") == []


def test_an_id_has_one_run_unless_it_is_reused(site):
    site.worker()
    name = f"order of {site.queue}"
    assert [result(site.start("partner", 1, id=name)) for _ in range(2)] == [{"got": 1}] * 2
    with pytest.raises(raftoral.IdInUse):
        site.start("partner", 2, id=name)
    with pytest.raises(raftoral.CallError, match="ALREADY_EXISTS"):
        site.start("partner", 3, id=name, signal=("word", None))
    assert result(site.start("partner", 4, id=name, reuse=True, delay=0.1, priority=1, fairness_key="ada")) == {"got": 4}
    assert failure(site.start("waiting", timeout=1)).type == "TimedOut"
    (run := site.start("waiting")).terminate("enough")
    assert (failure(run).message, run.status()) == ("enough", "terminated")


@needs_raftoral
def test_slots_bound_the_steps_of_another_queue_and_attributes_are_listed(site):
    site.worker(slots=1, queues=[other := f"{site.queue}-steps"])
    run = site.start("limited", other)
    wait_for("a step", site.effects)
    assert run.id in site.command("workflow", "list", "--query", "Customer = 'ada'")
    site.open_gate("a")
    site.open_gate("b")
    assert result(run) and [what.split()[1] for what in site.effects()] == ["begins", "ends"] * 2


@needs_raftoral
def test_a_failed_run_is_pinned_to_the_build_that_repairs_it(site):
    if site.language != "python":
        pytest.skip("the node decides this")
    for build in "old", "new":
        site.worker(build=build, changed=build == "new")
        words = ["deployment", "set-current", site.queue, "--build", build, "--address", site.address]
        wait_for("the version", lambda words=words: site.processes.run(*words)[0] == 0)
        if build == "old":
            failure(run := site.start("mended"))
    assert f"stays on version {site.queue}:old" in site.command("workflow", "repair", run.id, "--dry-run")
    site.command("deployment", "pin", site.queue, "--build", "new", "--id", run.id)
    site.command("workflow", "repair", run.id, "--yes", "--wait")


@needs_raftoral
def test_a_run_stays_with_its_build(site):
    runs = []
    for build in "old", "new":
        site.worker(build=build, changed=build == "new")
        words = ["deployment", "set-current", site.queue, "--build", build, "--address", site.address]
        wait_for("the version", lambda words=words: site.processes.run(*words)[0] == 0)
        runs.append(site.start("renamed"))
        assert site.await_events(runs[-1], "activity_task_scheduled")[0].activity_id == f"{build}#1"
    for run in runs:
        run.signal("end", 1)
        assert result(run) == 1 and not site.events(run, "workflow_task_failed"), json.dumps(site.ledger())
