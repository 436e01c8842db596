"""The quotas of namespaces, their usage, and the question before a shorter retention."""

import json
import os
import pty
import re
import subprocess
import time
import urllib.request

import grpc
import pytest
import raftoral_pb2 as pb

from storage.store_checks import back_up, check_replicas
from support.nodes import PATIENCE, failure, free_port, json_payload, leader_and_followers, wait_for
from support.temporal_player import LONG, SHORT, command
from temporal_api.temporal_scenes import answer_update, update_messages, update_request
from tenants.quota_tenant import END, KIB, Tenant, blob, is_refused

REPLACE = {"workflow_id_conflict_policy": "WORKFLOW_ID_CONFLICT_POLICY_TERMINATE_EXISTING"}
JOIN = {"workflow_id_conflict_policy": "WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING"}


@pytest.fixture
def p(processes, cluster, request):
    return Tenant(processes, leader_and_followers(cluster)[1][0], request.node.name)


def test_concurrent_starts_fill_the_quota_exactly_and_can_be_repeated(p, processes, cluster):
    p.command("create", "--max-running", 5)
    callers = [Tenant(processes, node, p.name) for node in cluster]

    def start_all():
        requests = [p.start_request(workflow_id=f"w{n}", request_id=f"r{n}") for n in range(30)]
        calls = [callers[n % 3].begin("StartWorkflowExecution", **request) for n, request in enumerate(requests)]
        return {f"w{n}": call.peek().run_id for n, call in enumerate(calls) if not is_refused(call.peek())}

    started = start_all()
    assert len(started) == 5 and start_all() == started
    assert [caller.usage().running_count for caller in callers] == [5] * 3
    code, out, _ = processes.run("status", "--address", p.node.address)
    assert code == 1 and f"'{p.name}' has reached its quota of 5 running workflows" in out
    p.terminate(workflow_execution={"workflow_id": min(started)})
    assert [is_refused(p.try_start(name)) for name in "ab"] == [False, True]
    p.command("update", "--max-running", "none")
    assert not is_refused(p.try_start("b"))


def test_a_running_workflow_finishes_beyond_both_quotas(p):
    p.command("create")
    retried = {"retry_policy": {"initial_interval": SHORT}}
    p.run(input=blob(2 * KIB), **retried)
    p.try_start("other")
    p.command("update", "--max-running", 1, "--max-stored-bytes", "1KiB")
    assert is_refused(p.try_start("new"))
    assert not p.call("SignalWithStartWorkflowExecution", signal_name="go", **p.start_request()).started
    p.complete(p.task())
    operations = [{"start_workflow": p.start_request(**JOIN)}, {"update_workflow": update_request(p, "u")}]
    call, task = p.begin("ExecuteMultiOperation", operations=operations), p.task()
    answer_update(p, task, update_messages(task, "accept", "answer"))
    call.response()
    assert not is_refused(p.try_reset())
    p.complete(p.task(), command("fail_workflow_execution", failure={"message": "again", "application_failure_info": {}}))
    p.complete(p.task(), command("continue_as_new_workflow_execution"))
    child = {"workflow_id": "child", "workflow_type": {"name": "Child"}, "task_queue": {"name": "children"}}
    p.complete(p.task(), command("start_child_workflow_execution", **child))
    p.complete(p.task({"name": "children"}), END)
    p.history(having="child_workflow_execution_completed")
    p.complete(p.task(), END)
    p.history(having="workflow_execution_completed")
    assert is_refused(p.try_reset())


