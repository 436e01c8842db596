"""All features together, with the Python SDK, on three nodes with the smallest memory: `make stress NAME=everything`.

Stories with known outcomes run side by side. Meanwhile nodes are killed, frozen, made to evict their runs and restarted all at once.
One is replaced by an empty one. In the middle the cluster is destroyed and restored from a backup, while its workers keep running.
With PROMOTE=1, standbys take over instead. With SPLITS=1, the namespaces are moved and halved, and the kills hit the splits.
"""

import asyncio
import collections
import contextlib
import random

import pytest
import raftoral_pb2 as pb

from compatibility.recorded_run import span
from faults.everything_calls import Calls, Code, eventually, unique
from faults.everything_faults import ALL, Cluster, ClusterWithStandbys
from faults.everything_splits import ClusterWithSplits
from faults.everything_stories import STORIES
from faults.everything_workers import Workers
from storage import store_checks
from support import run_options
from support.nodes import PATIENCE, wait_for

SECONDS = run_options.size(1, full=150)
SEED = run_options.seed()
PROMOTES = "standbys" in run_options.WITH
SPLITS = "splits" in run_options.WITH
LIMITED_COUNT_MAX = 12
LIMITS = [
    {"workflow_type": "Limited", "count": LIMITED_COUNT_MAX}, {"workflow_type": "Limited", "count": 5, "attribute": "Customer"},
    {"task_queue": "narrow", "count": 3},
]


async def set_up(cluster, calls, workers):
    await cluster.add_ballast(calls)
    await calls.call("RegisterNamespace", [Code.ALREADY_EXISTS], namespace="far", workflow_execution_retention_period=span(40))
    await calls.call("AddSearchAttributes", search_attributes={"Customer": "INDEXED_VALUE_TYPE_KEYWORD"})
    spec = {"name": "far", "target": {"worker": {"namespace": "far", "task_queue": "main"}}}
    await calls.call("CreateNexusEndpoint", [Code.ALREADY_EXISTS], spec=spec)
    for limit in LIMITS:
        cluster.nodes[0].workflows.SetLimit(pb.SetLimitRequest(limit=limit), timeout=PATIENCE)
    await workers.start()

    async def has_queues(build):
        version = {"deployment_name": "d", "build_id": build}
        found = await calls.call("DescribeWorkerDeploymentVersion", [Code.NOT_FOUND], deployment_version=version)
        return found and len(found.version_task_queues) >= 2

    for build in "12":
        await eventually(lambda build=build: has_queues(build), "a version")
    await calls.call("SetWorkerDeploymentCurrentVersion", deployment_name="d", build_id="1")


async def tell_stories(cluster, calls):
    faults, evictions = asyncio.create_task(cluster.mistreat(calls, SECONDS)), asyncio.create_task(cluster.keep_evicting(calls))
    told, problems = collections.Counter(), []

    async def repeat(story):
        while not faults.done():
            name = f"{story.__name__}-{unique()[:8]}"
            try:
                await story(calls, name)
                told[story.__name__] += 1
            except AssertionError as error:
                problems.append(f"{name}: {error}")
                print(problems[-1])

    await asyncio.gather(faults, *map(repeat, STORIES * 2))
    assert evictions.cancel(), evictions.exception()
    print("stories:", dict(told), "faults:", dict(cluster.fault_counts))
    assert problems == []


async def check_that_no_run_is_left(calls):
    for _ in range(PATIENCE):
        query = "CloseTime IS NULL AND WorkflowType != 'Ballast'"
        left = [run.execution.workflow_id for space in ("default", "far") for run in await calls.rows(query, namespace=space)]
        if not left:
            break
        await asyncio.sleep(1)
    assert left == []


async def check_that_counts_equal_lists(calls):
    for place in ALL:
        for query in ("", "Customer = 'b'", "ExecutionStatus = 'Completed'", "WorkflowType = 'Limited'"):
            counted = await calls.call("CountWorkflowExecutions", at=place, query=query)
            assert counted.count == len(await calls.rows(query, at=place)), (place, query)


def check_stores(processes, nodes):
    def are_limits_unused():
        found = [node.workflows.ListLimits(pb.ListLimitsRequest(), timeout=PATIENCE) for node in nodes]
        return not any(usage.running_count or usage.waiting_count for each in found for usage in each.limits)

    def leftovers():
        with store_checks.copied_store(processes, nodes[0]) as store:
            tables = ("slot_counts", "version_counts", "schedules", "run_states WHERE namespace & 1073741823 > 0")
            return [f"{table}: {row!s:.100}" for table in tables for row in store.execute(f"SELECT * FROM {table} LIMIT 3")]

    wait_for("the limits count nothing", are_limits_unused)
    with contextlib.suppress(AssertionError):
        wait_for("expired runs are deleted", lambda: not leftovers(), within=30)
    assert leftovers() == []
    store_checks.check_replicas(processes, nodes)


async def experiment(cluster, workers):
    calls = Calls(cluster.nodes, cluster.chance)
    await set_up(cluster, calls, workers)
    operator = asyncio.create_task(cluster.keep_answering())
    await tell_stories(cluster, calls)
    await check_that_no_run_is_left(calls)
    assert operator.cancel(), operator.exception()
    assert workers.single_attempts and [key for key, count in workers.single_attempts.items() if count > 1] == []
    await calls.call("UpdateNamespace", namespace="far", config={"workflow_execution_retention_ttl": span(1)})
    await check_that_counts_equal_lists(calls)
    if PROMOTES:
        await asyncio.to_thread(cluster.leave_archive)
    shards = cluster.shards("default")
    for nodes in shards:
        await asyncio.to_thread(check_stores, cluster.processes, nodes)
    with contextlib.ExitStack() as opened:
        stores = [opened.enter_context(store_checks.copied_store(cluster.processes, nodes[0])) for nodes in shards]
        assert 0 < store_checks.most_at_once(stores, "Limited") <= LIMITED_COUNT_MAX


async def supervise(cluster):
    """No node and no worker may end by itself."""
    workers = Workers(cluster)
    work = asyncio.create_task(asyncio.wait_for(experiment(cluster, workers), SECONDS + 900))
    try:
        while not work.done():
            await asyncio.sleep(0.2)
            assert [node.err.text[-2000:] for node in cluster.dead] == []
            assert [task.exception() for task in workers.tasks if task.done()] == []
        work.result()
    finally:
        work.cancel()
        await workers.stop()


@pytest.mark.skipif(not run_options.IS_FULL, reason="make stress NAME=everything runs it")
@pytest.mark.long
def test_every_story_has_its_outcome_and_the_replicas_agree(processes):
    print("seed", SEED)
    cluster = (ClusterWithStandbys if PROMOTES else ClusterWithSplits if SPLITS else Cluster)(processes, random.Random(SEED))
    asyncio.run(supervise(cluster))
    if PROMOTES:
        cluster.verify_archive()
    if SPLITS:
        cluster.groups.command("cluster", "verify")
