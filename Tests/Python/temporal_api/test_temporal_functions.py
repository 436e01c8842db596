"""Swift functions inside nodes, as clients of Temporal's API see them."""

import asyncio
import json
from datetime import timedelta

import pytest
import raftoral_pb2 as pb
from temporalio import workflow
from temporalio.api.enums.v1 import EventType, WorkflowTaskFailedCause
from temporalio.client import (
    Client,
    WorkflowExecutionStatus,
    WorkflowFailureError,
    WorkflowQueryFailedError,
    WorkflowUpdateFailedError,
    WorkflowUpdateStage,
)
from temporalio.exceptions import ApplicationError, TerminatedError
from temporalio.service import RPCError
from temporalio.worker import Worker

from support.nodes import fibonacci, wait_for

QUEUE = "raftoral/functions"


@pytest.fixture
def node(processes):
    return processes.node("--bootstrap").wait_until_running()


def use(node, body):
    async def connected():
        await body(await Client.connect(node.address))

    asyncio.run(connected())


def described(node, workflow):
    return node.workflows.DescribeWorkflow(pb.DescribeWorkflowRequest(workflow_id=workflow), timeout=60)


def test_a_function_is_started_awaited_and_read(node):
    async def body(client):
        handle = await client.start_workflow("fibonacci", {"n": 10}, id="f", task_queue=QUEUE)
        assert await handle.result() == {"result": fibonacci(10)}
        history = (await handle.fetch_history()).events
        assert history[0].event_type == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED
        assert history[-1].event_type == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED
        markers = [event.marker_recorded_event_attributes for event in history[1:-1]]
        steps = described(node, "f").checkpoints
        assert [marker.marker_name for marker in markers] == [f"{step.kind}/{step.key}" for step in steps]
        assert [marker.details["result"].payloads[0].data for marker in markers] == [step.value.data for step in steps]
        assert [run.id async for run in client.list_workflows("WorkflowType = 'fibonacci'")] == ["f"]

    use(node, body)
    ended = described(node, "f")
    summary = ended.summary
    assert (summary.status, summary.owner_node_id) == (pb.COMPLETED, 1)
    assert summary.checkpoint_count == len(ended.checkpoints) > 0
    assert json.loads(ended.result.data) == {"result": fibonacci(10)}


def test_a_failure_is_told(node):
    async def body(client):
        with pytest.raises(WorkflowFailureError) as caught:
            await client.execute_workflow("ping_pong", {"message": "pang"}, id="p", task_queue=QUEUE)
        assert isinstance(caught.value.cause, ApplicationError)
        assert caught.value.cause.message == described(node, "p").failure != ""

    use(node, body)


def test_a_function_is_signalled_and_terminated(node):
    async def body(client):
        handle = await client.start_workflow(
            "process_order", {"orderID": "A-1", "items": ["tea"], "amountCents": 100, "waitMilliseconds": 3_600_000},
            id="o", task_queue=QUEUE, start_signal="hello")
        await handle.signal("again", 7)
        assert await handle.query("progress") is None
        with pytest.raises(WorkflowQueryFailedError, match="has published no 'state'"):
            await handle.query("state")
        await handle.terminate(reason="the shop is closed")
        with pytest.raises(WorkflowFailureError) as caught:
            await handle.result()
        assert isinstance(caught.value.cause, TerminatedError)
        assert (await handle.describe()).status == WorkflowExecutionStatus.TERMINATED

    use(node, body)
    ended = described(node, "o")
    assert (ended.summary.status, ended.failure) == (pb.TERMINATED, "the shop is closed")


def test_a_function_answers_updates_and_says_how_far_it_is(services):
    async def body(client):
        handle = await client.start_workflow("Count", 10, id="c", task_queue=QUEUE)
        assert await handle.execute_update("add", 3, id="first") == 3
        assert await handle.execute_update("add", 3, id="first") == 3
        with pytest.raises(RPCError, match="is in use by an update with another name or input"):
            await handle.execute_update("add", 9, id="first")
        with pytest.raises(WorkflowUpdateFailedError) as caught:
            await handle.execute_update("add", -1)
        assert caught.value.cause.message == "-1 is not positive"
        assert await handle.query("progress") == {"sum": 3}
        assert await handle.query("missing") == 7
        last = await handle.start_update("add", 7, wait_for_stage=WorkflowUpdateStage.ACCEPTED)
        assert await handle.result() == 10
        assert await last.result() == 10
        assert await handle.query("progress") == {"sum": 10}
        assert await handle.query("missing") == 0

    use(services.node("--bootstrap").wait_until_running(), body)


def test_functions_that_nobody_has_are_refused(node):
    async def body(client):
        with pytest.raises(RPCError, match="'unknown' is not registered in the namespace .* Swift worker .*fibonacci"):
            await client.start_workflow("unknown", id="u", task_queue=QUEUE)

    use(node, body)


def test_a_delayed_function_begins_in_time(node):
    async def body(client):
        handle = await client.start_workflow(
            "fibonacci", {"n": 3}, id="later", task_queue=QUEUE, start_delay=timedelta(seconds=1))
        assert not described(node, "later").checkpoints
        assert await handle.result() == {"result": fibonacci(3)}

    use(node, body)
    wait_for("it has ended", lambda: described(node, "later").summary.status == pb.COMPLETED)


@workflow.defn(sandboxed=False)
class Parent:
    @workflow.run
    async def run(self, kind: str) -> dict:
        return await workflow.execute_child_workflow(kind, {"n": 10}, id="child", task_queue=QUEUE)


def test_a_function_is_the_child_of_a_workflow_elsewhere(node):
    async def body(client):
        async with Worker(client, task_queue="python", workflows=[Parent]):
            result = await client.execute_workflow(Parent.run, "fibonacci", id="parent", task_queue="python")
            assert result == {"result": fibonacci(10)}

            handle = await client.start_workflow(Parent.run, "unknown", id="other", task_queue="python")

            async def failures():
                events = (await handle.fetch_history()).events
                return [e.workflow_task_failed_event_attributes for e in events if e.HasField("workflow_task_failed_event_attributes")]

            while not (failed := await failures()):
                await asyncio.sleep(0.1)
            assert failed[0].cause == WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_BAD_START_CHILD_EXECUTION_ATTRIBUTES
            assert "no node has a Swift workflow 'unknown' yet" in failed[0].failure.message
            await handle.terminate()

    use(node, body)
    assert described(node, "child").summary.status == pb.COMPLETED