def test_every_kind_of_start_obeys_the_quota_and_a_schedule_waits(p):
    p.command("create", "--max-running", 1)
    first = p.start()
    assert p.start(**REPLACE).run_id != first.run_id
    other = p.start_request(workflow_id="other")
    assert is_refused(p.attempt("SignalWithStartWorkflowExecution", signal_name="go", **other))
    update = update_request(p, "u", workflow_execution={"workflow_id": "other"})
    operations = [{"start_workflow": other | JOIN}, {"update_workflow": update}]
    assert is_refused(p.attempt("ExecuteMultiOperation", operations=operations), words="")
    activity = {"activity_id": "a", "activity_type": {"name": "A"}, "task_queue": p.queue, "start_to_close_timeout": LONG}
    assert is_refused(p.attempt("StartActivityExecution", **activity))
    for options in (None, {"timeout_milliseconds": 60_000}):
        swift = pb.StartWorkflowRequest(namespace=p.name, workflow_type="fibonacci", input=json_payload('{"n":3}'), options=options)
        refusal = failure(lambda swift=swift: p.node.workflows.StartWorkflow(swift, timeout=PATIENCE))
        assert refusal.code() == grpc.StatusCode.RESOURCE_EXHAUSTED and "--max-running" in refusal.details()
    schedule = {"spec": {}, "action": {"start_workflow": other}}
    p.call("CreateSchedule", schedule_id="s", schedule=schedule, initial_patch={"trigger_immediately": {}})
    waiting = p.call("DescribeSchedule", schedule_id="s")
    assert (waiting.info.action_count, waiting.info.buffer_size, waiting.schedule.state.paused) == (0, 1, False)
    p.terminate()
    p.until(lambda found: found.info.action_count == 1, "DescribeSchedule", schedule_id="s")
    assert p.usage().running_count == 1


def test_waiting_schedules_cost_no_entries_and_start_when_there_is_room(processes):
    node = processes.node("--bootstrap", "--in-memory").wait_until_running()
    p, names = Tenant(processes, node, "shop"), [f"s{number}" for number in range(20)]
    p.command("create", "--max-running", 1)
    p.start()
    for name in names:
        schedule = {"spec": {}, "action": {"start_workflow": p.start_request(workflow_id=name)}}
        p.call("CreateSchedule", schedule_id=name, schedule=schedule, initial_patch={"trigger_immediately": {}})
    before = node.status().groups[1].applied_index
    time.sleep(3)
    assert node.status().groups[1].applied_index - before < 2 * len(names)
    p.command("update", "--max-running", 11)
    wait_for("the starts", lambda: p.usage().running_count == 11)


def test_the_metrics_have_500_namespaces_and_prefer_those_with_a_quota(processes):
    admin = f"127.0.0.1:{free_port()}"
    node = processes.node("--bootstrap", "--in-memory", "--admin-address", admin).wait_until_running()
    for number in range(500):
        Tenant(processes, node, f"n{number}").call("RegisterNamespace", workflow_execution_retention_period={"seconds": 86400})
    Tenant(processes, node, "shop").command("create", "--max-running", 1)
    metrics = urllib.request.urlopen(f"http://{admin}/metrics", timeout=PATIENCE).read().decode()
    names = re.findall(r'raftoral_namespace_usage\{namespace="(\w+)",resource="running"', metrics)
    assert len(names) == 500 and "shop" in names


def test_a_full_namespace_starts_again_after_a_deletion(p, processes, cluster):
    p.command("create", "--max-stored-bytes", "64KiB")
    first = p.start(input=blob(70 * KIB), request_id="first")
    wait_for("the namespace is full", lambda: is_refused(p.try_start("probe", **REPLACE), words="64 KiB of stored"))
    assert is_refused(p.try_start(p.name, **REPLACE)) and not p.info().HasField("close_time")
    assert p.start(request_id="first").run_id == first.run_id
    before, size = p.usage().stored_byte_count, p.info().history_size_bytes
    p.call("DeleteWorkflowExecution", workflow_execution=p.execution)
    assert {Tenant(processes, node, p.name).usage().stored_byte_count for node in cluster} == {before - size}
    wait_for("the namespace has space", lambda: not is_refused(p.try_start("next")))
    check_replicas(processes, cluster)


