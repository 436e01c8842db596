"""What a call keeps on its way to another group."""

import grpc
import pytest
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc
from temporalio.api.enums.v1 import EventType

from access import audited
from access.jwt_issuer import Issuer, Key, outcome
from sharding.groups import Groups
from support.nodes import PATIENCE, wait_for
from support.temporal_player import Player, Refusal, command, payloads

pytestmark = pytest.mark.long


def event_types(player):
    return [event.event_type for event in player.call("GetWorkflowExecutionHistory", execution=player.execution).history.events]


def test_a_token_without_a_namespace_finds_its_group_from_every_node(processes):
    groups = Groups(processes)
    # These two groups use the same log indexes for different runs.
    groups.add("shop")
    groups.add("bank")
    for number, node in enumerate(groups.nodes + groups.spares(1)):
        players = [Player(node.channel, f"order-{number}", name) for name in ("default", "shop", "bank")]
        for player in players:
            player.start()
        for player in players:
            token = player.call("PollWorkflowTaskQueue", task_queue=player.queue).task_token
            invalid = command("start_timer", timer_id="a\0b")
            assert isinstance(player.attempt("RespondWorkflowTaskCompleted", namespace="", task_token=token, commands=[invalid]), Refusal)
            assert EventType.EVENT_TYPE_WORKFLOW_TASK_FAILED in event_types(player)
            token = player.call("PollWorkflowTaskQueue", task_queue=player.queue).task_token
            player.call("RespondWorkflowTaskCompleted", namespace="", task_token=token, commands=[command("complete_workflow_execution")])
            assert event_types(player)[-1] == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED
        stranger = Player(node.channel, "order", "nowhere")
        refusal = stranger.attempt("StartWorkflowExecution", **stranger.start_request())
        assert (refusal.code, refusal.message) == (grpc.StatusCode.NOT_FOUND, "Namespace nowhere is not found.")
        assert refusal.details[0].type_url.endswith("NamespaceNotFoundFailure")


def test_the_owner_counts_forwarded_calls_for_the_quota(processes):
    groups = Groups(processes)
    groups.add("shop")
    limits = pb.SetNamespaceLimitsRequest(namespace="shop", limits={"calls_per_second": 1})
    rpc.WorkflowServiceStub(groups.entry.channel).SetNamespaceLimits(limits, timeout=PATIENCE)
    player = Player(groups.entry.channel, "order", "shop")
    outcomes = [call.peek() for call in [player.begin("ListSchedules") for _ in range(30)]]
    refusals = [each for each in outcomes if isinstance(each, Refusal)]
    assert 0 < len(refusals) < len(outcomes)
    assert all("exceeds its quota" in refusal.message and refusal.details for refusal in refusals)


def test_large_forwarded_reads_wait_for_room(processes):
    [spare] = Groups(processes).spares(1)
    player = Player(spare.channel, "large")
    player.start(input=payloads("x" * 1_900_000))
    calls = [player.begin("GetWorkflowExecutionHistory", execution=player.execution) for _ in range(200)]
    assert [each.message for call in calls if isinstance(each := call.peek(), Refusal)] == []


def test_a_forwarded_call_keeps_its_caller_and_leaves_one_audit_line(processes, tmp_path, monkeypatch):
    monkeypatch.setenv("RAFTORAL_TOKEN", "secret-of-root")
    with Issuer(Key()) as issuer:
        groups = Groups(processes, 1, "--audit-log", "audit", *issuer.flags, *audited.flags(tmp_path))
        groups.add("shop")
        [spare] = groups.spares(1)
        trail = audited.Trail(tmp_path / "audit", *groups.nodes, spare)
        ada = Player(audited.caller(spare, "ada").channel, "order", "shop")
        ada.start()
        ada.call("TerminateWorkflowExecution", workflow_execution=ada.execution)
        assert ada.call("GetWorkflowExecutionHistory", execution=ada.execution).history.events[-1].principal.name == "ada"
        assert [line[1:] for line in trail.brief()] == [("StartWorkflowExecution", "OK"), ("TerminateWorkflowExecution", "OK")]

        tenant = issuer.token(permissions=["shop:admin"])
        wait_for("the keys", lambda: outcome(spare, tenant, namespace="shop")[0] == "OK")
        groups.command("namespace", "update", "shop", "--max-calls-per-second", 100)
        assert "has quotas or limits" in outcome(spare, tenant, "DeleteNamespace", namespace="shop")[1]
        assert outcome(spare, "secret-of-root", "DeleteNamespace", namespace="shop") == ("OK", "")
        assert outcome(spare, tenant, namespace="shop")[0] == "NOT_FOUND"
