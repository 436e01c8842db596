"""What Temporal's command line and Web UI show of a run: times and task ids of events, changes, builds, paused activities."""

import json

import pytest

from support.nodes import wait_for
from support.temporal_player import Player, command


@pytest.fixture
def player(cluster, request):
    return Player(cluster[1].channel, request.node.name)


def attribute(player, name):
    fields = player.describe().workflow_execution_info.search_attributes.indexed_fields
    return json.loads(fields[name].data) if name in fields else None


def complete_with_build(player, build):
    player.call("RespondWorkflowTaskCompleted", task_token=player.task().task_token, binary_checksum=build)


@pytest.mark.parametrize("is_buffered", [False, True])
def test_the_start_of_an_activity_has_its_own_time(player, is_buffered):
    player.run(player.schedule())
    activity = player.activity_task()
    began = activity.started_time.ToMilliseconds()

    def time_has_passed():
        player.call("RecordActivityTaskHeartbeat", task_token=activity.task_token)
        return player.describe().pending_activities[0].last_heartbeat_time.ToMilliseconds() > began

    wait_for("the cluster's time advances", time_has_passed)
    if is_buffered:
        player.signal()
        task = player.task()
    player.call("RespondActivityTaskCompleted", task_token=activity.task_token)
    if is_buffered:
        player.complete(task)
    times = {event.WhichOneof("attributes"): event.event_time.ToMilliseconds() for event in player.history().history.events}
    assert began == times["activity_task_started_event_attributes"] < times["activity_task_completed_event_attributes"]


def test_task_ids_and_the_count_of_changes_grow(player):
    def change_count():
        return player.describe().workflow_execution_info.state_transition_count

    player.start()
    counts = [change_count()]
    player.signal()
    counts.append(change_count())
    player.complete(player.task(), command("complete_workflow_execution"))
    counts.append(change_count())
    assert 0 < counts[0] < counts[1] < counts[2] == change_count()
    ids = [event.task_id for event in player.history().history.events]
    assert ids == sorted(ids) and 0 < ids[0] < ids[-1]


def test_a_description_names_all_builds_and_the_last_one(player):
    player.start()
    assert attribute(player, "BuildIds") is None
    for build in ["old", 'n"ew', "old", ""]:
        complete_with_build(player, build)
        assert player.describe().workflow_execution_info.most_recent_worker_version_stamp.build_id == build
        player.signal()
    assert attribute(player, "BuildIds") == ["unversioned", "unversioned:old", 'unversioned:n"ew']


def test_the_list_of_builds_fits_into_a_search_attribute(player):
    builds = [letter * 900 for letter in "abc"]
    player.start()
    for build in builds:
        complete_with_build(player, build)
        player.signal()
    assert attribute(player, "BuildIds") == ["unversioned", *(f"unversioned:{build}" for build in builds[:2])]


def test_a_description_names_the_types_of_paused_activities(player):
    player.run(player.schedule("a"), player.schedule("b"), player.schedule("c", activity_type={"name": "Ship"}))
    for activity in "ab":
        player.call("PauseActivity", execution=player.execution, id=activity)
    assert attribute(player, "TemporalPauseInfo") == ["property:activityType=Pack"]
    player.call("UnpauseActivity", execution=player.execution, type="Pack")
    assert attribute(player, "TemporalPauseInfo") is None


def test_a_description_has_no_timeouts_and_no_priority_that_nobody_set(player):
    player.run(player.schedule())
    described = player.describe()
    assert [field.name for field, _ in described.execution_config.ListFields() if field.name.startswith("workflow_")] == []
    assert not described.pending_activities[0].HasField("priority")


def test_events_have_the_id_that_describes_the_namespace(player):
    player.run(command("start_child_workflow_execution", workflow_id=player.name + "-child", workflow_type={"name": "Child"}))
    initiated = player.history().history.events[4].start_child_workflow_execution_initiated_event_attributes
    assert initiated.namespace_id == player.call("DescribeNamespace").namespace_info.id != ""


def test_filters_find_the_builds_and_the_pauses_that_descriptions_show(player):
    def matches(*filters):
        return [player.call("CountWorkflowExecutions", query=f"WorkflowId = '{player.name}' AND {text}").count for text in filters]

    paused = "TemporalPauseInfo = 'property:activityType=Pack'"
    player.start()
    assert matches("BuildIds IS NULL", "BuildIds != 'unversioned'", "BuildIds = ''", paused) == [1, 1, 0, 0]
    player.complete(player.task(), player.schedule("a"))
    assert matches("BuildIds = 'unversioned:build'", "BuildIds IN ('x', 'unversioned')", "BuildIds = 'build'", "BuildIds IS NULL") == [1, 1, 0, 0]
    player.call("PauseActivity", execution=player.execution, id="a")
    assert [run.execution.workflow_id for run in player.call("ListWorkflowExecutions", query=paused).executions].count(player.name) == 1
    player.call("UnpauseActivity", execution=player.execution, type="Pack")
    assert matches(paused, "TemporalPauseInfo IS NOT NULL") == [0, 0]


def test_a_stack_trace_as_the_reason_stops_work(player):
    reason, name = "a line of a stack trace\n" * 1_000, player.name
    activity = {"activity_type": {"name": "charge"}, "task_queue": player.queue, "start_to_close_timeout": {"seconds": 60}}
    for verb in ("RequestCancel", "Terminate"):
        player.call("StartActivityExecution", activity_id=verb + name, **activity)
        player.call(f"{verb}ActivityExecution", activity_id=verb + name, reason=reason)
    assert player.call("DescribeActivityExecution", activity_id="RequestCancel" + name).info.canceled_reason == reason[:4_000]
    absent = [{"workflow_id": f"absent-{number}"} for number in range(9)]
    player.call("StartBatchOperation", job_id=name, reason=reason, executions=absent, max_operations_per_second=0.001, termination_operation={})
    player.call("StopBatchOperation", job_id=name, reason=reason)
