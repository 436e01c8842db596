"""A spread namespace with TLS, certificates of peers, and tenants."""

import functools
import hashlib

import grpc

from access.certificates import make_certificates, peer_flags, server_flags
from sharding.groups import Groups
from support.nodes import Node, wait_for
from support.temporal_player import Player

# The token of each caller is its name.
ROLES = {"root": "admin", "ada": "admin:shop", "bo": "admin:default"}


def test_calls_to_all_shards_keep_their_caller_and_show_another_tenant_nothing(processes, tmp_path, monkeypatch):
    @functools.cache
    def channel(node, token="root"):
        tls = grpc.ssl_channel_credentials((certs / "ca.pem").read_bytes())
        return grpc.secure_channel(node.address, grpc.composite_channel_credentials(tls, grpc.access_token_call_credentials(token)))

    certs = make_certificates(tmp_path / "certs")
    lines = [f"token {name} sha256:{hashlib.sha256(name.encode()).hexdigest()} {role}\n" for name, role in ROLES.items()]
    (tmp_path / "access").write_text("".join(lines))
    monkeypatch.setenv("RAFTORAL_TOKEN", "root")
    monkeypatch.setenv("RAFTORAL_TLS_CA", str(certs / "ca.pem"))
    monkeypatch.setattr(Node, "channel", property(channel))
    groups = Groups(processes, 1, "--access-file", "access", *server_flags(certs), *peer_flags(certs))
    groups.spread("shop", 2)
    [entry] = groups[groups.halve(1, "shop")]

    ada, bo = (Player(channel(entry, name), "order", "shop") for name in ("ada", "bo"))
    ids = {f"order-{number}" for number in range(16)}
    for name in ids:
        ada.start(workflow_id=name)
    assert {ada.call("PollWorkflowTaskQueue", task_queue=ada.queue).workflow_execution.workflow_id for _ in ids} == ids
    assert {run.execution.workflow_id for run in ada.call("ListWorkflowExecutions").executions} == ids

    refusals = [bo.attempt(method) for method in ("ListWorkflowExecutions", "CountWorkflowExecutions")]
    refusals += [bo.attempt(method, task_queue=ada.queue) for method in ("PollWorkflowTaskQueue", "DescribeTaskQueue")]
    assert {refusal.code for refusal in refusals} == {grpc.StatusCode.PERMISSION_DENIED}
    assert bo.call("CountWorkflowExecutions", namespace="default").count == 0

    running = "ExecutionStatus = 'Running'"
    ada.call("StartBatchOperation", job_id="end", reason="closed", visibility_query=running, termination_operation={})
    wait_for("the job has ended all workflows", lambda: ada.call("CountWorkflowExecutions", query=running).count == 0)
    for name in ids:
        events = ada.call("GetWorkflowExecutionHistory", execution={"workflow_id": name}).history.events
        assert (events[0].principal.name, events[-1].principal.name) == ("ada", "ada"), name
