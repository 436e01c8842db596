"""The status reports a caller whose operation can no longer end."""

import base64
import json

import diagnosis_pb2
import diagnosis_pb2_grpc

from nexus.bank_operations import FAILED, RESULT, connect, states
from nexus.operation_scenes import reset
from support.nodes import wait_for


def begin_operation(player):
    """The token names the handler's workflow, as that of an SDK does."""
    player.run(player.operation())
    task = player.nexus_task()
    token = json.dumps({"t": 1, "ns": player.there["namespace"], "wid": player.handler["workflow_id"]})
    player.accept(task, operation_token=base64.urlsafe_b64encode(token.encode()).decode())
    player.complete(player.task())
    return task


def is_lost(player):
    run_id = player.describe().workflow_execution_info.execution.run_id
    request = diagnosis_pb2.GetWaitsRequest(namespace=player.namespace, run_ids=[run_id])
    [wait] = diagnosis_pb2_grpc.DiagnosisServiceStub(player.channel).GetWaits(request).waits
    return wait.reason == diagnosis_pb2.WAIT_REASON_LOST


def test_without_its_endpoint_an_ended_handler_is_lost_and_an_unknown_one_is_not(processes):
    node = processes.node("--bootstrap").wait_until_running()
    foreign, deleted, redirected = (connect(node, name) for name in ("foreign", "deleted", "redirected"))
    begin_operation(foreign)
    foreign.call("DeleteNexusEndpoint", id=foreign.made.id, version=foreign.made.version)
    for player in deleted, redirected:
        player.start_handler(begin_operation(player))
    deleted.call("DeleteNexusEndpoint", id=deleted.made.id, version=deleted.made.version)
    redirected.call("UpdateNexusEndpoint", id=redirected.made.id, version=redirected.made.version, spec=redirected.spec(namespace="default"))

    for player in deleted, redirected:
        player.signal()
        player.complete(player.task(), RESULT)
        player.handle(RESULT)
        assert states(player) == [FAILED]
        reset(player, player.execution, workflow_task_finish_event_id=9)
        player.complete(player.task())
    wait_for("both callers are reported", lambda: is_lost(deleted) and is_lost(redirected))
    assert not is_lost(foreign)