def test_quotas_and_usage_outlive_a_kill_and_a_restore(processes):
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    p = Tenant(processes, node, "shop")
    p.command("create", "--max-running", 2, "--max-signals", 7, "--max-stored-bytes", "1.5GiB")
    p.start(input=blob(3 * KIB))
    p.usage()
    # Only the log has this one.
    p.try_start("second")
    size = p.info().history_size_bytes + p.info(workflow_id="second").history_size_bytes
    node.end()
    node = processes.node("--data-dir", "data", port=node.port).wait_until_running()
    port, admin = free_port(), f"127.0.0.1:{free_port()}"
    assert is_refused(Tenant(processes, node, "shop").try_start("third"))
    assert processes.run("restore", "--from", back_up(processes, node), "--data-dir", "new", "--address", f"127.0.0.1:{port}")[0] == 0
    for one in (node, processes.node("--data-dir", "new", "--admin-address", admin, port=port).wait_until_running()):
        p = Tenant(processes, one, "shop")
        assert is_refused(p.try_start("third"))
        usage = p.described()["usage"]
        assert (usage["running"], usage["storedBytes"], usage["limits"]["signals"]) == (2, size, 7)
    assert "running workflows 2 2 stored histories 3." in " ".join(p.command("describe").split())
    metrics = urllib.request.urlopen(f"http://{admin}/metrics", timeout=PATIENCE).read().decode().splitlines()
    assert f'raftoral_namespace_usage{{namespace="shop",resource="stored_bytes"}} {size}' in metrics
    assert 'raftoral_namespace_quota{namespace="shop",resource="running"} 2' in metrics


def on_terminal(p, typed, *flags):
    ours, theirs = pty.openpty()
    os.write(ours, typed)
    words = [p.processes.program, "namespace", "update", p.name, "--address", p.node.address, *flags]
    code = subprocess.run(words, stdin=theirs, stdout=theirs, stderr=theirs, timeout=PATIENCE, check=False).returncode
    os.write(theirs, b"\0")
    text = b""
    while not text.endswith(b"\0"):
        text += os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)
    return code, text.decode()


def test_a_shorter_retention_counts_its_runs_asks_on_a_terminal_and_frees_their_bytes(processes):
    node = processes.node("--bootstrap", "--min-retention", "1s").wait_until_running()
    asked, sure, *scripts = tenants = [Tenant(processes, node, name) for name in ("asked", "sure", "table", "json", "quiet")]
    for p in tenants:
        p.command("create")
        for _ in range(3):
            p.start(input=blob(4 * KIB), **REPLACE)
    wait_for("the runs are old enough", lambda: scripts[-1].usage(retention_seconds=1).expiring_count == 2)
    code, text = on_terminal(asked, b"", "--retention", "1d", "--max-stored-bytes", "8KiB")
    assert code == 0 and "delete" not in text
    for typed in (b"no\n", b"\x04"):
        code, text = on_terminal(asked, typed, "--retention", "1s", "--max-stored-bytes", "none")
        assert code == 1 and "deletes 2 ended runs of namespace asked" in text
    assert asked.described()["retention"] == "1d" and is_refused(asked.try_start("new"))
    assert on_terminal(asked, b"yes\n", "--retention", "1s")[0] == 0
    wait_for("the namespace has space", lambda: not is_refused(asked.try_start("new")))
    assert "2 ended runs deleted" in on_terminal(sure, b"", "--retention", "1s", "--yes")[1]
    for p, flags in zip(scripts, ([], ["--output", "json"], ["--output", "json", "--yes"]), strict=True):
        code, out, err = processes.run("namespace", "update", p.name, "--retention", "1s", "--address", node.address, *flags)
        assert code == 0 and (json.loads(out)["expiredRuns"] == 2 if flags else "2 ended runs deleted" in out), err
        assert err == ""
        wait_for("the bytes are free", lambda p=p: p.usage().stored_byte_count == p.info().history_size_bytes)
