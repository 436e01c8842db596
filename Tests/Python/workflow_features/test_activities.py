"""Activities without a workflow, by raw calls and by the commands."""

import contextlib
import itertools
import json
import sqlite3

import pytest
from grpc import StatusCode
from temporalio.api.enums.v1 import ActivityExecutionStatus, PendingActivityState, TimeoutType
from temporalio.api.errordetails.v1 import ActivityExecutionAlreadyStartedFailure

from support.many_runs import LoadedNode
from support.nodes import Processes, leader_and_followers, wait_for
from support.temporal_player import LONG, SHORT, Player, Refusal, payload, payloads

FAILURE = {"message": "no", "application_failure_info": {"type": "Busy"}}
AT_ONCE = {"initial_interval": {"nanos": 1_000_000}}
numbers = itertools.count()


class Jobs(Player):
    """Its activity id and its task queue have the name of the scene."""

    def request(self, **fields):
        usual = {"activity_id": self.name, "activity_type": {"name": "Pack"}, "task_queue": self.queue}
        return usual | {"start_to_close_timeout": LONG} | fields

    def add(self, **fields):
        return self.call("StartActivityExecution", **self.request(**fields))

    def do(self, verb, **fields):
        """The status code of a call about the activity."""
        method = "UpdateActivityExecutionOptions" if verb == "Update" else f"{verb}ActivityExecution"
        return getattr(self.attempt(method, **{"activity_id": self.name} | fields), "code", StatusCode.OK)

    def found(self, **fields):
        parts = dict.fromkeys(["include_input", "include_outcome", "include_heartbeat_details", "include_last_failure"], True)
        return self.call("DescribeActivityExecution", **{"activity_id": self.name} | parts | fields)

    def state(self):
        info = self.found().info
        if info.run_state:
            return PendingActivityState.Name(info.run_state).removeprefix("PENDING_ACTIVITY_STATE_")
        return ActivityExecutionStatus.Name(info.status).removeprefix("ACTIVITY_EXECUTION_STATUS_")

    def outcome(self, **fields):
        fields = {"activity_id": self.name} | fields
        return self.until(lambda found: found.HasField("outcome"), "PollActivityExecution", **fields).outcome

    def finish(self, task):
        self.call("RespondActivityTaskCompleted", task_token=task.task_token, result=payloads(task.activity_id))

    def fail(self, task):
        self.call("RespondActivityTaskFailed", task_token=task.task_token, failure=FAILURE)

    def backlog(self):
        found = self.call("DescribeTaskQueue", task_queue=self.queue, task_queue_type=2, report_stats=True)
        return found.stats.approximate_backlog_count

    def listed(self, query="", **fields):
        query = f"TaskQueue = '{self.name}'" + (query and f" AND {query}")
        return [row.activity_id for row in self.call("ListActivityExecutions", query=query, **fields).executions]

    def total(self, query="", **fields):
        return self.call("CountActivityExecutions", query=query, **fields).count


@pytest.fixture(scope="module")
def loaded(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("activities"))
    try:
        yield LoadedNode(processes, "--min-retention", "1s")
    finally:
        processes.end_all()


@pytest.fixture
def jobs(loaded):
    return Jobs(loaded.node.channel, f"job-{next(numbers)}")


def test_it_is_retried_with_its_heartbeat_and_keeps_its_result(jobs):
    run = jobs.add(input=payloads("in"), retry_policy=AT_ONCE, header={"fields": {"h": payload(1)}}).run_id
    task = jobs.activity_task()
    assert (task.activity_run_id, task.workflow_execution.workflow_id, task.workflow_type.name) == (run, "", "")
    jobs.call("RecordActivityTaskHeartbeatById", activity_id=jobs.name, details=payloads("half"))
    jobs.fail(task)
    again = jobs.activity_task()
    assert (again.attempt, again.heartbeat_details.payloads[0].data, again.input, again.header) == (2, b'"half"', task.input, task.header)
    assert jobs.attempt("RespondActivityTaskCompleted", task_token=task.task_token).code == StatusCode.NOT_FOUND
    waiting = jobs.begin("PollActivityExecution", activity_id=jobs.name, run_id=run)
    jobs.call("RespondActivityTaskCompletedById", activity_id=jobs.name, run_id=run, result=payloads("out"))
    assert waiting.response().outcome.result.payloads[0].data == b'"out"'
    found = jobs.found()
    assert (jobs.state(), found.info.attempt, found.info.total_heartbeat_count, found.info.last_failure.message) == ("COMPLETED", 2, 1, "no")
    bare = jobs.call("DescribeActivityExecution", activity_id=jobs.name)
    assert found.input == task.input and not bare.HasField("input") and not bare.HasField("outcome")


