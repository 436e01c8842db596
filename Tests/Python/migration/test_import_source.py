"""`raftoral import` and Temporal's server: credentials, rate limits, the settings of a namespace, and `--undo`."""

import datetime
import itertools
import json
import time

import grpc
import pytest

from access.certificates import make_certificates
from migration.held_import import GO, stop_before_the_release
from migration.moved_schedules import create_schedule, schedule
from support.grpc_proxy import Proxy
from support.nodes import wait_for
from support.temporal_player import Refusal, command, payload, payloads

pytestmark = pytest.mark.long
KEYWORD, INT = 2, 3
RUNNING, TERMINATED = 1, 5
ACTIVITIES = "TASK_QUEUE_TYPE_ACTIVITY"
Code = grpc.StatusCode


def events(player, kind):
    field = f"{kind}_event_attributes"
    return [getattr(event, field) for event in player.history().history.events if event.HasField(field)]


def status(player):
    return player.describe().workflow_execution_info.status


def finish(value):
    return command("complete_workflow_execution", result=payloads(value))


def test_a_source_like_temporal_cloud_gets_only_its_own_credentials(move, tmp_path, monkeypatch):
    there, name = move.there(), move.namespace
    there.call("AddSearchAttributes", search_attributes={"Customer": KEYWORD})
    start = there.start_request(search_attributes={"indexed_fields": {"Customer": payload("ada")}})
    run_id = there.until(lambda _: True, "StartWorkflowExecution", **start).run_id
    move.until_listed(1)
    certs = make_certificates(tmp_path / "certs", NAMES="source.localhost")
    pair = [(certs / file).read_bytes() for file in ("node.key", "node.pem")]
    credentials = grpc.ssl_server_credentials([pair], (certs / "ca.pem").read_bytes(), require_client_auth=True)
    at_source, at_target = set(), set()

    def cloud(call):
        key = call.metadata.pop("authorization", None)
        at_source.add((key, call.metadata.get("temporal-namespace")))
        if key != "Bearer right-secret":
            call.fail(Code.UNAUTHENTICATED)
        if "OperatorService" in call.path:
            call.fail(Code.PERMISSION_DENIED)
        if "Deployment" in call.method or not call.path.startswith("/temporal."):
            call.fail(Code.UNIMPLEMENTED)

    with (
        Proxy(move.source, cloud, credentials) as source,
        Proxy(move.target, lambda call: at_target.add(call.metadata.pop("authorization", None))) as target,
    ):
        move.source, move.target, move.namespace = source.address, target.address, f"{name}-here"
        monkeypatch.setenv("RAFTORAL_TOKEN", "target-secret")
        trust = ["--from-tls-ca", certs / "ca.pem"]
        server = ["--from-tls-server-name", "source.localhost"]
        client = ["--from-tls-cert", certs / "client.pem", "--from-tls-key", certs / "client.key"]
        for incomplete in ([], trust + server, trust + client, server + client):
            assert "--from-tls" in move.run("--check", *incomplete, code=4).err.text
        assert not at_source
        flags = [*trust, *server, *client, "--from-namespace", name, "--allow-rename"]
        move.run("--check", *flags, code=5)
        monkeypatch.setenv("RAFTORAL_FROM_API_KEY", "wrong-secret")
        refused = move.run("--check", *flags, code=5)
        (tmp_path / "key").write_text("right-secret\r\n", encoding="utf-16")
        done = move.run(*GO, *flags, "--from-api-key-file", tmp_path / "key")
    assert "--from-api-key-file" in refused.err.text
    assert "secret" not in refused.out.text + refused.err.text + done.out.text + done.err.text
    assert at_source == {(key, name) for key in (None, "Bearer wrong-secret", "Bearer right-secret")}
    assert at_target == {"Bearer target-secret"}
    assert move.here().describe().workflow_execution_info.execution.run_id == run_id
    assert dict(move.here().call("ListSearchAttributes").custom_attributes) == {"Customer": KEYWORD}


