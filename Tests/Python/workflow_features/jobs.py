"""Starts batch jobs, and waits for their ends."""

from temporalio.api.enums.v1 import BatchOperationState

from support.temporal_player import Refusal, payloads

SIGNAL = {"signal_operation": {"signal": "note", "input": payloads("all")}}


def start_job(player, job, **fields):
    return player.attempt("StartBatchOperation", job_id=job, reason="test", **fields)


def ended_job(player, job):
    running = BatchOperationState.BATCH_OPERATION_STATE_RUNNING
    found = player.until(lambda found: found.state != running, "DescribeBatchOperation", job_id=job)
    state = BatchOperationState.Name(found.state).rpartition("_")[2]
    return state, found.total_operation_count, found.complete_operation_count, found.failure_operation_count


def run_job(player, job, **fields):
    assert not isinstance(outcome := start_job(player, job, **fields), Refusal), outcome
    return ended_job(player, job)