def test_ids_follow_their_policies_and_a_repeated_start_begins_nothing(jobs):
    first = jobs.add(request_id="first")
    refusal, details = jobs.attempt("StartActivityExecution", **jobs.request()), ActivityExecutionAlreadyStartedFailure()
    assert refusal.details[0].Unpack(details) and (details.run_id, details.start_request_id) == (first.run_id, "first")
    attaching = {"on_conflict_options": {"attach_request_id": True, "attach_links": True}, "links": [{"batch_job": {"job_id": "j"}}]}
    second = jobs.add(request_id="second", id_conflict_policy=2, **attaching)
    assert (first.started, second.started, second.run_id, len(jobs.found().info.links)) == (True, False, first.run_id, 1)
    jobs.finish(jobs.activity_task())
    assert {jobs.add(request_id=name).run_id for name in ("first", "second")} == {first.run_id}
    for policy in (2, 3):
        assert jobs.attempt("StartActivityExecution", **jobs.request(id_reuse_policy=policy)).code == StatusCode.ALREADY_EXISTS
    third = jobs.add()
    assert jobs.found().run_id == third.run_id != first.run_id and jobs.found(run_id=first.run_id).HasField("outcome")


def test_attached_links_are_bounded(jobs):
    jobs.add()
    for number in range(21):
        links = [{"batch_job": {"job_id": f"{number}-{place}"}} for place in range(10)]
        fields = jobs.request(id_conflict_policy=2, on_conflict_options={"attach_links": True}, links=links)
        assert isinstance(jobs.attempt("StartActivityExecution", **fields), Refusal) == (number == 20)
    assert len(jobs.found().info.links) == 200


def test_no_call_for_one_kind_reaches_the_other(jobs):
    activity, workflow = jobs.add().run_id, jobs.start().run_id
    for execution in {"run_id": activity}, {"workflow_id": jobs.name, "run_id": activity}:
        assert jobs.attempt("DescribeWorkflowExecution", execution=execution).code == StatusCode.NOT_FOUND
        assert jobs.attempt("GetWorkflowExecutionHistory", execution=execution).code == StatusCode.NOT_FOUND
        for method in ("TerminateWorkflowExecution", "DeleteWorkflowExecution", "RequestCancelWorkflowExecution"):
            assert jobs.attempt(method, workflow_execution=execution).code == StatusCode.NOT_FOUND
        reset = jobs.attempt("ResetWorkflowExecution", workflow_execution=execution, workflow_task_finish_event_id=2)
        assert reset.code == StatusCode.NOT_FOUND
    assert {jobs.do(verb, run_id=workflow) for verb in ("Describe", "Poll", "Terminate", "Delete", "Pause")} == {StatusCode.NOT_FOUND}
    assert jobs.attempt("RespondWorkflowTaskCompleted", task_token=jobs.activity_task().task_token).code == StatusCode.NOT_FOUND
    assert jobs.listed() == [jobs.name] and jobs.call("CountWorkflowExecutions", query=f"TaskQueue = '{jobs.name}'").count == 1
    jobs.terminate()
    assert jobs.state() == "STARTED"


