"""A client and a worker of one class of objects, played by hand with raw calls."""

import json
import uuid

import objects_pb2
import objects_pb2_grpc

from support.nodes import PATIENCE
from support.temporal_player import Player, command, payload

STATE = "raftoral/state"


def call_id(object_class, key, name):
    return f"raftoral/object/{object_class}/{key.replace('%', '%25').replace('/', '%2F')}/{name}"


def state_of(task):
    """The state that has come with the key, or None."""
    signals = [event.workflow_execution_signaled_event_attributes for event in task.history.events]
    values = [signal for signal in signals if signal.signal_name == STATE][-1].input.payloads
    return json.loads(values[0].data) if values else None


def input_of(task):
    return [json.loads(one.data) for one in task.history.events[0].workflow_execution_started_event_attributes.input.payloads]


class ObjectPlayer(Player):
    """The task queue has the name of the class. The methods are `add(number)`, `set(value)` and `fail(message)`."""

    def __init__(self, channel, name="Account", namespace="default"):
        super().__init__(channel, name, namespace, first_request=uuid.uuid4().int)

    def call_request(self, key, method, *arguments, id=None, **fields):
        """The fields of a start, or of the command for a child."""
        workflow_id = call_id(self.name, key, id or uuid.uuid4().hex)
        values = {"payloads": [payload(value) for value in (method, *arguments)]}
        return self.start_request(workflow_id=workflow_id, workflow_type={"name": self.name}, input=values, **fields)

    def send(self, key, method, *arguments, **fields):
        """Starts a call, and returns its workflow id."""
        request = self.call_request(key, method, *arguments, **fields)
        self.call("StartWorkflowExecution", **request)
        return request["workflow_id"]

    def work(self, task=None):
        """Ends the next call that holds a key. Its result is the new state, and None clears the state."""
        task = task or self.task()
        method, value = input_of(task)
        if method == "fail":
            self.complete(task, command("fail_workflow_execution", failure={"message": value, "application_failure_info": {}}))
            return None
        state = (state_of(task) or 0) + value if method == "add" else value
        stored = {"payloads": [] if state is None else [payload(state)]}
        marker = command("record_marker", marker_name=STATE, details={"state": stored})
        self.complete(task, marker, command("complete_workflow_execution", result=stored))
        return state

    def put(self, key, value):
        """A whole call. No other call of the class may have a task in the queue."""
        self.send(key, "set", value)
        self.work()

    def ask(self, method, **fields):
        """A call of ObjectService."""
        request = getattr(objects_pb2, f"{method}Request")(**{"namespace": self.namespace, "object_class": self.name} | fields)
        return getattr(objects_pb2_grpc.ObjectServiceStub(self.channel), method)(request, timeout=PATIENCE)

    def read(self, key):
        answer = self.ask("ReadObject", key=key)
        return json.loads(answer.state.data) if answer.HasField("state") else None

    def listed(self, **fields):
        """The objects of all pages."""
        pages = [self.ask("ListObjects", **fields)]
        while token := pages[-1].next_page_token:
            assert len(pages) < 10_000
            pages.append(self.ask("ListObjects", page_token=token, **fields))
        assert all(len(page.objects) == page.page_size for page in pages[:-1])
        return [one for page in pages for one in page.objects]

    def keys(self, **fields):
        return [one.key for one in self.listed(**fields)]
