"""A client and a worker of one Temporal workflow, by plain calls, and the commands of that worker."""

import json

import grpc
from google.protobuf.any_pb2 import Any
from temporalio.api.enums.v1 import CommandType
from temporalio.api.update.v1 import Acceptance, Rejection, Response

from compatibility.releases import TEMPORAL


def span(seconds):
    return {"seconds": int(seconds), "nanos": round(seconds % 1 * 1e9)}


CENTURY, SOON = span(3_153_600_000), span(0.05)
AT_ONCE, NEVER_AGAIN = {"initial_interval": span(0.001)}, {"initial_interval": CENTURY, "maximum_interval": CENTURY}


def payload(value, **metadata):
    return {"metadata": {"encoding": b"json/plain", **metadata}, "data": json.dumps(value).encode()}


def payloads(value):
    return {"payloads": [payload(value)]}


def failure(message="on purpose", **info):
    return {"message": message, "application_failure_info": {"type": "Failed", **info}}


def command(name, **attributes):
    return {"command_type": CommandType.Value(f"COMMAND_TYPE_{name.upper()}"), f"{name}_command_attributes": attributes}


def activity(name, **attributes):
    attributes = {"activity_type": {"name": "work"}, "start_to_close_timeout": CENTURY, **attributes}
    return command("schedule_activity_task", activity_id=name, **attributes)


def timer(name, after=CENTURY):
    return command("start_timer", timer_id=name, start_to_fire_timeout=after)


def child(name, **attributes):
    attributes = {"workflow_type": {"name": "Child"}, "task_queue": {"name": name}, **attributes}
    return command("start_child_workflow_execution", workflow_id=name, workflow_task_timeout=span(120), **attributes)


def upsert(**values):
    return command("upsert_workflow_search_attributes", search_attributes={"indexed_fields": values})


def finish(value="done"):
    return command("complete_workflow_execution", result=payloads(value))


def fail(reason=None):
    return command("fail_workflow_execution", failure=reason or failure())


def continue_as_new(**attributes):
    return command("continue_as_new_workflow_execution", input=payloads("next"), **attributes)


def message(update, body):
    packed = Any()
    packed.Pack(body)
    return {"id": f"{update}/{body.DESCRIPTOR.name}", "protocol_instance_id": update, "body": packed}


def accept(update):
    return message(update, Acceptance(accepted_request_message_id=f"{update}/request"))


def respond(update):
    return message(update, Response(meta={"update_id": update}, outcome={"success": payloads(update)}))


def reject(update):
    return message(update, Rejection(failure=failure("rejected")))


class Run:
    """The newest run of a workflow id. Its task queue has the same name. A call returns its answer or its error."""

    def __init__(self, recorder, name, namespace="default"):
        self.recorder, self.name, self.namespace = recorder, name, namespace
        self.execution = {"workflow_id": name}
        self.sticky = {"worker_task_queue": {"name": f"{name}-sticky", "kind": 2}, "schedule_to_start_timeout": SOON}

    def call(self, method, **fields):
        return self.recorder.call(TEMPORAL, method, **{"namespace": self.namespace, **fields})

    def start_request(self, **fields):
        return {
            "workflow_id": self.name, "workflow_type": {"name": "Recorded"}, "task_queue": {"name": self.name},
            "input": payloads(self.name), "identity": "client", "workflow_task_timeout": span(120), **fields,
        }

    def start(self, **fields):
        return self.call("StartWorkflowExecution", **self.start_request(**fields))

    def signal(self, request="", value=1, **fields):
        return self.call(
            "SignalWorkflowExecution", workflow_execution=self.execution, signal_name="tick", input=payloads(value),
            request_id=request, **fields)

    def signal_with_start(self, request, **fields):
        return self.call(
            "SignalWithStartWorkflowExecution", **self.start_request(signal_name="tick", request_id=request, **fields))

    def update_request(self, update):
        """Answered as soon as the update is admitted."""
        self.recorder.view(
            f"update {update} of {self.name}", TEMPORAL, "PollWorkflowExecutionUpdate",
            update_ref={"workflow_execution": self.execution, "update_id": update})
        return {
            "workflow_execution": self.execution, "wait_policy": {"lifecycle_stage": 1},
            "request": {"meta": {"update_id": update}, "input": {"name": "change", "args": payloads(1)}},
        }

    def update(self, update):
        return self.call("UpdateWorkflowExecution", **self.update_request(update))

    def cancel(self):
        return self.call("RequestCancelWorkflowExecution", workflow_execution=self.execution, reason="not needed")

    def terminate(self):
        return self.call("TerminateWorkflowExecution", workflow_execution=self.execution, reason="enough")

    def delete(self):
        return self.call("DeleteWorkflowExecution", workflow_execution=self.execution)

    def reset(self, event, **fields):
        fields = {"workflow_execution": self.execution, "request_id": "reset", **fields}
        return self.call("ResetWorkflowExecution", workflow_task_finish_event_id=event, **fields)

    def poll(self, queue=None):
        task = self.call("PollWorkflowTaskQueue", task_queue=queue or {"name": self.name}, identity="worker")
        assert task.task_token, f"{self.name} has no workflow task"
        return task

    def complete(self, task, *commands, **fields):
        return self.call(
            "RespondWorkflowTaskCompleted", task_token=task.task_token, commands=commands, identity="worker", **fields)

    def step(self, *commands, **fields):
        return self.complete(self.poll(), *commands, **fields)

    def begin(self, *commands, **fields):
        """Starts the workflow, and completes its first task."""
        for answer in (self.start(**fields), self.step(*commands)):
            assert not isinstance(answer, grpc.RpcError), answer
        return self

    def fail_task(self, task, cause="WORKFLOW_WORKER_UNHANDLED_FAILURE"):
        cause = f"WORKFLOW_TASK_FAILED_CAUSE_{cause}"
        return self.call("RespondWorkflowTaskFailed", task_token=task.task_token, cause=cause, failure=failure())

    def poll_activity(self):
        task = self.call("PollActivityTaskQueue", task_queue={"name": self.name}, identity="worker")
        assert task.task_token, f"{self.name} has no activity task"
        return task

    def complete_activity(self, task, value=1):
        return self.call("RespondActivityTaskCompleted", task_token=task.task_token, result=payloads(value))

    def fail_activity(self, task, reason=None, **fields):
        return self.call("RespondActivityTaskFailed", task_token=task.task_token, failure=reason or failure(), **fields)

    def heartbeat(self, task, value="half"):
        return self.call("RecordActivityTaskHeartbeat", task_token=task.task_token, details=payloads(value))

    def control(self, method, activity_id, **fields):
        return self.call(method, workflow_id=self.name, activity_id=activity_id, **fields)

    def describe(self):
        return self.recorder.ask(TEMPORAL, "DescribeWorkflowExecution", namespace=self.namespace, execution=self.execution)