def test_cancellation_termination_and_deletion(jobs):
    jobs.add()
    assert [jobs.do("RequestCancel", request_id=name, reason="why") for name in "aab"] == [StatusCode.OK] * 2 + [StatusCode.FAILED_PRECONDITION]
    assert jobs.outcome().failure.canceled_failure_info.details.payloads[0].data == b'"why"' and jobs.backlog() == 0
    jobs.add()
    task = jobs.activity_task()
    jobs.do("RequestCancel")
    assert jobs.call("RecordActivityTaskHeartbeat", task_token=task.task_token).cancel_requested
    assert jobs.do("Pause") == jobs.do("Reset") == StatusCode.FAILED_PRECONDITION
    jobs.fail(task)
    assert jobs.state() == "FAILED"
    run = jobs.add().run_id
    assert [jobs.do("Terminate", request_id=name, reason="stop") for name in "aab"] == [StatusCode.OK] * 2 + [StatusCode.FAILED_PRECONDITION]
    assert jobs.outcome().failure.message == "stop" and jobs.outcome().failure.HasField("terminated_failure_info")
    assert jobs.do("Delete", run_id=run) == StatusCode.OK
    assert jobs.do("Describe") == StatusCode.NOT_FOUND and len(jobs.listed()) == 2


def test_the_delay_holds_through_controls_and_can_be_shortened(jobs):
    jobs.add(start_delay=LONG, schedule_to_close_timeout=LONG)
    assert [jobs.do(verb) for verb in ("Pause", "Unpause", "Reset")] == [StatusCode.OK] * 3
    info = jobs.found().info
    assert jobs.backlog() == 0 and info.next_attempt_schedule_time == info.execution_time
    assert info.expiration_time.seconds - info.schedule_time.seconds == 7_200
    shorten = {"activity_options": {"start_delay": SHORT}, "update_mask": {"paths": ["start_delay"]}}
    assert jobs.do("Update", **shorten) == StatusCode.OK
    task = jobs.activity_task()
    assert task.started_time.ToMilliseconds() >= info.schedule_time.ToMilliseconds() + 100
    assert jobs.do("Update", **shorten) == StatusCode.FAILED_PRECONDITION


def test_pause_reset_and_another_queue(jobs):
    jobs.add(retry_policy={"initial_interval": LONG})
    assert [jobs.do("Pause", request_id=name) for name in "aab"] == [StatusCode.OK] * 2 + [StatusCode.FAILED_PRECONDITION]
    assert (jobs.state(), jobs.backlog()) == ("PAUSED", 0)
    assert (jobs.listed("ExecutionStatus = 'Paused'"), jobs.listed("ExecutionStatus = 'Running'")) == ([jobs.name], [])
    assert [jobs.do("Unpause") for _ in range(2)] == [StatusCode.OK, StatusCode.FAILED_PRECONDITION]
    jobs.fail(jobs.activity_task())
    assert jobs.found().info.attempt == 2 and jobs.do("Reset") == StatusCode.OK
    task = jobs.activity_task()
    jobs.do("Reset")
    assert task.attempt == 1 and jobs.call("RecordActivityTaskHeartbeat", task_token=task.task_token).activity_reset
    jobs.fail(task)
    assert jobs.listed() == [jobs.name]
    jobs.queue = {"name": jobs.name + "-other"}
    jobs.do("Update", activity_options={"task_queue": jobs.queue}, update_mask={"paths": ["task_queue.name"]})
    assert jobs.activity_task().attempt == 1
    assert jobs.listed() == [] and jobs.total(f"TaskQueue = '{jobs.name}-other'") == 1


def test_timeouts_end_it_also_while_it_is_paused(jobs):
    jobs.add(start_to_close_timeout=SHORT, retry_policy={"maximum_attempts": 1})
    jobs.activity_task()
    assert jobs.outcome().failure.timeout_failure_info.timeout_type == TimeoutType.TIMEOUT_TYPE_START_TO_CLOSE
    jobs.add(start_delay=LONG, schedule_to_close_timeout=SHORT)
    jobs.do("Pause")
    jobs.do("Update", update_mask={"paths": ["start_delay"]})
    assert jobs.outcome().failure.timeout_failure_info.timeout_type == TimeoutType.TIMEOUT_TYPE_SCHEDULE_TO_CLOSE
    assert jobs.state() == "TIMED_OUT"


