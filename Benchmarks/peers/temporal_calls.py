"""The workflow `fibonacci` by Temporal's calls, without its SDK. Each step is a marker that is durable before the next begins.
There is no replay and no retry, so this is an upper bound for a lighter SDK. python_load.py has the arguments."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Any

import grpc
import temporalio.api.workflowservice.v1 as api
from python_load import measure, parse_arguments
from temporalio.api.command.v1 import Command
from temporalio.api.common.v1 import Payload, Payloads, WorkflowExecution, WorkflowType
from temporalio.api.enums.v1 import CommandType, HistoryEventFilterType, TaskQueueKind
from temporalio.api.taskqueue.v1 import StickyExecutionAttributes, TaskQueue

QUEUE = TaskQueue(name="steps")
STICKY = StickyExecutionAttributes(
    worker_task_queue=TaskQueue(name="sticky", kind=TaskQueueKind.TASK_QUEUE_KIND_STICKY, normal_name=QUEUE.name)
)


def payloads(number: int) -> Payloads:
    return Payloads(payloads=[Payload(metadata={"encoding": b"json/plain"}, data=b"%d" % number)])


async def complete(service: Any, token: bytes, command: Command, *, continues: bool) -> bytes:
    """Returns the token of the next task."""
    request = api.RespondWorkflowTaskCompletedRequest(
        namespace="default", task_token=token, commands=[command], sticky_attributes=STICKY,
        force_create_new_workflow_task=continues, return_new_workflow_task=continues,
    )  # fmt: skip
    return bytes((await service.RespondWorkflowTaskCompleted(request)).workflow_task.task_token)


async def result(service: Any, name: str) -> int:
    request = api.GetWorkflowExecutionHistoryRequest(
        namespace="default", execution=WorkflowExecution(workflow_id=name), wait_new_event=True,
        history_event_filter_type=HistoryEventFilterType.HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT,
    )  # fmt: skip
    [event] = (await service.GetWorkflowExecutionHistory(request)).history.events
    return int(event.workflow_execution_completed_event_attributes.result.payloads[0].data)


async def fibonacci(service: Any, count: int, name: str) -> int:
    start = api.StartWorkflowExecutionRequest(
        namespace="default", workflow_id=name, request_id=name, workflow_type=WorkflowType(name="Fibonacci"), task_queue=QUEUE,
        input=payloads(count), request_eager_execution=True,
    )  # fmt: skip
    token = (await service.StartWorkflowExecution(start)).eager_workflow_task.task_token
    previous, current = 1, 0
    for _ in range(count):
        previous, current = current, previous + current
        marker = Command(command_type=CommandType.COMMAND_TYPE_RECORD_MARKER)
        marker.record_marker_command_attributes.marker_name = "step"
        marker.record_marker_command_attributes.details["result"].CopyFrom(payloads(current))
        token = await complete(service, token, marker, continues=True)
    end = Command(command_type=CommandType.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION)
    end.complete_workflow_execution_command_attributes.result.CopyFrom(payloads(current))
    await complete(service, token, end, continues=False)
    return await result(service, name)


async def main() -> None:
    arguments = parse_arguments()
    async with grpc.aio.insecure_channel(arguments.address) as channel:
        await measure(arguments, partial(fibonacci, api.WorkflowServiceStub(channel), arguments.steps))


if __name__ == "__main__":
    asyncio.run(main())
