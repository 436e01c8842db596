"""Each task goes to the version that the routing of its worker deployment and its run choose."""

import grpc
import pytest
from temporalio.api.enums.v1 import StartChildWorkflowExecutionFailedCause

from support.nodes import Processes, leader_and_followers, wait_for
from support.temporal_player import LONG, Refusal, command
from workflow_features.versioned_player import AUTO_UPGRADE, PINNED, VersionedPlayer

END = command("complete_workflow_execution")


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("versions"))
    try:
        yield processes.node("--bootstrap").wait_until_running()
    finally:
        processes.end_all()


def with_two_versions(channel, name):
    player = VersionedPlayer(channel, name)
    player.join("v1", "v2")
    player.route("v1")
    return player


@pytest.fixture
def p(node, request):
    return with_two_versions(node.channel, request.node.name)


def backlogs(p):
    return p.backlog("v1"), p.backlog("v2")


def first_event(task):
    return task.history.events[0].workflow_execution_started_event_attributes


def test_a_pinned_run_keeps_its_tasks_and_queries_on_its_version_also_after_its_end(p):
    p.start()
    p.work("v1", PINNED, p.schedule())
    p.route("v2")
    assert backlogs(p) == (1, 0)
    others = [p.poll("v2"), p.poll("v2", "Activity"), p.poll("")]
    p.call("RespondActivityTaskCompleted", task_token=p.take("v1", "Activity").task_token)
    task = p.work("v1", PINNED, END)
    assert task.history.events[-1].workflow_task_started_event_attributes.target_worker_deployment_version_changed
    query = p.begin("QueryWorkflow", execution=p.execution, query={"query_type": "state"})
    p.call("RespondQueryTaskCompleted", task_token=p.take("v1").task_token, completed_type="QUERY_RESULT_TYPE_ANSWERED")
    query.response()
    assert all(poll.future.cancel() for poll in others), "they still wait"


def test_waiting_tasks_and_queries_follow_a_change_of_the_current_version(p):
    p.start()
    p.work("v1", AUTO_UPGRADE)
    query = p.begin("QueryWorkflow", execution=p.execution, query={"query_type": "state"})
    p.start(workflow_id=p.name + "2")
    wait_for("both wait", lambda: backlogs(p) == (2, 0))
    p.route("v2")
    assert backlogs(p) == (0, 2)
    assert {p.take("v2").HasField("query") for _ in range(2)} == {True, False}
    query.future.cancel()


def test_eager_and_sticky_tasks_obey_the_routing(p):
    def start_eagerly(build, **fields):
        return p.start(
            request_eager_execution=True, eager_worker_deployment_options=p.options(build), **fields
        ).eager_workflow_task

    for build in ("", "v2"):
        assert not start_eagerly(build).task_token
        p.terminate()
    task = start_eagerly("v1")
    own = {"name": p.name + "-sticky", "kind": "TASK_QUEUE_KIND_STICKY", "normal_name": p.name}
    sticky = {"sticky_attributes": {"worker_task_queue": own, "schedule_to_start_timeout": LONG}}
    again = {"force_create_new_workflow_task": True, "return_new_workflow_task": True, **sticky}
    answer = p.answer(task, "v1", AUTO_UPGRADE, p.schedule("a", request_eager_execution=True), **again)
    assert len(answer.activity_tasks) == 1
    cached = p.poll("v1", queue=own)
    p.route("v2")
    answer = p.answer(answer.workflow_task, "v1", AUTO_UPGRADE, p.schedule("b", request_eager_execution=True), **again)
    assert not answer.activity_tasks and not answer.HasField("workflow_task")
    assert p.take("v2").history.events[0].event_id == 1
    assert cached.future.cancel()


def test_a_run_moves_to_the_new_version_before_its_activity_does(p):
    p.start()
    p.work("v1", AUTO_UPGRADE, p.schedule())
    p.route("v2")
    activity = p.poll("v2", "Activity")
    task = p.take("v2")
    found = p.describe()
    assert found.workflow_execution_info.versioning_info.version_transition.deployment_version.build_id == "v2"
    assert not found.pending_activities[0].HasField("last_started_time")
    p.answer(task, "v2", AUTO_UPGRADE)
    assert activity.response().activity_id == "a"


def test_the_activity_of_a_pinned_run_follows_a_queue_that_its_version_lacks(p):
    other = {"name": p.name + "-other"}
    p.start()
    p.work("v1", PINNED, p.schedule(task_queue=other))
    assert p.take("", "Activity", other).activity_id == "a"


def test_an_activity_without_a_workflow_goes_to_the_target_of_its_queue(p):
    p.call(
        "StartActivityExecution", activity_id=p.name, activity_type={"name": "A"}, task_queue=p.queue, start_to_close_timeout=LONG
    )
    assert backlogs(p) == (1, 0)
    p.route("v2")
    assert p.take("v2", "Activity").activity_id == p.name