def test_long_polls_wait_for_a_change_and_end_empty(jobs):
    run = jobs.add().run_id
    after = {"activity_id": jobs.name, "run_id": run, "long_poll_token": jobs.found().long_poll_token}
    idle = [jobs.begin("DescribeActivityExecution", within=2, **after), jobs.begin("PollActivityExecution", within=2, activity_id=jobs.name)]
    # On a busy machine the deadline may come before the empty answer.
    assert all(isinstance(call.peek(), Refusal) or call.peek().ByteSize() == 0 for call in idle)
    waiting = jobs.begin("DescribeActivityExecution", **after)
    jobs.activity_task()
    assert waiting.response().info.last_worker_identity == "player"
    assert jobs.do("Describe", **after | {"long_poll_token": b"x"}) == jobs.do("Describe", **after | {"run_id": ""}) == StatusCode.INVALID_ARGUMENT


def test_priorities_and_limits_of_the_queue_apply(jobs, loaded):
    loaded.command("limit", "set", "--queue", jobs.name, "1")
    for key in (5, 1, 3):
        jobs.add(activity_id=f"{jobs.name}-{key}", priority={"priority_key": key})
    for key, left in (1, 2), (3, 1), (5, 0):
        task = jobs.activity_task()
        assert (task.priority.priority_key, jobs.backlog()) == (key, left)
        jobs.finish(task)


