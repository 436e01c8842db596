"""Schedules and time zones on real nodes."""

import json
import pathlib
import shutil

import grpc

from support.nodes import failure, free_port, leader_and_followers, wait_for, wait_for_voters
from support.public_api import Caller

ZONES = pathlib.Path("/usr/share/zoneinfo")
ACTION = {"workflow_id": "w", "workflow_type": {"name": "T"}, "task_queue": {"name": "q"}}
HOUR = 3600


def create(call, name, cron="@daily", action=ACTION, **fields):
    schedule = {"spec": {"cron_string": [cron]}, "action": {"start_workflow": action}}
    return call("CreateSchedule", schedule_id=name, schedule=schedule, **fields)


def keyword(text):
    return {"indexed_fields": {"Shop": {"metadata": {"encoding": b"json/plain"}, "data": json.dumps(text).encode()}}}


def listed(call, query="", **fields):
    return [entry.schedule_id for entry in call("ListSchedules", query=query, **fields).schedules]


def hour_of_last_time(call, name):
    """In UTC."""
    return call("DescribeSchedule", schedule_id=name).info.future_action_times[-1].seconds // HOUR % 24


def zone_database(folder, release, zone):
    """It has only the zone `Here`, with the rules of a real one."""
    folder.mkdir()
    shutil.copy(ZONES / zone, folder / "Here")
    (folder / "tzdata.zi").write_text(f"# version {release}\n")
    return ("env", f"TZDIR={folder}")


def test_the_commands_run_a_swift_workflow(processes):
    (node,) = processes.cluster(1)

    def command(*words):
        code, out, err = processes.run(*words, "--address", node.address)
        assert code == 0, err
        return out

    def view():
        return json.loads(command("schedule", "describe", "sums", "--output", "json"))

    flags = ("--type", "fibonacci", "--input", '{"n":10}', "--cron", "0 6 * * MON", "--time-zone", "Asia/Tokyo", "--paused")
    assert command("schedule", "create", "sums", *flags) == "✓ schedule sums is created\n"
    command("schedule", "backfill", "sums", "--from", "2026-01-01T00:00:00Z", "--to", "2026-01-12T06:00:00+09:00")
    wait_for("two runs have ended", lambda: [action["status"] for action in view()["recent"]] == ["completed"] * 2)
    assert "55" in command("workflow", "result", "sums-2026-01-11T21:00:00Z")
    command("schedule", "trigger", "sums")
    wait_for("the third run", lambda: view()["details"]["started"] == 3)
    assert "T21:00:00Z" in command("schedule", "unpause", "sums")
    command("schedule", "pause", "sums", "--reason", "repair \x1b[31m")
    lines = command("schedule", "describe", "sums").splitlines()
    assert lines[0].startswith("sums: paused, repair ") and "\x1b" not in lines[0]
    assert lines[1:3] == ["times 0 0 6 * * 1 *", "time zone Asia/Tokyo"]
    assert command("schedule", "list").splitlines()[1].split()[:3] == ["sums", "fibonacci", "paused"]
    command("schedule", "delete", "sums")
    code, _, err = processes.run("schedule", "delete", "sums", "--address", node.address)
    assert code != 0 and "schedule not found for ID: sums" in err


def test_mistakes_are_refused(processes):
    (node,) = processes.cluster(1)
    call = Caller(node)
    cases = [
        ({"cron": "0 25 * * *"}, "cron_string[0], hour: '25'"),
        ({"cron": "TZ=Europe/Nowhere @daily"}, "timezone_name: unknown time zone 'Europe/Nowhere'"),
        ({"cron": "TZ=Europe @daily"}, "unknown time zone"),
        ({"cron": "TZ=../zoneinfo/Europe/Berlin @daily"}, "unknown time zone"),
        ({"action": ACTION | {"workflow_id": "w" * 990}}, "WorkflowId length exceeds limit"),
        ({"action": ACTION | {"task_queue": {"name": "raftoral/functions"}}}, "'T' is not registered in the namespace"),
        ({"action": ACTION | {"cron_schedule": "@daily"}}, "put the times into the spec"),
        ({"initial_patch": {"backfill_request": [{"start_time": {"seconds": 5}}]}}, "backfill_request[0]"),
    ]
    for fields, expected in cases:
        error = failure(lambda fields=fields: create(call, "s", **fields))
        assert error.code() == grpc.StatusCode.INVALID_ARGUMENT and expected in error.details(), error.details()
    assert "unknown time zone" in failure(lambda: call.start(cron_schedule="CRON_TZ=Mars/Olympus 0 9 * * *")).details()
    assert listed(call) == []


