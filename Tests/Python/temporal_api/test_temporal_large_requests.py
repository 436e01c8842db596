"""Requests to Temporal's API of up to 4 MiB work at every node. Larger ones are refused in the words that SDKs look for."""

import os
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
import raftoral_pb2 as pb
from temporalio.api.workflowservice.v1 import request_response_pb2 as messages
from temporalio.api.workflowservice.v1.service_pb2_grpc import WorkflowServiceStub

from support import http2_frames as h2
from support.nodes import PATIENCE, failure, leader_and_followers, wait_for

LIMIT = 4 << 20


def service(node):
    """As SDKs do, it takes answers of any size."""
    return WorkflowServiceStub(grpc.insecure_channel(node.address, options=[("grpc.max_receive_message_length", -1)]))


def fill(request, payload, size):
    """Makes the request exactly so large."""
    payload.data = os.urandom(size - request.ByteSize() - 100)
    payload.data += b"x" * (size - request.ByteSize())
    assert request.ByteSize() == size
    return request


def start_request(name, size=None):
    request = messages.StartWorkflowExecutionRequest(
        namespace="default", workflow_id=name, request_id=name, workflow_type={"name": "Large"}, task_queue={"name": name}
    )
    request.workflow_task_timeout.seconds = PATIENCE
    if size is None:
        return request
    request.input.payloads.add(data=b"i" * 1_500_000)
    request.memo.fields["memo"].data = b"m" * 1_500_000
    return fill(request, request.header.fields["header"], size)


def poll(stub, queue):
    request = messages.PollWorkflowTaskQueueRequest(namespace="default", task_queue={"name": queue})
    return stub.PollWorkflowTaskQueue(request, timeout=PATIENCE)


@pytest.fixture(scope="module")
def nodes(cluster):
    """The leader and a follower, once the cluster has learnt that all its nodes take large commands."""
    leader, followers = leader_and_followers(cluster)

    def takes_large(node):
        try:
            return service(node).StartWorkflowExecution(start_request(f"first-{node.port}", 3_500_000), timeout=PATIENCE)
        except grpc.RpcError as error:
            assert error.code() in (grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.UNAVAILABLE), error
            return None

    wait_for("large commands are taken", lambda: takes_large(leader) and takes_large(followers[0]))
    return {"leader": leader, "follower": followers[0]}


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_the_largest_start_reaches_a_worker(nodes, role):
    """Its event leaves room for the rest of a workflow task."""
    stub, request = service(nodes[role]), start_request(f"start-{role}", LIMIT - (129 << 10))
    stub.StartWorkflowExecution(request, timeout=PATIENCE)
    started = poll(stub, request.task_queue.name).history.events[0].workflow_execution_started_event_attributes
    assert (started.input, started.header) == (request.input, request.header)


def schedule_activities(stub, name):
    """Eight of them, by a request of 4 MiB. Returns the input of the last one."""
    stub.StartWorkflowExecution(start_request(name), timeout=PATIENCE)
    request = messages.RespondWorkflowTaskCompletedRequest(namespace="default", task_token=poll(stub, name).task_token)
    for number in range(8):
        command = request.commands.add(command_type="COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK")
        activity = command.schedule_activity_task_command_attributes
        activity.activity_id, activity.activity_type.name, activity.task_queue.name = str(number), "Export", name
        activity.start_to_close_timeout.seconds = PATIENCE
        payload = activity.input.payloads.add(data=b"a" * 520_000 if number < 7 else b"")
    stub.RespondWorkflowTaskCompleted(fill(request, payload, LIMIT), timeout=PATIENCE)
    return payload


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_workflow_task_of_4_mib_schedules_its_activities(nodes, role):
    stub, name = service(nodes[role]), f"task-{role}"
    payload = schedule_activities(stub, name)
    wanted = messages.PollActivityTaskQueueRequest(namespace="default", task_queue={"name": name})
    tasks = [stub.PollActivityTaskQueue(wanted, timeout=PATIENCE) for _ in range(8)]
    assert next(task for task in tasks if task.activity_id == "7").input.payloads[0] == payload


