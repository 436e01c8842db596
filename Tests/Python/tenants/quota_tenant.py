"""A namespace of one test, with its quotas and limits."""

import json

import grpc
import raftoral_pb2 as pb

from support.nodes import PATIENCE
from support.temporal_player import Player, Refusal, command, payloads
from temporal_api.temporal_scenes import answer_update, update_messages, update_request

KIB, MIB = 1 << 10, 1 << 20
END = command("complete_workflow_execution")


def blob(size):
    """Payloads that have a little less than this size."""
    return payloads("x" * (size - 50))


def marker(size=60):
    return command("record_marker", marker_name="m", details={"data": blob(size)})


def is_refused(outcome, code=grpc.StatusCode.RESOURCE_EXHAUSTED, words="its quota"):
    """Any other refusal fails the test."""
    assert not isinstance(outcome, Refusal) or (outcome.code == code and words in outcome.message), outcome
    return isinstance(outcome, Refusal)


def is_invalid(outcome, words):
    return is_refused(outcome, grpc.StatusCode.INVALID_ARGUMENT, words)


class Tenant(Player):
    """A player whose namespace has its name, too."""

    def __init__(self, processes, node, name):
        super().__init__(node.channel, name)
        self.processes, self.node = processes, node

    def begin(self, method, **fields):
        self.steps.clear()
        return super().begin(method, namespace=self.name, **fields)

    def command(self, verb, *flags, code=0):
        found, out, err = self.processes.run("namespace", verb, self.name, *flags, "--address", self.node.address)
        assert found == code, out + err
        return err if code else out

    def described(self):
        return json.loads(self.command("describe", "--output", "json"))

    def usage(self, **fields):
        return self.node.workflows.GetNamespaceUsage(pb.GetNamespaceUsageRequest(namespace=self.name, **fields), timeout=PATIENCE)

    def try_start(self, workflow_id, **fields):
        """The workflow is on a queue that nobody polls."""
        request = self.start_request(workflow_id=workflow_id, task_queue={"name": "idle"}, **fields)
        return self.attempt("StartWorkflowExecution", **request)

    def try_signal(self, **fields):
        return self.attempt("SignalWorkflowExecution", workflow_execution=self.execution, signal_name="go", **fields)

    def try_reset(self, event=4):
        return self.attempt("ResetWorkflowExecution", workflow_execution=self.execution, workflow_task_finish_event_id=event)

    def try_update(self, update_id):
        return self.attempt("UpdateWorkflowExecution", **update_request(self, update_id))

    def update(self, update_id, *stages):
        call = self.begin("UpdateWorkflowExecution", **update_request(self, update_id))
        task = self.task()
        answer_update(self, task, update_messages(task, *stages))
        call.response()

    def info(self, **execution):
        return self.describe(**execution).workflow_execution_info
