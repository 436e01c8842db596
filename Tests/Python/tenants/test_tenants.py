"""Shares and quotas of calls on real nodes. AdmissionTests has the exact rules, in virtual time."""

import asyncio
import uuid

import grpc
import pytest
from temporalio.api.common.v1 import GrpcStatus
from temporalio.api.enums.v1 import ResourceExhaustedCause, ResourceExhaustedScope
from temporalio.api.errordetails.v1 import ResourceExhaustedFailure
from temporalio.client import Client

from operating.admin_listener import admin_node, ask, samples, wait_until_ready
from support.nodes import PATIENCE, wait_for
from support.public_api import PATHS, Caller, request


def namespace(processes, node, *words):
    code, _, error = processes.run("namespace", *words, "--address", node.address)
    assert code == 0, error


@pytest.fixture
def node(processes):
    node = admin_node(processes, "--bootstrap").wait_until_running()
    namespace(processes, node, "create", "loud")
    return node


def metric(node, name):
    return samples(ask(node, "/metrics")[2]).get(f"raftoral_{name}", 0)


def flood(node, count, byte_count=0):
    """Starts so many workflows at once, and returns the calls when all have ended."""
    method = node.channel.unary_unary(PATHS["StartWorkflowExecution"])
    fields = {"workflow_type": {"name": "T"}, "task_queue": {"name": "q"}, "input": {"payloads": [{"data": bytes(byte_count)}]}}
    starts = [request("StartWorkflowExecution", namespace="loud", workflow_id=str(uuid.uuid4()), **fields) for _ in range(count)]
    calls = [method.future(start.SerializeToString(), timeout=PATIENCE) for start in starts]
    assert {call.code() for call in calls} <= {grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED}
    return calls


def test_a_flood_at_one_node_waits_for_a_namespace_at_another_and_loses_nothing(processes, node):
    other = admin_node(processes, "--peers", node.address).wait_until_running()
    wait_until_ready(other)
    calls = flood(other, 30, 40_000)
    waited = 'namespace_wait_seconds_total{namespace="loud"}'
    assert (metric(other, "admission_shared"), metric(other, waited)) == (0, 0)

    def has_waited():
        Caller(node).start()
        calls.extend(flood(other, 30, 40_000))
        return metric(other, waited) > 0

    wait_for("starts wait for their share", has_waited)
    accepted = sum(call.code() == grpc.StatusCode.OK for call in calls)
    assert Caller(node)("CountWorkflowExecutions", namespace="loud").count == accepted
    assert metric(other, 'namespace_waiting_calls{namespace="loud"}') == 0


def test_a_quota_refuses_clients_and_neither_workers_nor_admins(processes, node):
    caller = Caller(node)
    names = [caller.start(namespace="loud") for _ in range(5)]
    namespace(processes, node, "update", "loud", "--max-calls-per-second", 1)
    refused = wait_for("a start is refused", lambda: [call for call in flood(node, 10) if call.exception()])
    assert "namespace loud exceeds its quota" in refused[0].details()
    status = GrpcStatus.FromString(dict(refused[0].trailing_metadata())["grpc-status-details-bin"])
    assert ResourceExhaustedFailure.FromString(status.details[0].value) == ResourceExhaustedFailure(
        cause=ResourceExhaustedCause.RESOURCE_EXHAUSTED_CAUSE_RPS_LIMIT, scope=ResourceExhaustedScope.RESOURCE_EXHAUSTED_SCOPE_NAMESPACE
    )
    for name in names:
        caller.start()
        task = caller("PollWorkflowTaskQueue", namespace="loud", task_queue={"name": name})
        caller("RespondWorkflowTaskCompleted", namespace="loud", task_token=task.task_token)
        caller("GetWorkflowExecutionHistory", namespace="loud", execution={"workflow_id": name})
        caller("TerminateWorkflowExecution", namespace="loud", workflow_execution={"workflow_id": name})
    counted = metric(node, 'namespace_calls_total{namespace="loud"}')
    namespace(processes, node, "describe", "loud")
    namespace(processes, node, "update", "loud", "--max-calls-per-second", "none")
    assert metric(node, 'namespace_calls_total{namespace="loud"}') == counted
    flood(node, 10)
    assert metric(node, 'namespace_refused_calls_total{namespace="loud",reason="quota"}') == len(refused)


def test_the_sdk_repeats_a_refused_start(processes, node):
    namespace(processes, node, "update", "loud", "--max-calls-per-second", 2)

    async def is_one_refused():
        client = await Client.connect(node.address, namespace="loud")
        await asyncio.gather(*(client.start_workflow("T", id=str(uuid.uuid4()), task_queue="q") for _ in range(3)))
        return metric(node, 'namespace_refused_calls_total{namespace="loud",reason="quota"}') > 0

    wait_for("a start is refused, and succeeds all the same", lambda: asyncio.run(is_one_refused()))
