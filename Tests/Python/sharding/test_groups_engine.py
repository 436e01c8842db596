"""Work that is under way at the moment of a split: calls that wait, activities, schedules and batch jobs."""

import asyncio
import json
import os
from datetime import timedelta

import pytest
from temporalio import activity, workflow
from temporalio.api.batch.v1 import BatchOperationSignal
from temporalio.api.workflowservice.v1 import DescribeBatchOperationRequest, StartBatchOperationRequest
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleOverlapPolicy,
    SchedulePolicy,
    ScheduleSpec,
)
from temporalio.common import RetryPolicy
from temporalio.worker import Worker

from sharding.groups import Groups, listed
from support.nodes import PATIENCE, wait_for

pytestmark = pytest.mark.long


@workflow.defn(sandboxed=False)
class Counter:
    count = 0

    @workflow.run
    async def run(self) -> int:
        await workflow.wait_condition(lambda: self.count and workflow.all_handlers_finished())
        return self.count

    @workflow.update
    async def add(self) -> int:
        once = RetryPolicy(maximum_attempts=1)
        self.count += await workflow.execute_activity("outlast", start_to_close_timeout=timedelta(minutes=5), retry_policy=once)
        return self.count


async def until(condition):
    while not await condition():
        await asyncio.sleep(0.1)


def test_an_update_and_its_only_attempt_outlast_a_move(processes):
    groups = Groups(processes)

    @activity.defn
    async def outlast() -> int:
        await asyncio.to_thread(groups.split, 1, "default")
        return 1

    async def main():
        client = await Client.connect(groups.entry.address)
        async with Worker(client, task_queue="q", workflows=[Counter], activities=[outlast]):
            handle = await client.start_workflow(Counter.run, id="w", task_queue="q")
            return await asyncio.gather(handle.result(), handle.execute_update(Counter.add))

    assert asyncio.run(asyncio.wait_for(main(), PATIENCE)) == [1, 1]


def test_a_schedule_and_a_batch_job_act_once_for_each_time_and_run(processes):
    groups = Groups(processes)
    spares = groups.spares(1)

    async def main():
        client = await Client.connect(groups.entry.address)
        runs = [await client.start_workflow("Idle", id=f"w{number}", task_queue="q") for number in range(40)]
        action, spec = ScheduleActionStartWorkflow("Tick", id="tick", task_queue="q"), ScheduleSpec(intervals=[ScheduleIntervalSpec(timedelta(seconds=1))])
        schedule = await client.create_schedule("s", Schedule(action, spec, SchedulePolicy(ScheduleOverlapPolicy.ALLOW_ALL)))
        job = {"namespace": "default", "job_id": "j"}
        what = {"visibility_query": "WorkflowType = 'Idle'", "signal_operation": BatchOperationSignal(signal="s"), "reason": "test"}
        await client.workflow_service.start_batch_operation(StartBatchOperationRequest(**job, **what, max_operations_per_second=5))
        await asyncio.to_thread(groups.split, 1, "default", nodes=spares)
        moved_count = (await schedule.describe()).info.num_actions

        async def have_continued():
            progress = await client.workflow_service.describe_batch_operation(DescribeBatchOperationRequest(**job))
            return progress.complete_operation_count == len(runs) and (await schedule.describe()).info.num_actions > moved_count + 1

        await until(have_continued)
        for run in runs:
            assert sum(event.HasField("workflow_execution_signaled_event_attributes") for event in (await run.fetch_history()).events) == 1
        times = sorted([run.search_attributes["TemporalScheduledStartTime"][0] async for run in client.list_workflows("WorkflowType = 'Tick'")])
        assert times == [times[0] + timedelta(seconds=number) for number in range(len(times))]

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_each_side_returns_the_space_of_what_it_drops(processes):
    groups = Groups(processes)
    groups.command("namespace", "create", "shop")

    async def fill(namespace):
        client = await Client.connect(groups.entry.address, namespace=namespace)
        for number in range(40):
            await client.start_workflow("Idle", os.urandom(1 << 18), id=f"w{number}", task_queue="q")

    for namespace in ["default", "shop"]:
        asyncio.run(fill(namespace))
    groups.split(1, "shop")
    wait_for("both stores have shrunk from 20 MiB", lambda: all(10 << 20 < each.stored_byte_count < 16 << 20 for each in listed(groups.entry).values()))


def test_a_short_run_id_names_the_group_in_which_the_run_began(processes):
    groups = Groups(processes)

    def run(*words):
        return groups.command("workflow", *words, "-o", "json")

    def start(name):
        return json.loads(run("start", "--type", "ping_pong", "--id", name, "--input", '{"message":"ping"}'))["runID"]

    old = start("before")
    group = groups.split(1, "default")
    new = start("after")
    assert old.startswith("1-") and new.startswith(f"{group}-")
    for name, short in [("before", old), ("after", new)]:
        assert f'"{short}"' in run("describe", name, "--run", short)
        assert f'"{name}"' in run("list", "--query", f"RunId = '{short}'")
    assert "after" not in run("list", "--query", f"RunId = '1-{new.split('-')[1]}'")