def test_calls_keep_the_rate_and_outlast_a_source_that_throttles(move):
    there = move.there()
    there.start()
    for _ in range(20):
        there.signal()
    move.until_listed(1)
    numbers, failures = itertools.count(), {}

    def hook(call):
        if code := failures.get(next(numbers) % 20):
            call.fail(code)
        if call.method == "GetWorkflowExecutionHistory":
            call.request.maximum_page_size = 2

    with Proxy(move.source, hook) as proxy:
        move.source, began = proxy.address, time.monotonic()
        move.run("--check", "--from-rate", 20)
        # A slow machine only makes the left side larger.
        assert time.monotonic() - began >= (len(proxy.methods) - 2) / 20 > 0.5
        numbers, failures = itertools.count(), {0: Code.RESOURCE_EXHAUSTED, 10: Code.UNAVAILABLE}
        assert "slowing down" in move.run(*GO).err.text
    assert len(events(move.here(), "workflow_execution_signaled")) == 20


def test_answers_without_an_end_stop_the_command(move):
    move.there().start()
    move.until_listed(1)

    def hook(call):
        if call.method != endless:
            return None
        page = call.response()
        page.next_page_token = b"more"
        if endless == "GetWorkflowExecutionHistory":
            page.history.events.add().timer_started_event_attributes.timer_id = "x" * (8 << 20)
        return page

    with Proxy(move.source, hook) as proxy:
        move.source = proxy.address
        for method, words in (("ListSchedules", "repeats a page"), ("GetWorkflowExecutionHistory", "67108864 bytes")):
            endless = method
            stopped = move.run(*GO, code=1)
            assert words in stopped.out.text + stopped.err.text
    assert status(move.there()) == RUNNING


def test_the_namespace_its_deployments_and_its_queues_move(move):
    there, here = move.there(), move.here()
    there.call("UpdateNamespace", update_info={"description": "Orders", "data": {"team": "shop"}})
    there.call("AddSearchAttributes", search_attributes={"Total": INT})
    limit = {"rate_limit": {"requests_per_second": 7}}
    there.call("UpdateTaskQueueConfig", task_queue="order", task_queue_type=ACTIVITIES, update_queue_rate_limit=limit)
    versions = [{"deployment_name": "shop", "build_id": build} for build in ("1.0", "2.0", "3.0")]
    for version in versions:
        options = version | {"worker_versioning_mode": "WORKER_VERSIONING_MODE_VERSIONED"}
        poll = there.begin("PollWorkflowTaskQueue", task_queue={"name": "versioned"}, deployment_options=options)
        there.until(lambda found: found.version_task_queues, "DescribeWorkerDeploymentVersion", deployment_version=version)
        poll.future.cancel()
    for version in versions[:2]:
        there.until(lambda _: True, "SetWorkerDeploymentCurrentVersion", **version)
    there.until(lambda _: True, "SetWorkerDeploymentRampingVersion", percentage=25, **versions[2])
    there.call("UpdateWorkerDeploymentVersionMetadata", deployment_version=versions[0], upsert_entries={"by": payload("ada")})
    there.until(lambda page: page.worker_deployments, "ListWorkerDeployments")
    there.start()
    move.until_listed(1)

    here.call("RegisterNamespace", workflow_execution_retention_period={"seconds": 7200})
    here.call("AddSearchAttributes", search_attributes={"Total": KEYWORD})
    (problem,) = move.report("--check", code=1)["problems"]
    assert problem["kind"] == "setting" and "'Total'" in problem["message"]
    here.call("RemoveSearchAttributes", search_attributes=["Total"])
    stop_before_the_release(move)
    move.run(*GO)

    found = here.call("DescribeNamespace")
    assert (found.namespace_info.description, dict(found.namespace_info.data)) == ("Orders", {"team": "shop"})
    assert found.config.workflow_execution_retention_ttl.seconds == 86400
    assert here.call("ListSearchAttributes").custom_attributes["Total"] == INT
    config = here.call("DescribeTaskQueue", task_queue=here.queue, task_queue_type=ACTIVITIES, report_config=True).config
    assert config.queue_rate_limit.rate_limit.requests_per_second == 7
    routing = here.call("DescribeTaskQueue", task_queue={"name": "versioned"}).versioning_info
    assert (routing.current_version, routing.ramping_version, routing.ramping_version_percentage) == ("shop.2.0", "shop.3.0", 25)
    old = here.call("DescribeWorkerDeploymentVersion", deployment_version=versions[0]).worker_deployment_version_info
    assert old.HasField("drainage_info") and old.metadata.entries["by"].data == b'"ada"'


