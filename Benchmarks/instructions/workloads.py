"""The work whose instructions are counted. Each function sends one wave of runs, checks their ends, and returns its operations."""

import os
import uuid
from collections.abc import Iterable
from typing import Any, TypeVar

from google.protobuf.message import Message
from harness.measure import field
from raftoral._wire import formats, names
from raftoral._wire import schema as pb
from raftoral._wire.pool import Method

from instructions.lockstep import Lockstep

AT_ONCE = 50
SWIFT_STEP_COUNT = 20
NAMESPACE, QUEUE = "default", "bench"
IDENTITY = "4711@worker"
STICKY_QUEUE = f"{IDENTITY}-6f1c0d5e8a7b4c3d9e2f1a0b5c4d3e2f"

Request = TypeVar("Request", bound=Message)
Response = TypeVar("Response", bound=Message)


def call(link: Lockstep, method: Method[Request, Response], requests: Iterable[Request]) -> list[Response]:
    return receive(link, method, begin(link, method, requests))


def begin(link: Lockstep, method: Method[Request, Any], requests: Iterable[Request]) -> list[int]:
    return [link.begin(method.path, request.SerializeToString()) for request in requests]


def receive(link: Lockstep, method: Method[Any, Response], streams: list[int]) -> list[Response]:
    return [method.response.FromString(data) for data in link.wait(streams)]


def payload(data: bytes, encoding: str = "json/plain", **metadata: bytes) -> pb.Payload:
    return pb.Payload(metadata={"encoding": encoding.encode(), **metadata}, data=data)


def value(number: int) -> pb.Payloads:
    return pb.Payloads(payloads=[payload(str(number).encode())])


def completion(result: pb.Payloads) -> pb.Command:
    return pb.Command(
        command_type=pb.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION, complete_workflow_execution_command_attributes={"result": result}
    )


def new_ids(prefix: str) -> list[str]:
    return [f"{prefix}-{uuid.uuid4()}" for _ in range(AT_ONCE)]


def swift(link: Lockstep) -> int:
    """Runs of the built-in workflow `fibonacci`. The SDK has no messages for these calls of proto/raftoral.proto."""
    ids = [field(1, id.encode()) for id in new_ids("swift")]
    start = field(2, b"fibonacci") + field(4, field(1, b"json/plain") + field(2, b'{"n":%d}' % SWIFT_STEP_COUNT))
    link.call("/raftoral.WorkflowService/StartWorkflow", [id + start for id in ids])
    results = link.call("/raftoral.WorkflowService/GetWorkflowResult", ids)
    assert all(b'"result":6765' in result for result in results), "a run has a wrong result"
    return SWIFT_STEP_COUNT * AT_ONCE


def step_command(number: int) -> pb.Command:
    digest = payload(os.urandom(6), "binary/plain").SerializeToString()
    retry = {
        "initial_interval": {"seconds": 1}, "maximum_interval": {"seconds": 100}, "maximum_attempts": names.DEFAULT_ATTEMPTS,
        "non_retryable_error_types": [names.PAUSE_ENTRY, names.OWN_TIMEOUT_ENTRY],
    }  # fmt: skip
    attributes = {
        "activity_id": f"increment#{number}", "activity_type": {"name": "increment"}, "task_queue": {"name": QUEUE},
        "input": {"payloads": [payload(os.urandom(8), names.TICKET_ENCODING, arguments=digest)]}, "retry_policy": retry,
        "start_to_close_timeout": {"seconds": 600}, "heartbeat_timeout": {"seconds": 10}, "request_eager_execution": True,
    }  # fmt: skip
    return pb.Command(command_type=pb.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK, schedule_activity_task_command_attributes=attributes)