def test_a_nexus_task_goes_to_the_target_of_its_queue(p):
    p.join("v1", "v2", kinds=["Nexus"], queue=(handlers := {"name": p.name + "-nexus"}))
    p.call(
        "CreateNexusEndpoint",
        spec={"name": "versions", "target": {"worker": {"namespace": "default", "task_queue": handlers["name"]}}},
    )
    p.start()
    p.work("v1", PINNED, command("schedule_nexus_operation", endpoint="versions", service="s", operation="o"))
    wait_for("the attempt waits", lambda: backlogs(p) == (1, 0))
    p.route("v2")
    assert p.take("v2", "Nexus", handlers).request.start_operation.operation == "o"


def test_children_and_successors_inherit_a_pin_unless_they_ask_otherwise(p):
    def child(name, **fields):
        fields |= {
            "workflow_id": p.name + name,
            "workflow_type": {"name": "C"},
            "parent_close_policy": "PARENT_CLOSE_POLICY_ABANDON",
        }
        return command("start_child_workflow_execution", **fields)

    p.start()
    task = p.take("v1")
    p.route("v2")
    assert p.status("v1") == "DRAINING", "the worker may yet pin the run"
    children = child("-same"), child("-moved", versioning_override=p.pin("v2")), child("-lost", versioning_override=p.pin("v9"))
    p.answer(task, "v1", PINNED, *children)
    failed = p.history(having="start_child_workflow_execution_failed").history.events[-1]
    cause = failed.start_child_workflow_execution_failed_event_attributes.cause
    assert StartChildWorkflowExecutionFailedCause.Name(cause).endswith("INVALID_VERSIONING_OVERRIDE")
    assert p.take("v2").workflow_execution.workflow_id == p.name + "-moved"
    tasks = {task.workflow_execution.workflow_id: task for task in (p.take("v1"), p.take("v1"))}
    assert first_event(tasks[p.name + "-same"]).inherited_pinned_version.build_id == "v1"
    at_once = {"backoff_start_interval": {"nanos": 1_000_000}}
    p.answer(tasks[p.name], "v1", PINNED, command("continue_as_new_workflow_execution", **at_once))
    upgrade = {"initial_versioning_behavior": "CONTINUE_AS_NEW_VERSIONING_BEHAVIOR_AUTO_UPGRADE"}
    task = p.work("v1", PINNED, command("continue_as_new_workflow_execution", **at_once, **upgrade))
    assert not task.history.events[-1].workflow_task_started_event_attributes.target_worker_deployment_version_changed, "declined"
    assert first_event(p.take("v2")).inherited_auto_upgrade_info.source_deployment_version.build_id == "v1"


@pytest.mark.parametrize(("overrides", "build"), [(False, "v2"), (True, "v1")], ids=["code", "override"])
def test_a_retry_keeps_only_an_override(p, overrides, build):
    p.start(retry_policy={"initial_interval": {"nanos": 1_000_000}}, versioning_override=p.pin("v1") if overrides else None)
    task = p.take("v1")
    p.route("v2")
    p.answer(task, "v1", PINNED, command("fail_workflow_execution", failure={"message": "no"}))
    assert first_event(p.take(build)).attempt == 2


def test_an_override_moves_waiting_tasks_and_one_for_one_task_ends(p):
    p.start()
    p.work("v1", PINNED, p.schedule())
    p.signal()
    assert p.set_options("versioning_override", versioning_override=p.pin("v9")).code == grpc.StatusCode.FAILED_PRECONDITION
    p.set_options("versioning_override", versioning_override={"one_time": {"target_deployment_version": p.version("v2")}})
    assert backlogs(p) == (0, 2) and p.status("v2") == "DRAINING"
    p.work("v2", AUTO_UPGRADE)
    assert not p.describe().workflow_execution_info.versioning_info.HasField("versioning_override")
    assert backlogs(p) == (1, 0) and p.status("v2") == "DRAINED"


def test_a_new_priority_reorders_a_waiting_task(p):
    p.start(workflow_id=p.name + "-first")
    p.start(priority={"fairness_weight": 2})
    answer = p.set_options("priority.priority_key", priority={"priority_key": 1})
    assert (
        answer.workflow_execution_options.priority.priority_key,
        answer.workflow_execution_options.priority.fairness_weight,
    ) == (1, 2)
    assert p.take("v1").workflow_execution.workflow_id == p.name