def test_a_schedule_acts_once_for_each_time_across_the_move(move):
    there, here = move.there("tick"), move.here("tick")
    create_schedule(there, 1, "BUFFER_ALL", notes="mine", limited_actions=True, remaining_actions=6)
    there.complete(there.task(), finish("first"))
    schedule(there, lambda found: found.info.action_count == 2 and found.info.buffer_size > 0)
    move.until_listed(2)
    stop_before_the_release(move)
    assert schedule(there).schedule.state.paused and schedule(here).schedule.state.paused
    move.run(*GO)

    # The waiting times stay behind the moved run.
    moved = schedule(here, lambda found: found.info.buffer_size > 0)
    assert (moved.info.action_count, moved.schedule.state.remaining_actions, moved.schedule.state.notes) == (2, 4, "mine")
    for _ in range(5):
        task = here.task()
        start = task.history.events[0].workflow_execution_started_event_attributes
        assert start.last_completion_result.payloads[0].data == b'"first"'
        here.complete(task, command("fail_workflow_execution", failure={"message": "no"}))
    ids = [run.execution.workflow_id for run in here.call("ListWorkflowExecutions").executions]
    times = sorted(datetime.datetime.fromisoformat(name.removeprefix("tick-")).timestamp() for name in ids)
    assert times == [times[0] + step for step in range(6)]
    assert schedule(here).schedule.state.remaining_actions == 0
    assert schedule(there).info.action_count == 2


def test_a_query_moves_only_the_schedules_of_its_runs(move):
    for name in ("chosen", "other"):
        create_schedule(move.there(name))
    create_schedule(move.there("resting"), paused=True, notes="holiday")
    assert move.report("--check", "--query", "WorkflowType = 'chosen' AND WorkflowId = 'a'")["schedules"] == 0
    assert move.report(*GO, "--query", "WorkflowType != 'other'")["schedules"] == 2
    assert [schedule(move.there(name)).schedule.state.paused for name in ("chosen", "other")] == [True, False]
    listed = move.here().call("ListSchedules").schedules
    states = {entry.schedule_id: (entry.info.paused, entry.info.notes) for entry in listed}
    assert states == {"chosen": (False, ""), "resting": (True, "holiday")}
    create_schedule(move.here("other"))
    assert "'other' exists here" in move.report("--check", code=1)["problems"][0]["message"]
    assert "cannot be undone" in move.run("--undo", "--yes", code=1).err.text


def begin_family(move):
    """A parent with a child of each close policy. All of them are idle."""
    parent, children = move.there("parent"), [move.there(name) for name in ("TERMINATE", "REQUEST_CANCEL", "ABANDON")]
    starts = [child.start_request(parent_close_policy=f"PARENT_CLOSE_POLICY_{child.name}") for child in children]
    parent.run(*(command("start_child_workflow_execution", **start) for start in starts))
    for player in (*children, parent):
        player.complete(player.task())
    return parent, children


def check_family(parent, children):
    for child in children:
        assert not events(child, "workflow_execution_cancel_requested")
        child.complete(child.task(), finish(child.name))
    wait_for("the results of the children", lambda: len(events(parent, "child_workflow_execution_completed")) == 3)
    assert len(events(parent, "start_child_workflow_execution_initiated")) == 3


