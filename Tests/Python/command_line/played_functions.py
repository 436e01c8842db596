"""A durable function whose worker the test plays by hand, through a follower."""


import pytest
from temporalio.api.update.v1 import Acceptance, Response

from support import http_client
from support.nodes import Processes, leader_and_followers
from support.temporal_player import Player, packed, payloads

API = "/api/v1/namespaces/default/workflows"
SEED = "raftoral-seed"


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    started = Processes(program, tmp_path_factory.mktemp("ids"))
    try:
        yield leader_and_followers(started.cluster(2))[1][0]
    finally:
        started.end_all()


class Function(Player):
    """A workflow whose worker calls itself an SDK for durable functions."""

    def __init__(self, processes, node, name):
        super().__init__(node.channel, name)
        self.processes, self.node = processes, node

    def flags(self, *flags):
        return *flags, "--address", self.node.address

    def start_flags(self, value, *flags):
        return self.flags("workflow", "start", "--type", "pay", "--task-queue", self.name, "--id", self.name, "--input", value, *flags)

    def post(self, path="", **body):
        return http_client.send(self.node, "POST", f"{API}/{self.name}{path}", body)

    def start_by_http(self, value, **fields):
        return self.post(workflowType={"name": "pay"}, taskQueue=self.queue, input=[value], **fields)

    def work(self, *commands):
        """Completes a task, and answers its updates with the id of the run."""
        task = self.until(lambda task: task.task_token, "PollWorkflowTaskQueue", task_queue=self.queue, worker_instance_key="w/raftoral-3")
        messages = []
        for asked in task.messages:
            update_id = asked.protocol_instance_id
            outcome = Response(meta={"update_id": update_id}, outcome={"success": payloads(task.workflow_execution.run_id)})
            for number, body in enumerate((Acceptance(accepted_request_message_id=asked.id), outcome)):
                messages.append({"id": f"{update_id}/{number}", "protocol_instance_id": update_id, "body": packed(body)})
        self.complete(task, *commands, messages=messages, sdk_metadata={"sdk_name": "raftoral-test", "lang_used_flags": [3]})
        return task.workflow_execution.run_id

    def seed(self):
        return self.history().history.events[0].workflow_execution_started_event_attributes.header.fields[SEED].data

    def signal_count(self):
        return sum(event.HasField("workflow_execution_signaled_event_attributes") for event in self.history().history.events)


@pytest.fixture
def function(processes, node, request):
    return Function(processes, node, request.node.name)
