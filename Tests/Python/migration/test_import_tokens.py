"""A task token of the source reports about its imported attempt and about no other one, or says what to do instead."""

import transfer_pb2 as pb
from grpc import StatusCode

from migration.importer import HELD, Importer
from support.temporal_player import SHORT, Player, payloads

HEARTBEAT, COMPLETE, FAIL = "RecordActivityTaskHeartbeat", "RespondActivityTaskCompleted", "RespondActivityTaskFailed"
FAILURE = {"failure": {"message": "down", "application_failure_info": {}}}


def second_attempt(player):
    """Returns the tokens of an attempt that has failed, and of the next one."""
    player.run(player.schedule(retry_policy={"initial_interval": SHORT, "backoff_coefficient": 1}))
    first = player.activity_task().task_token
    player.call(FAIL, task_token=first, **FAILURE)
    return first, player.activity_task().task_token


def bring(player, importer):
    described, history = player.describe(), player.history().history
    run = pb.TransferredRun(
        workflow_id=player.name, run_id=described.workflow_execution_info.execution.run_id, stage=pb.HOLD_STAGE_FENCED
    )
    run.history, run.description = history.SerializeToString(), described.SerializeToString()
    assert importer.outcomes("ImportRuns", run) == [HELD]


def assert_advice(player, token):
    for method in (HEARTBEAT, COMPLETE, "RespondActivityTaskCanceled"):
        refusal = player.attempt(method, task_token=token)
        assert refusal.code == StatusCode.INVALID_ARGUMENT and "complete it by id" in refusal.message, refusal


def test_a_token_of_temporal_is_good_for_its_attempt_only(processes, move):
    importer = Importer(processes.node("--bootstrap").wait_until_running())
    (stale, token), (_, failing) = second_attempt(move.there()), second_attempt(move.there("retry"))
    here, retry = importer.player(), importer.player("retry")
    for name in ("order", "retry"):
        assert here.attempt(COMPLETE, task_token=token).code == StatusCode.UNAVAILABLE
        bring(move.there(name), importer)
    importer.enter("RELEASING", "RELEASED")
    assert_advice(here, stale)
    here.call(HEARTBEAT, task_token=token, details=payloads(7))
    assert here.describe().pending_activities[0].heartbeat_details.payloads[0].data == b"7"
    here.call(COMPLETE, namespace="", task_token=token, result=payloads(8))
    assert here.task().history.events[-3].activity_task_completed_event_attributes.result.payloads[0].data == b"8"
    assert_advice(here, token)

    # After a reset an attempt of this cluster has the number of the imported one.
    retry.call(FAIL, task_token=failing, **FAILURE)
    retry.call("ResetActivity", execution=retry.execution, id="a")
    retry.call(FAIL, task_token=retry.activity_task().task_token, **FAILURE)
    assert retry.activity_task().attempt == 2
    assert_advice(retry, failing)


def test_a_token_of_another_cluster_says_to_complete_by_id(processes):
    source, target = (processes.node("--bootstrap").wait_until_running() for _ in range(2))
    importer, there = Importer(target), Player(source.channel, "order")
    there.until(lambda _: True, "CountWorkflowExecutions")
    _, token = second_attempt(there)
    here = importer.player()
    assert here.attempt(COMPLETE, task_token=token).code == StatusCode.UNAVAILABLE
    bring(there, importer)
    importer.enter("RELEASING", "RELEASED")
    assert_advice(here, token)
    own, _ = second_attempt(importer.player("own"))
    assert here.attempt(HEARTBEAT, task_token=own).code == StatusCode.NOT_FOUND
    here.call("RespondActivityTaskCompletedById", workflow_id="order", activity_id="a")
    here.history(having="activity_task_completed")