@pytest.mark.parametrize(
    "fields, words",
    [
        ({"activity_id": ""}, "activityId"), ({"activity_type": None}, "activityType"), ({"task_queue": None}, "taskQueue"),
        ({"start_to_close_timeout": None}, "StartToCloseTimeout"), ({"start_delay": {"seconds": -1}}, "negative"),
        ({"id_reuse_policy": 9}, "id_reuse_policy"), ({"priority": {"priority_key": -1}}, "priority"),
        ({"retry_policy": {"maximum_attempts": -1}}, "MaximumAttempts"), ({"input": payloads("x" * (2 << 20))}, "size"),
        ({"search_attributes": {"indexed_fields": {"a": {"data": b"?"}}}}, "search attribute"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)  # fmt: skip
def test_wrong_starts_are_refused(jobs, fields, words):
    refusal = jobs.attempt("StartActivityExecution", **jobs.request(**fields))
    assert refusal.code == StatusCode.INVALID_ARGUMENT and words in refusal.message, refusal


def test_filters_and_batch_jobs(jobs, loaded):
    for number in range(4):
        attributes = {"indexed_fields": {"Size": payload(number)}}
        jobs.add(activity_id=f"{jobs.name}-{number}", activity_type={"name": "AB"[number % 2]}, search_attributes=attributes)
    jobs.start(workflow_id=f"{jobs.name}-0")
    assert jobs.listed("ActivityType = 'A' AND Size > 0") == jobs.listed(f"ActivityId = '{jobs.name}-2'") == [f"{jobs.name}-2"]
    assert "did you mean ActivityType" in jobs.attempt("CountActivityExecutions", query="ActivityTyp = 'A'").message
    job = ("--activities", "--reason", "old", "--yes", "--wait")
    loaded.command("batch", "start", "cancel", "--id", f"{jobs.name}-0", *job)
    assert "3 of 3 runs done, 0 failed" in loaded.command("batch", "start", "terminate", "--query", f"TaskQueue = '{jobs.name}'", *job)
    groups = jobs.call("CountActivityExecutions", query=f"TaskQueue = '{jobs.name}' GROUP BY ExecutionStatus").groups
    assert {group.group_values[0].data: group.count for group in groups} == {b'"Canceled"': 1, b'"Terminated"': 3}
    loaded.command("batch", "start", "delete", "--query", f"TaskQueue = '{jobs.name}'", *job)
    assert jobs.listed() == [] and not jobs.describe(workflow_id=f"{jobs.name}-0").workflow_execution_info.HasField("close_time")


def test_the_commands_and_the_diagnosis(jobs, loaded):
    def activity(*words):
        return loaded.command("activity", *words)

    activity("start", "--type", "Ship", "--task-queue", jobs.name, "--id", jobs.name, "--input", '{"n":1}', "--priority", "2")
    for _ in range(2):
        jobs.fail(jobs.activity_task())
    assert 'stuck: Activity Ship keeps failing: Busy "no"' in activity("describe", jobs.name)
    overview = json.loads(loaded.processes.run("status", "--output", "json", "--address", loaded.node.address)[1])
    [problem] = [problem for problem in overview["problems"] if problem["workflowID"] == jobs.name]
    assert problem["isOfActivities"] and "activit" in overview["verdict"] and overview["stuckActivityCount"] > 0
    assert jobs.name in activity("list", "--query", problem["query"]) and activity("count", "--query", problem["query"]) == "1\n"
    for verb in ("pause", "unpause", "reset"):
        activity(verb, jobs.name)
    jobs.finish(jobs.activity_task())
    assert json.loads(activity("result", jobs.name)) == jobs.name
    assert json.loads(activity("describe", jobs.name, "--output", "json"))["input"] == [{"n": 1}]
    for verb, word in ("cancel", "canceled"), ("terminate", "terminated"):
        activity("start", "--type", "Ship", "--task-queue", jobs.name, "--id", jobs.name, "--delay", "1h")
        assert "waits for its start time" in activity("describe", jobs.name)
        activity(verb, jobs.name)
        code, _, err = loaded.processes.run("activity", "result", jobs.name, "--address", loaded.node.address)
        assert code == 1 and word in err
    activity("delete", jobs.name)
    assert loaded.processes.run("activity", "describe", jobs.name, "--address", loaded.node.address)[0] == 3


def test_they_are_read_from_disk_expire_and_go_with_their_namespace(processes, tmp_path):
    loaded = LoadedNode(processes, "--min-retention", "1s")
    jobs, short = Jobs(loaded.node.channel, "job"), {"namespace": "short"}
    loaded.command("namespace", "create", "short", "--retention", "1s")
    run = jobs.add(input=payloads("kept"), request_id="first").run_id
    for name in ("ends", "stays"):
        jobs.add(activity_id=name, **short)
    jobs.do("Terminate", activity_id="ends", **short)
    loaded.restart()
    jobs.channel = loaded.node.channel
    assert jobs.add(request_id="first").run_id == run and jobs.activity_task().input.payloads[0].data == b'"kept"'
    jobs.call("RespondActivityTaskCompletedById", activity_id="job", result=payloads(1))
    wait_for("the ended one is deleted", lambda: loaded.metric("raftoral_workflow_runs") == 2)
    assert jobs.total(**short) == 1 and jobs.add(activity_id="ends", id_reuse_policy=3, **short).started

    def backed_up(name):
        loaded.command("backup", "--out", tmp_path / name)
        with contextlib.closing(sqlite3.connect(tmp_path / name)) as backup:
            return sorted(backup.execute("SELECT namespace, kind, workflow_id FROM executions")), backup.execute("SELECT count(*) FROM run_states").fetchone()[0]

    assert backed_up("before")[0] == [("default", "activity", "job"), ("short", "activity", "ends"), ("short", "activity", "stays")]
    loaded.command("namespace", "delete", "short", "--yes")
    loaded.restart()
    jobs.channel = loaded.node.channel
    assert jobs.outcome().result.payloads[0].data == b"1" and backed_up("after") == ([("default", "activity", "job")], 1)


def test_a_new_leader_continues_them(processes):
    nodes = processes.cluster(3)
    leader, (one, other) = leader_and_followers(nodes)
    jobs = Jobs(one.channel, "job")
    names = [f"job-{number}" for number in range(10)]
    for name in names:
        jobs.add(activity_id=name)
    held = jobs.activity_task()
    waiting = Jobs(other.channel, "job").begin("PollActivityExecution", activity_id=held.activity_id, run_id=held.activity_run_id)
    leader.end()
    jobs.until(lambda found: found.count == 10, "CountActivityExecutions")
    tasks = [held] + [jobs.activity_task() for _ in names[1:]]
    for task in tasks:
        jobs.finish(task)
    assert sorted(task.activity_id for task in tasks) == names and jobs.total("ExecutionStatus = 'Completed'") == 10
    waiting.peek()
    assert json.loads(jobs.outcome(activity_id=held.activity_id).result.payloads[0].data) == held.activity_id
