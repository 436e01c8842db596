"""Only a caller with the role `worker` in a namespace acts as a Swift worker there, even if it knows a worker's secret."""

import hashlib

import grpc
import owners_pb2 as owners
import owners_pb2_grpc
import raftoral_pb2 as pb
import raftoral_pb2_grpc

from access.tenant_sweep import Tenant
from support.nodes import PATIENCE, failure, wait_for
from support.temporal_player import Player

ROLES = {"root": "admin", "robot": "worker:shop", "rival": "worker:bank", "app": "application:shop", "board": "reader:shop"}


def test_other_roles_and_namespaces_are_refused_and_change_nothing(processes, tmp_path):
    lines = [f"token {name} sha256:{hashlib.sha256(name.encode()).hexdigest()} {role}\n" for name, role in ROLES.items()]
    (tmp_path / "access").write_text("".join(lines))
    (tmp_path / "token").write_text("a-token-of-the-cluster")
    node = processes.node("--bootstrap", "--access-file", "access", "--cluster-token-file", "token").wait_until_running()
    channels = {name: Tenant(node, name).channel for name in ROLES}
    for name in ("shop", "bank"):
        Player(channels["root"], "w").call("RegisterNamespace", namespace=name, workflow_execution_retention_period={"seconds": 86_400})
    robot, app = owners_pb2_grpc.OwnerServiceStub(channels["robot"]), raftoral_pb2_grpc.WorkflowServiceStub(channels["root"])
    session = {"namespace": "shop", "key": {"secret": bytes(range(32))}}
    opening = owners.OpenSessionRequest(
        **session, workflows=[{"workflow_type": "F", "version": 1}], run_count_max=1, lease_milliseconds=60_000
    )
    opened = robot.OpenSession(opening, timeout=PATIENCE)
    app.StartWorkflow(pb.StartWorkflowRequest(namespace="shop", workflow_id="w", workflow_type="F"), timeout=PATIENCE)
    poll = owners.ExchangeRunsRequest(**session, stream=opened.stream)
    deltas = []
    wait_for("the run", lambda: deltas.extend(robot.ExchangeRuns(poll, timeout=PATIENCE).deltas) or deltas)
    end = {"run_id": deltas[0].run_id, "epoch": deltas[0].head.epoch, "status": pb.COMPLETED}
    ending = owners.ExchangeRunsRequest(**session, stream=opened.stream, commands=[{"number": 1, "command": {"end": end}}])

    def summary():
        return app.DescribeWorkflow(pb.DescribeWorkflowRequest(namespace="shop", workflow_id="w"), timeout=PATIENCE).summary

    before = summary()
    assert (before.status, before.owner_node_id) == (pb.RUNNING, opened.owner_node_id)
    requests = {"OpenSession": opening, "ExchangeRuns": ending, "CloseSession": owners.CloseSessionRequest(**session)}
    for name in ("rival", "app", "board"):
        for method, request in requests.items():
            call = getattr(owners_pb2_grpc.OwnerServiceStub(channels[name]), method)
            assert failure(lambda c=call, r=request: c(r, timeout=PATIENCE)).code() == grpc.StatusCode.PERMISSION_DENIED, (name, method)
    assert summary() == before
    robot.ExchangeRuns(ending, timeout=PATIENCE)
    wait_for("the end", lambda: summary().status == pb.COMPLETED)