def test_a_reset_keeps_the_pin_of_its_point_unless_an_operation_moves_the_run(p):
    p.start()
    p.work("v1", PINNED, force_create_new_workflow_task=True)
    p.work("v1", PINNED, END)
    p.route("v2")
    reset = {"workflow_execution": p.execution, "workflow_task_finish_event_id": 7}
    p.call("ResetWorkflowExecution", **reset)
    assert backlogs(p) == (1, 0) and p.status("v1") == "DRAINING"

    def move(build):
        change = {
            "workflow_execution_options": {"versioning_override": p.pin(build)},
            "update_mask": {"paths": ["versioning_override"]},
        }
        operations = [{"update_workflow_options": change}, {"signal_workflow": {"signal_name": "moved"}}]
        return p.attempt("ResetWorkflowExecution", post_reset_operations=operations, **reset)

    assert isinstance(move("v9"), Refusal) and backlogs(p) == (1, 0)
    move("v2")
    assert "moved" in [event.workflow_execution_signaled_event_attributes.signal_name for event in p.take("v2").history.events]
    assert p.status("v1") == "DRAINED"


def test_an_auto_upgrading_run_does_not_keep_its_last_version_draining(p):
    p.start()
    p.work("v1", AUTO_UPGRADE)
    p.route("v2")
    wait_for("the version is drained", lambda: p.status("v1") == "DRAINED")
    assert p.describe().workflow_execution_info.versioning_info.deployment_version.build_id == "v1"


@pytest.mark.parametrize("build", ["v2", "v9"])
def test_a_schedule_pins_its_runs_or_pauses_with_the_reason(p, build):
    action = {"start_workflow": p.start_request(versioning_override=p.pin(build))}
    p.call("CreateSchedule", schedule_id=p.name, schedule={"spec": {}, "action": action}, initial_patch={"trigger_immediately": {}})
    if build == "v2":
        assert first_event(p.take("v2")).versioning_override.pinned.version.build_id == "v2"
    else:
        p.until(lambda found: "is not present in task queue" in found.schedule.state.notes, "DescribeSchedule", schedule_id=p.name)


def test_a_batch_job_moves_the_runs_of_a_version(p):
    for number in range(3):
        p.start(workflow_id=f"{p.name}{number}")
        p.work("v1", PINNED)
    p.route("v2")
    change = {
        "workflow_execution_options": {"versioning_override": p.pin("v2")},
        "update_mask": {"paths": ["versioning_override"]},
    }
    query = f"TemporalWorkerDeploymentVersion = '{p.name}:v1'"
    p.call("StartBatchOperation", job_id="move", reason="r", visibility_query=query, update_workflow_options_operation=change)
    assert p.until(lambda job: job.HasField("close_time"), "DescribeBatchOperation", job_id="move").complete_operation_count == 3
    assert p.status("v1") == "DRAINED" and p.call("CountWorkflowExecutions", query=query).count == 0


def test_a_new_leader_splits_the_stored_backlog_as_the_ramp_says(processes):
    nodes = processes.cluster(3)
    leader, followers = leader_and_followers(nodes)
    p = with_two_versions(leader.channel, "ramp")
    p.start()
    p.work("v1", PINNED, p.schedule(), force_create_new_workflow_task=True)
    for call in [p.begin("StartWorkflowExecution", **p.start_request(workflow_id=f"r{number}")) for number in range(40)]:
        call.response()
    p.route("v2", 50)
    before = backlogs(p)
    assert sum(before) == 42 and min(before) > 5
    leader.end()
    p.channel = leader_and_followers(followers)[0].channel
    assert backlogs(p) == before
    early = {p.take("v2").workflow_execution.workflow_id for _ in range(before[1])}
    p.route("v2")
    late = {p.take("v2").workflow_execution.workflow_id for _ in range(40 - before[1])}
    assert early | late == {f"r{number}" for number in range(40)}
    assert p.status("v1") == "DRAINING"
    activity = p.take("v1", "Activity")
    assert activity.activity_id == "a"
    p.work("v1", PINNED, END)
    assert p.status("v1") == "DRAINING", "its worker still executes the activity"
    p.attempt("RespondActivityTaskCompleted", task_token=activity.task_token)
    assert p.status("v1") == "DRAINED"
    refusal = p.attempt("DeleteWorkerDeploymentVersion", deployment_version=p.version("v1"))
    assert "active pollers" in refusal.message


def test_all_versions_share_the_limit_of_their_queue(p):
    limit = {"update_queue_concurrency_limit": {"concurrency_limit": {"concurrent_tasks": 1}}}
    p.call("UpdateTaskQueueConfig", task_queue=p.name, task_queue_type="TASK_QUEUE_TYPE_ACTIVITY", **limit)
    for build in ("v1", "v2"):
        p.start(workflow_id=p.name + build, versioning_override=p.pin(build))
        p.work(build, PINNED, p.schedule())
    first, second = p.take("v1", "Activity"), p.poll("v2", "Activity")
    assert backlogs(p) == (0, 1)
    p.call("RespondActivityTaskCompleted", task_token=first.task_token)
    assert second.response().task_token
