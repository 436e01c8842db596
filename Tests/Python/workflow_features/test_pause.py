"""A paused workflow gets no task, loses nothing, and continues after its pause."""

import asyncio
import json

import grpc
import pytest
from temporalio import workflow
from temporalio.api.enums.v1 import EventType, WorkflowExecutionStatus
from temporalio.client import Client
from temporalio.worker import Replayer, UnsandboxedWorkflowRunner, Worker

from support.nodes import Processes, leader_and_followers
from support.temporal_player import SHORT, Player, Refusal, command, payloads

PAUSED = WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_PAUSED
REFUSED = grpc.StatusCode.FAILED_PRECONDITION
END = command("complete_workflow_execution")


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("pause"))
    try:
        yield processes.node("--bootstrap").wait_until_running()
    finally:
        processes.end_all()


@pytest.fixture
def player(node, request):
    return Player(node.channel, request.node.name)


def pause(player, **fields):
    """The call needs the newest protocol level, which a new cluster reaches after a moment."""
    player.until(lambda found: found.namespace_info.capabilities.workflow_pause, "DescribeNamespace")
    return player.attempt("PauseWorkflowExecution", **{"workflow_id": player.name, "reason": "repair"} | fields)


def unpause(player, **fields):
    return player.attempt("UnpauseWorkflowExecution", **{"workflow_id": player.name} | fields)


def kinds(history):
    return [EventType.Name(event.event_type).removeprefix("EVENT_TYPE_").lower() for event in history.events]


def assert_no_task(player):
    polls = [player.begin(f"Poll{kind}TaskQueue", within=1, task_queue=player.queue) for kind in ("Workflow", "Activity")]
    assert not any(getattr(poll.peek(), "task_token", b"") for poll in polls)


def test_waiting_tasks_stay_back_and_events_are_kept_over_the_loss_of_a_leader(processes):
    leader, (follower, _) = leader_and_followers(processes.cluster(3))
    player = Player(follower.channel, "kept")
    player.run(player.schedule("running"), player.schedule("waiting"))
    running = player.activity_task()
    player.signal()
    assert not isinstance(pause(player), Refusal)
    assert_no_task(player)
    player.call("RespondActivityTaskCompleted", task_token=running.task_token)
    leader.end()
    player.until(lambda _: True, "SignalWorkflowExecution", workflow_execution=player.execution, signal_name="go", request_id="once")
    assert_no_task(player)
    found = player.describe()
    assert (found.workflow_execution_info.status, found.workflow_extended_info.pause_info.reason) == (PAUSED, "repair")

    unpause(player)
    assert kinds(player.task().history)[7:] == [
        "workflow_task_scheduled", "workflow_task_failed", "workflow_execution_paused", "activity_task_started",
        "activity_task_completed", "workflow_execution_signaled", "workflow_execution_unpaused", "workflow_task_scheduled",
        "workflow_task_started",
    ]  # fmt: skip
    assert player.activity_task().activity_id == "waiting"
    assert not player.describe().workflow_extended_info.HasField("pause_info")


def test_a_task_that_is_out_may_complete_and_its_activities_wait(player):
    player.start()
    task = player.task()
    pause(player)
    eager = player.schedule(request_eager_execution=True, schedule_to_start_timeout={"seconds": 1})
    timer = command("start_timer", timer_id="1", start_to_fire_timeout={"seconds": 1, "nanos": 1_000_000})
    answer = player.complete(task, eager, timer, return_new_workflow_task=True, force_create_new_workflow_task=True)
    assert not answer.activity_tasks and not answer.workflow_task.task_token
    assert kinds(player.history("timer_fired").history)[-2:] == ["workflow_execution_paused", "timer_fired"]
    poll = player.begin("PollActivityTaskQueue", task_queue=player.queue)
    unpause(player)
    assert poll.response().attempt == 1