def test_a_follower_forwards_a_request_of_4_mib(nodes):
    """The result of a query is too large, and its caller at the leader learns that."""
    stub = service(nodes["follower"])
    stub.StartWorkflowExecution(start_request("asked"), timeout=PATIENCE)
    completion = messages.RespondWorkflowTaskCompletedRequest(namespace="default", task_token=poll(stub, "asked").task_token)
    stub.RespondWorkflowTaskCompleted(completion, timeout=PATIENCE)
    query = messages.QueryWorkflowRequest(namespace="default", execution={"workflow_id": "asked"}, query={"query_type": "state"})
    answer = service(nodes["leader"]).QueryWorkflow.future(query, timeout=PATIENCE)
    request = messages.RespondQueryTaskCompletedRequest(
        namespace="default", task_token=poll(stub, "asked").task_token, completed_type="QUERY_RESULT_TYPE_ANSWERED"
    )
    stub.RespondQueryTaskCompleted(fill(request, request.query_result.payloads.add(), LIMIT), timeout=PATIENCE)
    assert answer.code() == grpc.StatusCode.INVALID_ARGUMENT and "exceeds" in answer.details(), answer.details()


@pytest.mark.parametrize(
    "compression, words",
    [
        (grpc.Compression.NoCompression, "grpc: received message larger than max"),
        (grpc.Compression.Gzip, "grpc: received message after decompression larger than max"),
    ],
)
def test_one_byte_more_is_refused_in_the_words_of_go(nodes, compression, words):
    request = start_request("too-large", LIMIT + 1)
    refused = failure(
        lambda: service(nodes["follower"]).StartWorkflowExecution(request, timeout=PATIENCE, compression=compression)
    )
    assert refused.code() == grpc.StatusCode.RESOURCE_EXHAUSTED and refused.details().startswith(words), refused.details()


def test_own_signals_keep_their_limit(nodes):
    request = pb.SignalWorkflowRequest(workflow_id="any", name="news", value=pb.Payload(data=b"x" * 3_500_000))
    refused = failure(lambda: nodes["leader"].workflows.SignalWorkflow(request, timeout=PATIENCE))
    assert refused.code() == grpc.StatusCode.INVALID_ARGUMENT and "at most 3145728" in refused.details(), refused.details()


def test_a_node_that_joins_catches_up_with_large_commands(nodes, processes):
    schedule_activities(service(nodes["leader"]), "before")
    joined = service(processes.node("--peers", nodes["leader"].address).wait_until_running())
    request = messages.DescribeWorkflowExecutionRequest(namespace="default", execution={"workflow_id": "before"})

    def description():
        try:
            return joined.DescribeWorkflowExecution(request, timeout=PATIENCE)
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.UNAVAILABLE, error
            return None

    assert len(wait_for("it has caught up", description).pending_activities) == 8


def test_many_large_calls_at_once_all_succeed(nodes):
    stub = service(nodes["follower"])
    requests = [start_request(f"many-{number}") for number in range(24)]
    for number, request in enumerate(requests):
        request.task_queue.name = "many"
        request.input.payloads.add(data=bytes([number]) * 1_000_000)
    kinds = [grpc.Compression.NoCompression, grpc.Compression.Gzip] * 12

    def start(request, kind):
        """Like an SDK, it repeats a start that has waited too long for a busy node."""
        call = stub.StartWorkflowExecution.future(request, timeout=PATIENCE, compression=kind)
        return start(request, kind) if "overloads the node" in (call.details() or "") else call.result().run_id

    with ThreadPoolExecutor(len(requests)) as pool:
        assert all(pool.map(start, requests, kinds))
    asks = [messages.GetWorkflowExecutionHistoryRequest(namespace="default", execution={"workflow_id": r.workflow_id}) for r in requests]
    reads = [stub.GetWorkflowExecutionHistory.future(ask, timeout=PATIENCE) for ask in asks]
    for request, read in zip(requests, reads):
        assert read.result().history.events[0].workflow_execution_started_event_attributes.input == request.input

    # A worker that reads nothing gets at most 4 MiB of tasks, and the 8 MiB that are under way by then.
    ask = messages.PollWorkflowTaskQueueRequest(namespace="default", task_queue={"name": "many"})
    deaf = h2.Peer(nodes["leader"].port, PATIENCE, pairs=[(h2.INITIAL_WINDOW_SIZE, 0)])
    headers = h2.request(b"/temporal.api.workflowservice.v1.WorkflowService/PollWorkflowTaskQueue")
    body = h2.message(ask.SerializeToString())
    deaf.send(b"".join(h2.frame(h2.HEADERS, h2.END_HEADERS, n, headers) + h2.frame(h2.DATA, h2.END_STREAM, n, body) for n in range(1, 48, 2)))
    assert any(kind == h2.HEADERS for kind, *_ in deaf.frames())
    polls = [stub.PollWorkflowTaskQueue.future(ask, timeout=PATIENCE) for _ in range(10)]
    assert [task.result().attempt for task in polls] == [1] * 10
    deaf.close()