def test_lists_have_filters_and_pages_and_stay_in_their_namespace(processes):
    (node,) = processes.cluster(1)
    call = Caller(node)
    call("RegisterNamespace", namespace="shop", workflow_execution_retention_period={"seconds": 24 * HOUR})
    create(call, "a1", namespace="shop")
    for name in ("a1", "a2", "b'3"):
        create(call, name, search_attributes=keyword(name[0]))
    call("PatchSchedule", schedule_id="a2", patch={"pause": "rest"})
    assert listed(call, "Shop = 'a'") == listed(call, "ScheduleId STARTS_WITH 'a'") == ["a2", "a1"]
    assert listed(call, "TemporalSchedulePaused = false AND ScheduleId != 'b''3'") == ["a1"]
    first = call("ListSchedules", maximum_page_size=2)
    assert listed(call, next_page_token=first.next_page_token) == ["a1"]
    assert [call("CountSchedules", **fields).count for fields in ({}, {"query": "Shop = 'b'"}, {"namespace": "shop"})] == [3, 1, 1]
    assert "schedules have no 'WorkflowType'" in failure(lambda: listed(call, "WorkflowType = 'T'")).details()
    for query in ("ScheduleID = 'a1'", "Paused = true"):
        assert "did you mean" in failure(lambda query=query: listed(call, query)).details()
    call("DeleteSchedule", schedule_id="a1")
    assert (listed(call), listed(call, namespace="shop")) == (["b'3", "a2"], ["a1"])
    assert processes.run("namespace", "delete", "shop", "--yes", "--address", node.address)[0] == 0
    call("RegisterNamespace", namespace="shop", workflow_execution_retention_period={"seconds": 24 * HOUR})
    assert listed(call, namespace="shop") == []


def test_nodes_with_different_zone_files_agree_and_take_the_latest_release(processes, tmp_path):
    first = processes.node("--bootstrap", prefix=zone_database(tmp_path / "old", "2025a", "Asia/Tokyo")).wait_until_running()
    prefixes = [zone_database(tmp_path / "new", "2025b", "Asia/Dubai"), ("env", f"TZDIR={tmp_path / 'none'}")]
    nodes = [first] + [processes.node("--peers", first.address, prefix=prefix).wait_until_running() for prefix in prefixes]
    wait_for_voters(first, 3)

    def lead(node):
        def leads():
            if leader_and_followers(nodes)[0] is node:
                return True
            processes.run("cluster", "transfer-leader", node.status().node_id, "--address", node.address)
            return False

        wait_for("the node leads", leads)

    lead(first)
    create(Caller(first), "s", "TZ=Here 0 12 * * *")
    name = Caller(nodes[2]).start(cron_schedule="CRON_TZ=Here 0 12 * * *")
    times = {Caller(node)("DescribeWorkflowExecution", execution={"workflow_id": name}).workflow_execution_info.execution_time.seconds for node in nodes}
    assert len(times) == 1 and times.pop() // HOUR % 24 == 3
    lead(nodes[1])
    wait_for("the later release counts", lambda: [hour_of_last_time(Caller(node), "s") for node in nodes] == [8] * 3)
    lead(first)
    create(Caller(first), "t", "TZ=Here 0 12 * * *")
    assert [hour_of_last_time(Caller(node), name) for node in nodes for name in "st"] == [8] * 6