def test_undo_resumes_each_run_once_although_it_is_killed_after_each_change(move):
    parent, children = begin_family(move)
    order, fresh, cron, late = (move.there(name) for name in ("order", "fresh", "cron", "late"))
    order.run(*(order.schedule(name, retry_policy={"maximum_attempts": 1}) for name in "ab"))
    order.signal()
    done = order.activity_task()
    order.call("RespondActivityTaskCompleted", task_token=done.task_token)
    fresh.start()
    cron.start(cron_schedule="0 0 29 2 *")
    late.start(workflow_start_delay={"seconds": 3600}, input=payloads("late"))
    for player in (fresh, cron):
        player.signal()
    create_schedule(move.there("tick"), notes="mine")
    move.until_listed(8)
    players, undoing, seen = [parent, *children, order, fresh, cron, late], [], set()

    def hook(call):
        if undoing and call.method.startswith(("Reset", "Start", "Signal", "Patch")) and call.data not in seen:
            victim, response = undoing[-1], call.forward()
            seen.add(call.data)
            victim.process.kill()
            return response
        return None

    with Proxy(move.source, hook) as proxy:
        move.source = proxy.address
        stop_before_the_release(move)
        assert {status(player) for player in players} == {TERMINATED}
        while not undoing or undoing[-1].wait() < 0:
            undoing.append(move.launch("--undo", "--yes", "--json"))
    assert len(undoing) > 3 and undoing[-1].wait() == 0, undoing[-1].out.text + undoing[-1].err.text
    assert json.loads(undoing[-1].out.text)["outcome"] == "undone"
    assert {status(player) for player in players} == {RUNNING}
    move.until_listed(16)
    assert not move.here().call("ListWorkflowExecutions").executions and not move.here().call("ListSchedules").schedules
    assert schedule(move.there("tick"), lambda found: not found.schedule.state.paused).schedule.state.notes == "mine"
    assert [len(events(player, "workflow_execution_signaled")) for player in (order, fresh, cron)] == [1, 1, 1]
    assert [open.activity_id for open in order.describe().pending_activities] == list({"a", "b"} - {done.activity_id})
    assert order.activity_task().attempt == 1
    assert events(cron, "workflow_execution_started")[0].cron_schedule == "0 0 29 2 *"
    (start,) = events(late, "workflow_execution_started")
    assert 1800 < start.first_workflow_task_backoff.seconds <= 3601 and start.input.payloads[0].data == b'"late"'
    check_family(parent, children)


def test_undo_takes_back_what_the_fence_of_a_parent_has_done_to_its_children(move):
    parent, children = begin_family(move)
    move.until_listed(4)

    def hook(call):
        if call.method == "TerminateWorkflowExecution" and call.request.workflow_execution.workflow_id != "parent":
            call.fail(Code.DATA_LOSS)

    with Proxy(move.source, hook) as proxy:
        move.source = proxy.address
        move.run(*GO, code=1)
        children[0].history("workflow_execution_terminated")
        children[1].history("workflow_execution_cancel_requested")
        report = move.report("--undo", "--yes")
    assert report["running"] == 3 and "'parent' is reset, so it cannot signal" in report["warnings"][0]
    signal = {"execution": children[0].execution, "signal_name": "go", "child_workflow_only": True}
    parent.complete(parent.task(), command("signal_external_workflow_execution", **signal))
    parent.history("signal_external_workflow_execution_failed")
    children[2].signal()
    check_family(parent, children)


def test_undo_resumes_runs_that_wait_for_their_retry(move):
    parent, child, alone = (move.there(name) for name in ("parent", "child", "alone"))
    retry = {"retry_policy": {"initial_interval": {"seconds": 3600}}}
    fail = command("fail_workflow_execution", failure={"message": "no"})
    parent.run(command("start_child_workflow_execution", **child.start_request(**retry)))
    child.complete(child.task(), fail)
    child.signal()
    alone.run(fail, **retry)
    move.until_listed(5)
    stop_before_the_release(move)
    assert move.report("--undo", "--yes")["running"] == 3
    assert status(alone) == RUNNING and events(alone, "workflow_execution_started")[0].continued_failure.message == "no"
    assert len(events(child, "workflow_execution_signaled")) == 1
    child.complete(child.task(), finish("done"))
    parent.history("child_workflow_execution_completed")


def test_undo_keeps_the_copy_of_a_run_that_the_source_cannot_resume(move, tmp_path):
    there = move.there()
    there.start()
    move.until_listed(1)
    stop_before_the_release(move)
    other = there.start().run_id
    assert "the import is from" in move.run("--undo", "--yes", "--from", tmp_path, code=1).err.text
    (problem,) = move.report("--undo", "--yes", code=1)["problems"]
    assert problem["workflow_id"] == "order" and "another run" in problem["message"]
    assert there.describe().workflow_execution_info.execution.run_id == other
    assert not isinstance(move.here().attempt("DescribeWorkflowExecution", execution=there.execution), Refusal)