def test_a_task_that_is_out_cannot_continue_the_run_as_new(player):
    run = player.start().run_id
    task = player.task()
    pause(player)
    commands = [command("continue_as_new_workflow_execution")]
    assert player.attempt("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=commands).message == "UnhandledCommand"
    found = player.describe()
    assert (found.workflow_execution_info.execution.run_id, found.workflow_execution_info.status) == (run, PAUSED)
    assert not found.HasField("pending_workflow_task")


def test_the_next_attempt_of_an_activity_waits(player):
    player.run(player.schedule(retry_policy={"initial_interval": SHORT}))
    first = player.activity_task()
    pause(player)
    player.call("RespondActivityTaskFailed", task_token=first.task_token, failure={"message": "no"})
    assert_no_task(player)
    unpause(player)
    assert player.activity_task().attempt == 2


def test_a_start_delay_that_ends_in_the_pause_gives_a_task_after_it(player):
    player.start(workflow_start_delay={"nanos": 500_000_000})
    pause(player)
    assert_no_task(player)
    unpause(player)
    player.complete(player.task(), END)


def test_a_paused_run_leaves_the_line_for_its_limit(player, processes, node):
    assert processes.run("limit", "set", "1", "--type", "Single", "--address", node.address)[0] == 0
    for suffix in ("-first", "", "-third"):
        player.start(workflow_id=player.name + suffix, workflow_type={"name": "Single"})
    pause(player)
    player.complete(player.task(), END)
    third = player.task()
    assert third.workflow_execution.workflow_id == player.name + "-third"
    unpause(player)
    player.complete(third, END)
    assert player.task().workflow_execution.workflow_id == player.name


def test_repeated_calls_change_nothing(player):
    assert pause(player).code == grpc.StatusCode.NOT_FOUND
    player.run()
    assert unpause(player).code == REFUSED
    assert pause(player, reason="x" * 1_001).code == grpc.StatusCode.INVALID_ARGUMENT
    outcomes = [pause(player, request_id="a"), pause(player, request_id="a"), unpause(player, request_id="b")]
    outcomes += [pause(player, request_id="a"), pause(player, request_id="c"), unpause(player, request_id="b")]
    assert not any(isinstance(outcome, Refusal) for outcome in outcomes)
    assert pause(player).code == REFUSED
    assert [kind for kind in kinds(player.history().history) if "paused" in kind] == [
        "workflow_execution_paused", "workflow_execution_unpaused", "workflow_execution_paused",
    ]  # fmt: skip


def test_a_paused_run_is_open_and_takes_no_update_or_query(player):
    player.run(workflow_run_timeout={"seconds": 3600})
    waiting = player.begin("QueryWorkflow", execution=player.execution, query={"query_type": "state"})
    pause(player)
    assert waiting.response().query_rejected.status == PAUSED
    update = {"meta": {"update_id": "u"}, "input": {"name": "add"}}
    assert player.attempt("UpdateWorkflowExecution", workflow_execution=player.execution, request=update).code == REFUSED
    assert player.attempt("StartWorkflowExecution", **player.start_request()).code == grpc.StatusCode.ALREADY_EXISTS
    player.terminate()
    assert player.describe().workflow_execution_info.status == WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_TERMINATED
    assert unpause(player).code == grpc.StatusCode.NOT_FOUND


def test_lists_tell_paused_runs_from_running_ones(player):
    for suffix in ("", "-running", "-ended"):
        player.start(workflow_id=player.name + suffix)
    pause(player, workflow_id=player.name + "-ended")
    player.terminate(workflow_execution={"workflow_id": player.name + "-ended"})
    pause(player)
    own = f"TaskQueue = '{player.name}'"
    for condition, expected in {
        "ExecutionStatus = 'Paused'": [""],
        "ExecutionStatus = 'Running'": ["-running"],
        "ExecutionStatus != 'Running'": ["", "-ended"],
        "ExecutionStatus != 'Paused'": ["-ended", "-running"],
        "ExecutionStatus IN ('Running', 'Paused')": ["", "-running"],
        "RaftoralWaitReason = 'WorkflowPaused'": [""],
    }.items():
        runs = player.call("ListWorkflowExecutions", query=f"{own} AND {condition}").executions
        assert sorted(run.execution.workflow_id.removeprefix(player.name) for run in runs) == expected, condition
        assert player.call("CountWorkflowExecutions", query=f"{own} AND {condition}").count == len(expected), condition
    groups = player.call("CountWorkflowExecutions", query=f"{own} GROUP BY ExecutionStatus").groups
    assert {json.loads(group.group_values[0].data): group.count for group in groups} == {"Running": 1, "Paused": 1, "Terminated": 1}


def test_the_commands_pause_and_unpause(player, processes, node):
    def run(*words):
        return processes.run("workflow", *words, "--address", node.address)

    player.run()
    assert run("pause", player.name, "--reason", "lunch")[1] == f"✓ {player.name} is paused\n"
    described = run("describe", player.name)[1]
    assert "status paused" in described and 'waits for the end of its pause: "lunch"' in described
    assert run("unpause", player.name)[0] == 0
    assert "not paused" in run("unpause", player.name)[2]


def test_a_swift_workflow_pauses_and_continues(player):
    swift = {"workflow_type": {"name": "fibonacci"}, "task_queue": {"name": "raftoral/functions"}, "input": payloads({"n": 3})}
    player.start(**swift, workflow_start_delay={"seconds": 3600})
    for change, status in (pause, PAUSED), (unpause, WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_RUNNING):
        assert not isinstance(change(player), Refusal)
        assert player.describe().workflow_execution_info.status == status


@workflow.defn
class Greeting:
    @workflow.run
    async def run(self) -> str:
        return "hello"


def test_a_worker_replays_a_task_that_a_pause_has_ended(player, node):
    async def finish():
        client, runner = await Client.connect(node.address), UnsandboxedWorkflowRunner()
        handle = client.get_workflow_handle(player.name)
        async with Worker(client, task_queue=player.name, workflows=[Greeting], workflow_runner=runner):
            assert await asyncio.wait_for(handle.result(), 60) == "hello"
        await Replayer(workflows=[Greeting], workflow_runner=runner).replay_workflow(await handle.fetch_history())

    player.start(workflow_type={"name": "Greeting"})
    pause(player)
    unpause(player)
    asyncio.run(finish())