def test_a_description_has_no_defaults_and_can_be_sent_back(processes):
    call = Caller(processes.cluster(1)[0])
    create(call, "s", "0 9 L * *", action=ACTION | {"retry_policy": {"maximum_attempts": 3}})
    schedule = call("DescribeSchedule", schedule_id="s").schedule
    schedule.action.start_workflow.retry_policy.initial_interval.seconds = 300
    call("UpdateSchedule", schedule_id="s", schedule=schedule)
    assert call("DescribeSchedule", schedule_id="s").schedule == schedule


def test_a_child_takes_a_zone_that_the_cluster_has_not_used(processes):
    (node,) = processes.cluster(1)
    call = Caller(node)

    def start_child(zone):
        child = {"workflow_id": zone, "workflow_type": {"name": "T"}, "cron_schedule": f"CRON_TZ={zone} 0 12 * * *"}
        command = {"command_type": "COMMAND_TYPE_START_CHILD_WORKFLOW_EXECUTION", "start_child_workflow_execution_command_attributes": child}
        call("RespondWorkflowTaskCompleted", task_token=call.poll(call.start()).task_token, commands=[command])

    start_child("Asia/Tokyo")
    child = call("DescribeWorkflowExecution", execution={"workflow_id": "Asia/Tokyo"}).workflow_execution_info
    assert child.execution_time.seconds % (24 * HOUR) == 3 * HOUR
    assert "unknown time zone 'Asia/Nowhere'" in failure(lambda: start_child("Asia/Nowhere")).details()


def test_schedules_survive_a_restart_a_backup_and_a_recovery(processes, tmp_path):
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    call = Caller(node)
    create(call, "s", "TZ=Asia/Tokyo 0 12 1 1 * 2099", search_attributes=keyword("a"))

    def trigger(call, count):
        call("PatchSchedule", schedule_id="s", patch={"trigger_immediately": {"scheduled_time": {"seconds": count}}})
        assert call("DescribeSchedule", schedule_id="s").info.action_count == count

    trigger(call, 1)
    result = {"payloads": [{"data": b"first"}]}
    complete = {"command_type": "COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION", "complete_workflow_execution_command_attributes": {"result": result}}
    call("RespondWorkflowTaskCompleted", task_token=call.poll("q").task_token, commands=[complete])
    before = call("DescribeSchedule", schedule_id="s")
    assert processes.run("backup", "--out", "b.sqlite", "--address", node.address)[0] == 0
    node.end()

    def start(directory, port):
        again = processes.node("--data-dir", directory, port=port, prefix=("env", f"TZDIR={tmp_path / 'none'}"))
        call = Caller(again.wait_until_running())
        assert call("DescribeSchedule", schedule_id="s") == before
        assert listed(call, "Shop = 'a'") == ["s"]
        return again

    start("data", node.port).end()
    port = free_port()
    assert processes.run("restore", "--from", "b.sqlite", "--data-dir", "restored", "--address", f"127.0.0.1:{port}")[0] == 0
    _, out, _ = processes.run("restore", "--from", "b.sqlite", "--data-dir", "paused", "--address", f"127.0.0.1:{port}", "--pause-schedules")
    assert "Schedules paused: 1." in out
    paused = processes.node("--data-dir", "paused", port=port).wait_until_running()
    assert listed(Caller(paused), "TemporalSchedulePaused = true") == ["s"]
    paused.end()
    assert processes.run("cluster", "recover", "--data-dir", "data", "--address", node.address, "--yes")[0] == 0
    for again in (start("restored", port), start("data", node.port)):
        assert processes.run("release", "--yes", "--address", again.address)[0] == 0
        call = Caller(again)
        trigger(call, 2)
        started = call.events("w-1970-01-01T00:00:02Z")[0].workflow_execution_started_event_attributes
        assert started.last_completion_result.payloads[0].data == b"first"
