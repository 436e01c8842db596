"""A client and a worker of Temporal's API, played by hand with raw calls. The player keeps every answer and error."""

import dataclasses
import itertools
import json
import time

import grpc
from google.protobuf import any_pb2
from temporalio.api.common.v1 import GrpcStatus
from temporalio.api.operatorservice import v1 as operator_service
from temporalio.api.workflowservice import v1 as workflow_service

from support.nodes import PATIENCE

SERVICES = {
    "/temporal.api.workflowservice.v1.WorkflowService/": workflow_service,
    "/temporal.api.operatorservice.v1.OperatorService/": operator_service,
}
LONG = {"seconds": 3600}
SHORT = {"nanos": 100_000_000}


def payload(value):
    return {"metadata": {"encoding": b"json/plain"}, "data": json.dumps(value).encode()}


def payloads(value):
    return {"payloads": [payload(value)]}


def packed(message):
    result = any_pb2.Any()
    result.Pack(message)
    return result


def command(kind, **attributes):
    return {"command_type": f"COMMAND_TYPE_{kind.upper()}", f"{kind}_command_attributes": attributes}


@dataclasses.dataclass
class Refusal:
    """The status of a call that failed."""

    code: grpc.StatusCode
    message: str
    details: list

    @classmethod
    def of(cls, error):
        status = GrpcStatus.FromString(dict(error.trailing_metadata() or ()).get("grpc-status-details-bin", b""))
        return cls(error.code(), error.details(), list(status.details))


@dataclasses.dataclass
class Step:
    method: str
    # A response, or a Refusal.
    outcome: object
    # The beginning of the error's message, if SDKs decide by it.
    words: str = ""


class Call:
    """A call on its way."""

    def __init__(self, player, method, future):
        self.player, self.method, self.future = player, method, future

    def peek(self):
        """The response or the refusal, which is not compared."""
        try:
            return self.future.result()
        except grpc.RpcError as error:
            return Refusal.of(error)

    def outcome(self, words=""):
        self.player.steps.append(Step(self.method, self.peek(), words))
        return self.player.steps[-1].outcome

    def response(self):
        outcome = self.outcome()
        assert not isinstance(outcome, Refusal), f"{self.method}: {outcome}"
        return outcome


class Player:
    """Plays one scene. Its workflow id and its task queue have the name of the scene."""

    def __init__(self, channel, name, namespace="default", first_request=0):
        self.channel, self.name, self.namespace, self.steps = channel, name, namespace, []
        self.queue = {"name": name}
        self.execution = {"workflow_id": name}
        self.numbers = itertools.count(first_request)

    def begin(self, method, *, within=PATIENCE, client="temporal-go", **fields):
        path, messages = next((path, found) for path, found in SERVICES.items() if hasattr(found, f"{method}Request"))
        request, response = getattr(messages, f"{method}Request"), getattr(messages, f"{method}Response")
        usual = {"namespace": self.namespace, "identity": "player", "request_id": f"{self.name}-{next(self.numbers)}"}
        fields = {name: value for name, value in usual.items() if name in request.DESCRIPTOR.fields_by_name} | fields
        stub = self.channel.unary_unary(path + method, request.SerializeToString, response.FromString)
        metadata = [("client-name", client), ("client-version", "1.38.0"), ("supported-features", "follows-next-run-id")]
        return Call(self, method, stub.future(request(**fields), timeout=within, metadata=metadata))

    def call(self, method, **fields):
        return self.begin(method, **fields).response()

    def attempt(self, method, words="", **fields):
        """A call that may fail."""
        return self.begin(method, **fields).outcome(words)

    def until(self, condition, method, **fields):
        """Repeats a call until its response meets the condition. Only that response is compared."""
        deadline = time.monotonic() + PATIENCE
        while True:
            call = self.begin(method, **fields)
            if not isinstance(call.peek(), Refusal) and condition(call.peek()):
                return call.response()
            assert time.monotonic() < deadline, f"{method} does not answer as expected: {call.peek()}"
            time.sleep(0.2)

    # The calls of most scenes

    def start_request(self, **fields):
        usual = {"workflow_id": self.name, "workflow_type": {"name": "Order"}, "task_queue": self.queue}
        return usual | {"workflow_task_timeout": {"seconds": 120}} | fields

    def start(self, **fields):
        return self.call("StartWorkflowExecution", **self.start_request(**fields))

    def signal(self, **fields):
        return self.call("SignalWorkflowExecution", **{"workflow_execution": self.execution, "signal_name": "go"} | fields)

    def terminate(self, **fields):
        return self.call("TerminateWorkflowExecution", **{"workflow_execution": self.execution} | fields)

    def task(self, queue=None):
        return self.until(lambda task: task.task_token, "PollWorkflowTaskQueue", task_queue=queue or self.queue)

    def activity_task(self):
        return self.until(lambda task: task.task_token, "PollActivityTaskQueue", task_queue=self.queue)

    def complete(self, task, *commands, **fields):
        # As the Go SDK does it.
        fields |= {"binary_checksum": "build", "worker_version_stamp": {"build_id": "build"}}
        fields["capabilities"] = {"discard_speculative_workflow_task_with_events": True}
        return self.call("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=commands, **fields)

    def run(self, *commands, **fields):
        """Starts the workflow, and completes its first task with the commands."""
        started = self.start(**fields)
        self.complete(self.task(), *commands)
        return started

    def schedule(self, activity_id="a", **fields):
        usual = {"activity_type": {"name": "Pack"}, "task_queue": self.queue, "start_to_close_timeout": LONG}
        return command("schedule_activity_task", activity_id=activity_id, **usual | fields)

    def describe(self, **execution):
        found = self.call("DescribeWorkflowExecution", execution=self.execution | execution)
        # Temporal's server keeps the task that was pending at the end of a run. We do not: no worker can get it.
        if found.workflow_execution_info.HasField("close_time"):
            found.ClearField("pending_workflow_task")
        # Temporal's server gives them in any order.
        found.pending_nexus_operations.sort(key=lambda operation: operation.scheduled_event_id)
        return found

    def history(self, having=None, **execution):
        """The history, once it has an event of that kind."""

        def is_ready(page):
            return not having or any(event.HasField(f"{having}_event_attributes") for event in page.history.events)

        return self.until(is_ready, "GetWorkflowExecutionHistory", execution=self.execution | execution)
