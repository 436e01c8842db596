"""Polls as official clients make them: 50 at once on one connection, some of them empty until their deadlines. The connection is
never cut.

`make stress NAME=polls-temporal` makes 10,000 of each client.
"""

import threading

import grpc
import pytest
from temporalio.api.workflowservice.v1 import request_response_pb2 as messages

from support import run_options
from support.nodes import PATIENCE

POLLS = run_options.size(1000, full=10_000)
EMPTY = POLLS // 20
SERVICE = "/temporal.api.workflowservice.v1.WorkflowService/"


class Caller:
    """Calls on one connection, so many at once."""

    def __init__(self, address):
        self.channel = grpc.insecure_channel(address, options=[("grpc.use_local_subchannel_pool", 1)])
        grpc.channel_ready_future(self.channel).result(PATIENCE)
        self.states = []
        self.channel.subscribe(self.states.append)

    def all(self, calls, at_once=50):
        """Makes the calls, each of them (name, request, type of the answer, timeout), and returns (code, answer) of each."""
        slots, outcomes = threading.Semaphore(at_once), []

        def done(call):
            outcomes.append((call.code(), call.result() if call.code() == grpc.StatusCode.OK else None))
            slots.release()

        for name, request, answer, timeout in calls:
            slots.acquire()
            method = self.channel.unary_unary(SERVICE + name, type(request).SerializeToString, answer.FromString)
            method.future(request, timeout=timeout).add_done_callback(done)
        for _ in range(at_once):
            slots.acquire()
        return outcomes


def start(caller, count, prefix):
    """Starts runs that nobody works on; their workflow tasks stay with who has polled them."""

    def request(number):
        wanted = messages.StartWorkflowExecutionRequest(
            namespace="default", workflow_id=f"{prefix}-{number}", request_id=f"{prefix}-{number}"
        )
        wanted.workflow_type.name = "Order"
        wanted.task_queue.name = "full"
        wanted.workflow_task_timeout.seconds = 120
        return wanted

    answer = messages.StartWorkflowExecutionResponse
    outcomes = caller.all(("StartWorkflowExecution", request(number), answer, PATIENCE) for number in range(count))
    assert {code for code, _ in outcomes} == {grpc.StatusCode.OK}


def poll(queue, timeout):
    request = messages.PollWorkflowTaskQueueRequest(namespace="default", identity="python")
    request.task_queue.name = queue
    return "PollWorkflowTaskQueue", request, messages.PollWorkflowTaskQueueResponse, timeout


@pytest.fixture
def node(processes):
    return processes.node("--bootstrap").wait_until_running()


def test_go(node, go_client):
    start(Caller(node.address), POLLS - EMPTY, "go")
    go_client("polls", node.address, POLLS - EMPTY, EMPTY)


def test_python(node):
    caller = Caller(node.address)
    start(caller, POLLS - EMPTY, "python")
    every = POLLS // EMPTY
    outcomes = caller.all(poll("full", PATIENCE) if number % every else poll("empty", 2) for number in range(POLLS))
    tokens = {answer.task_token for _, answer in outcomes if answer is not None and answer.task_token}
    assert len(tokens) == POLLS - EMPTY, "each task is given to one poll"
    assert {code for code, _ in outcomes} <= {grpc.StatusCode.OK, grpc.StatusCode.DEADLINE_EXCEEDED}
    assert set(caller.states) <= {grpc.ChannelConnectivity.READY}, "the connection was lost"
