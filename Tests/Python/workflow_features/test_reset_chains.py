"""What the node that takes a reset looks up for it, so that the entry need not follow chains of runs."""

import grpc
import pytest

from support.temporal_player import Player, command


@pytest.fixture
def player(processes):
    return Player(processes.node("--bootstrap").wait_until_running().channel, "w")


def start(player, name):
    return player.call("StartWorkflowExecution", workflow_id=name, workflow_type={"name": "t"}, task_queue={"name": name}).run_id


def answer(player, queue, *commands):
    task = player.call("PollWorkflowTaskQueue", task_queue={"name": queue})
    player.call("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=commands)
    return task


def reset(player, task):
    point = task.started_event_id + 1
    return player.attempt("ResetWorkflowExecution", workflow_execution=task.workflow_execution, workflow_task_finish_event_id=point)


def events(player, kind):
    history = player.call("GetWorkflowExecutionHistory", execution=player.execution).history
    return [event for event in history.events if event.HasField(f"{kind}_event_attributes")]


def test_the_signals_of_the_remaining_runs_are_applied_again(player):
    start(player, "w")
    tasks = []
    for name in "abcd":
        player.call("SignalWorkflowExecution", workflow_execution=player.execution, signal_name=name)
        tasks.append(answer(player, "w", command("continue_as_new_workflow_execution")))
    for execution in (tasks[1].workflow_execution, player.execution):
        player.call("DeleteWorkflowExecution", workflow_execution=execution)
    # The second reset must not take the run of the first for a successor.
    for _ in range(2):
        assert reset(player, tasks[0]).run_id
        signals = events(player, "workflow_execution_signaled")
        assert [event.workflow_execution_signaled_event_attributes.signal_name for event in signals] == list("acd")


def test_the_entry_of_a_reset_knows_the_end_of_a_childs_long_chain(player):
    start(player, "w")
    retries = {"initial_interval": {"nanos": 1_000_000}, "backoff_coefficient": 1}
    child = {"workflow_id": "c", "workflow_type": {"name": "t"}, "task_queue": {"name": "c"}, "retry_policy": retries}
    answer(player, "w", command("start_child_workflow_execution", **child))
    point = answer(player, "w")
    for _ in range(12):
        answer(player, "c", command("fail_workflow_execution", failure={"application_failure_info": {"type": "again"}}))
    player.call("TerminateWorkflowExecution", workflow_execution=player.execution)
    start(player, "c")
    assert reset(player, point).run_id
    [end], [failure] = events(player, "child_workflow_execution_terminated"), events(player, "workflow_task_failed")
    assert end.task_id == failure.task_id

    last = end.child_workflow_execution_terminated_event_attributes.workflow_execution
    player.call("DeleteWorkflowExecution", workflow_execution=last)
    assert reset(player, point).code == grpc.StatusCode.FAILED_PRECONDITION
