"""The official SDK across continue-as-new and resets, and with large values."""

import asyncio
from datetime import timedelta

import pytest
from temporalio import activity, workflow
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice.v1 import ResetWorkflowExecutionRequest
from temporalio.client import Client, WithStartWorkflowOperation
from temporalio.common import WorkflowIDConflictPolicy
from temporalio.service import RPCError
from temporalio.worker import Worker

from support.nodes import PATIENCE

LARGE = "x" * 1_500_000


@activity.defn
async def wait_outside():
    activity.raise_complete_async()


@workflow.defn(sandboxed=False)
class Counter:
    @workflow.init
    def __init__(self, total):
        self.total, self.is_full = total, False

    @workflow.run
    async def run(self, total):
        await workflow.wait_condition(lambda: self.is_full)
        workflow.continue_as_new(self.total)

    @workflow.update
    def add(self, amount):
        self.total += amount
        return self.total

    @workflow.update
    def renew(self):
        self.is_full = True

    @workflow.update
    def delegate(self, name):
        workflow.start_activity(wait_outside, activity_id=name, start_to_close_timeout=timedelta(hours=1))

    @workflow.query
    def read(self):
        return self.total


@pytest.fixture
def with_worker(processes):
    (node,) = processes.cluster(1)

    async def run(body):
        client = await Client.connect(node.address)
        async with Worker(client, task_queue="q", workflows=[Counter], activities=[wait_outside]):
            await body(client, await client.start_workflow(Counter.run, 1, id="w", task_queue="q"))

    return lambda body: asyncio.run(asyncio.wait_for(run(body), PATIENCE))


def test_queries_and_new_handles_reach_the_run_after_continue_as_new(with_worker):
    async def body(client, handle):
        await handle.execute_update(Counter.renew)
        assert await handle.query(Counter.read) == 1
        existing = WorkflowIDConflictPolicy.USE_EXISTING
        attached = await client.start_workflow(Counter.run, 0, id="w", task_queue="q", id_conflict_policy=existing)
        assert await attached.execute_update(Counter.add, 2) == 3

    with_worker(body)


def test_a_reset_applies_an_update_again_once(with_worker):
    async def body(client, handle):
        await handle.execute_update(Counter.add, 10)
        await client.workflow_service.reset_workflow_execution(
            ResetWorkflowExecutionRequest(workflow_execution=WorkflowExecution(workflow_id="w"), workflow_task_finish_event_id=4)
        )
        assert await handle.query(Counter.read) == 11

    with_worker(body)


def test_a_query_that_no_worker_can_answer_in_time_says_why(with_worker):
    async def body(client, _):
        handle = await client.start_workflow(Counter.run, 0, id="late", task_queue="q", start_delay=timedelta(days=1))
        with pytest.raises(RPCError, match="not scheduled yet"):
            await handle.query(Counter.read)
        await handle.terminate()
        with pytest.raises(RPCError, match="closed before"):
            await handle.query(Counter.read)

    with_worker(body)


def test_large_memos_and_heartbeats_break_neither_lists_nor_descriptions(with_worker):
    async def body(client, handle):
        for name in "abc":
            await client.start_workflow(Counter.run, 0, id=name, task_queue="nobody", memo={"m": LARGE})
            await handle.execute_update(Counter.delegate, name)
            while not (await handle.describe()).raw_description.pending_activities[-1].HasField("last_started_time"):
                await asyncio.sleep(0.01)
            await client.get_async_activity_handle(workflow_id="w", run_id=None, activity_id=name).heartbeat(LARGE)
        assert [found.id async for found in client.list_workflows()] == ["c", "b", "a", "w"]
        described = (await handle.describe()).raw_description.pending_activities
        assert [found.HasField("heartbeat_details") for found in described] == [True, False, False]

    with_worker(body)


def test_an_update_with_start_does_not_start_again_after_its_run_is_terminated(with_worker):
    async def body(client, _):
        policy = WorkflowIDConflictPolicy.TERMINATE_EXISTING
        start = WithStartWorkflowOperation(Counter.run, 0, id="x", task_queue="nobody", id_conflict_policy=policy)
        update = asyncio.create_task(client.execute_update_with_start_workflow(Counter.add, 1, start_workflow_operation=start))
        while (await client.count_workflows("WorkflowId = 'x'")).count == 0:
            await asyncio.sleep(0.01)
        await client.get_workflow_handle("x").terminate()
        with pytest.raises(RPCError, match="aborted by closing workflow"):
            await update

    with_worker(body)