def function(link: Lockstep, step_count: int) -> int:
    """The calls of the Python SDK for a function: an eager start, its first task, and `FinishStep` for each step.
    Tests/Python/tooling/test_instructions.py compares them with those that the SDK makes."""
    header = {"fields": {name: payload(b"", "binary/null") for name in formats.FORMAT_HEADERS}}
    starts = call(link, pb.StartWorkflowExecution, (
        pb.StartWorkflowExecutionRequest(
            namespace=NAMESPACE, workflow_id=id, workflow_type={"name": "sequence"}, task_queue={"name": QUEUE}, input=value(step_count),
            workflow_task_timeout={"seconds": 10}, identity=IDENTITY, request_id=uuid.uuid4().hex, header=header,
            workflow_id_reuse_policy=pb.WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE, request_eager_execution=True,
            workflow_id_conflict_policy=pb.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
        )
        for id in new_ids("sequence")
    ))  # fmt: skip
    sticky = {
        "worker_task_queue": {"name": STICKY_QUEUE, "kind": pb.TASK_QUEUE_KIND_STICKY, "normal_name": QUEUE},
        "schedule_to_start_timeout": {"seconds": 1},
    }
    metadata = {"lang_used_flags": formats.Format(formats.NEWEST_FORMAT, is_strict=True).flags, "sdk_name": "raftoral-python"}
    decided = call(link, pb.RespondWorkflowTaskCompleted, (
        pb.RespondWorkflowTaskCompletedRequest(
            task_token=start.eager_workflow_task.task_token, commands=[step_command(1)], identity=IDENTITY, namespace=NAMESPACE,
            sticky_attributes=sticky, return_new_workflow_task=True, sdk_metadata=metadata,
        )
        for start in starts
    ))  # fmt: skip
    tokens = [response.activity_tasks[0].task_token for response in decided]
    for number in range(1, step_count + 1):
        command = step_command(number + 1) if number < step_count else completion(value(step_count))
        finished = call(link, pb.FinishStep, (
            pb.FinishStepRequest(
                task_token=token, result=value(number).SerializeToString(), identity=IDENTITY, namespace=NAMESPACE,
                sticky_queue=STICKY_QUEUE, keeps_result=True, last_event_id=6 * number - 1,
                decisions=pb.RespondWorkflowTaskCompletedRequest(commands=[command]).SerializeToString(),
            )
            for token in tokens
        ))  # fmt: skip
        assert all(response.is_decided for response in finished), "the node has not taken the decisions"
        tokens = [task.task_token for response in finished for task in response.activity_tasks]
    return AT_ONCE


def temporal(link: Lockstep) -> int:
    """The calls of harness/load.c: a workflow with one activity, whose tasks are polled, without a sticky queue."""
    sender: dict[str, Any] = {"namespace": NAMESPACE, "identity": "load"}
    on_queue: dict[str, Any] = sender | {"task_queue": {"name": "load"}}
    result = pb.Payloads(payloads=[payload(b'"load-4711-5f3a9c21-12345"')])

    def poll(method: Method[Any, Any]) -> list[int]:
        return begin(link, method, [method.request(**on_queue)] * AT_ONCE)

    def decide(polls: list[int], command: pb.Command) -> None:
        tasks = receive(link, pb.PollWorkflowTaskQueue, polls)
        requests = (pb.RespondWorkflowTaskCompletedRequest(task_token=task.task_token, commands=[command], **sender) for task in tasks)
        call(link, pb.RespondWorkflowTaskCompleted, requests)

    ids = [id[:24] for id in new_ids("load")]
    workflow_polls = poll(pb.PollWorkflowTaskQueue)
    start = on_queue | {"workflow_type": {"name": "Load"}, "input": {"payloads": [payload(b'"xxxxxxxx"')]}}
    call(link, pb.StartWorkflowExecution, (pb.StartWorkflowExecutionRequest(workflow_id=id, request_id=id, **start) for id in ids))
    ends = begin(link, pb.GetWorkflowExecutionHistory, (
        pb.GetWorkflowExecutionHistoryRequest(
            namespace=NAMESPACE, execution={"workflow_id": id}, wait_new_event=True, skip_archival=True,
            history_event_filter_type=pb.HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT,
        )
        for id in ids
    ))  # fmt: skip
    activity_polls = poll(pb.PollActivityTaskQueue)
    echo = {
        "activity_id": "1", "activity_type": {"name": "Echo"}, "task_queue": {"name": "load"}, "input": result,
        "start_to_close_timeout": {"seconds": 60},
    }  # fmt: skip
    decide(workflow_polls, pb.Command(command_type=pb.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK, schedule_activity_task_command_attributes=echo))
    activities = receive(link, pb.PollActivityTaskQueue, activity_polls)
    workflow_polls = poll(pb.PollWorkflowTaskQueue)
    reports = (pb.RespondActivityTaskCompletedRequest(task_token=task.task_token, result=result, **sender) for task in activities)
    call(link, pb.RespondActivityTaskCompleted, reports)
    decide(workflow_polls, completion(result))
    types = {end.history.events[0].event_type for end in receive(link, pb.GetWorkflowExecutionHistory, ends)}
    assert types == {pb.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED}, "a workflow has not completed"
    return AT_ONCE


def flush_store(link: Lockstep) -> None:
    """A count waits until the node's state store has all changes."""
    call(link, pb.CountWorkflowExecutions, [pb.CountWorkflowExecutionsRequest(namespace=NAMESPACE, query="WorkflowType = 'none'")])
