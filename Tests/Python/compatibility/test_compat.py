"""What released versions have stored opens whole: data directories and backups that they wrote, one folder for each
release in Tests/Releases."""

import asyncio
import json
import signal
import sqlite3

import grpc
import pytest
import raftoral_pb2 as pb

from compatibility import stored_features, stored_runs
from compatibility.releases import RELEASES, read_json, unpack
from storage.store_checks import copied_store
from support.nodes import PATIENCE, failure, fibonacci, free_port, json_payload, wait_for, wait_for_voters

TEN_YEARS_MS = 315_360_000_000


class Stored:
    """What a release has written: the rows of its backup say what has to be there."""

    def __init__(self, folder):
        self.folder = folder
        listed = json.loads((folder / "workflows.json").read_text())
        self.workflows = {run["workflowID"]: run for run in listed["workflows"]}
        with sqlite3.connect(f"file:{folder}/backup.sqlite?mode=ro&immutable=1", uri=True) as file:
            self.requests = dict(file.execute("SELECT request_id, workflow_id FROM runs"))
            self.answers = file.execute(
                "SELECT kind_code, request_id, flag, revision FROM answers ORDER BY sequence"
            ).fetchall()
            self.steps = {}
            for workflow, *step in file.execute(
                "SELECT workflow_id, records.position, records.kind, records.key, records.value, records.failure,"
                " records.attempt, records.time_ms FROM records JOIN runs USING (run) ORDER BY run, position"
            ):
                self.steps.setdefault(workflow, []).append(tuple(step))
        file.close()


@pytest.fixture
def stored():
    return Stored(RELEASES / "8b00aee")


@pytest.fixture(params=["data directory", "backup"])
def node(request, processes, stored):
    """A node on what the release has written."""
    port, directory = free_port(), "stopped"
    if request.param == "backup":
        code, out, err = processes.run(
            "restore", "--from", stored.folder / "backup.sqlite", "--data-dir", directory,
            "--address", f"127.0.0.1:{port}")
        assert code == 0, out + err
    else:
        unpack(stored.folder / "data-directory.tar.gz", processes.directory)
        # As a check before an upgrade would look at it.
        code, out, err = processes.run("log", "verify", directory)
        assert code == 0, out + err
    return processes.node("--data-dir", directory, port=port).wait_until_running()


def describe(node, workflow):
    return node.workflows.DescribeWorkflow(pb.DescribeWorkflowRequest(workflow_id=workflow), timeout=60)


def result(node, workflow):
    return node.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(workflow_id=workflow), timeout=60)


def value(node, key):
    answer = node.variables.Get(pb.GetRequest(key=key), timeout=60)
    return (answer.value.decode(), answer.revision) if answer.found else None


def check_workflows(node, stored):
    """Every run with its times, results and steps; those that ran when the release stopped go on."""
    for place in range(1, 6):
        ended = result(node, f"fib-1-{place}")
        assert ended.status == pb.COMPLETED
        assert json.loads(ended.result.data) == {"result": fibonacci(place * 10 + 1)}
    assert json.loads(result(node, "ping-1").result.data) == {"message": "pong"}
    failed = result(node, "fails-1")
    assert (failed.status, failed.failure) == (pb.FAILED, 'expected the message "ping", got "ünïcode ✓"')

    order = result(node, "order-1")
    assert order.status == pb.COMPLETED, order
    receipt = json.loads(order.result.data)
    assert (receipt["orderID"], receipt["status"]) == ("A-1", "shipped")
    assert [receipt["reservation"], receipt["payment"]] == [json.loads(step[3]) for step in stored.steps["order-1"][1:3]]

    listed = node.workflows.ListWorkflows(pb.ListWorkflowsRequest(), timeout=60).workflows
    assert [run.workflow_id for run in listed] == list(stored.workflows)
    for run in listed:
        before = stored.workflows[run.workflow_id]
        assert (run.run_id, run.workflow_type, run.version, run.started_milliseconds, run.stalled) == (
            before["runID"], before["type"], before["version"], before["startedMilliseconds"], "")
        if before["status"] != "running":
            assert run.ended_milliseconds == before["endedMilliseconds"]
        recorded = [
            (step.position, step.kind, step.key, step.value.data if step.HasField("value") else None, step.failure,
             step.attempt, step.recorded_milliseconds)
            for step in describe(node, run.workflow_id).checkpoints
        ]
        steps = stored.steps.get(run.workflow_id, [])
        if run.workflow_id == "order-1":
            # It has gone on from its timer, which has the time at which it fired.
            assert recorded[:3] == steps[:3] and recorded[3][:-1] == steps[3][:-1] and len(recorded) > 4
        else:
            assert recorded == steps, run.workflow_id


def check_sleeper(node, processes, name):
    """It waits for its timer, which is due when it was."""
    sleeper = describe(node, "sleeper-1")
    assert sleeper.summary.status == pb.RUNNING
    assert sleeper.checkpoints[-1].kind == "timer"
    code, out, err = processes.run("backup", "--out", name, "--address", node.address)
    assert code == 0, out + err
    with sqlite3.connect(processes.directory / name) as file:
        [(due, pending)] = file.execute(
            "SELECT fire_at_ms, records.pending FROM steps JOIN"
            " function_records AS records USING (run, position)"
            " WHERE workflow_id = 'sleeper-1' AND records.kind = 'timer'")
    file.close()
    assert pending and 0 <= due - sleeper.checkpoints[-1].recorded_milliseconds - TEN_YEARS_MS < 1000


def check_variables(node):
    assert value(node, "color") == ("blue", 2)
    assert value(node, "key with ünicode") == ("value-1", 3)
    assert value(node, "gone") is None


def check_requests(node, stored):
    """Requests that the release has answered get the same answers, and nothing happens twice."""
    assert {kind for kind, *_ in stored.answers} == {0, 2}
    for kind, request, flag, revision in stored.answers:
        if kind == 0:
            again = pb.PutRequest(key="color", value=b"again", request_id=request)
            assert node.variables.Put(again, timeout=60).revision == revision
        else:
            assert node.variables.Delete(pb.DeleteRequest(key="color", request_id=request), timeout=60).existed == bool(flag)
    for request, workflow in stored.requests.items():
        again = pb.StartWorkflowRequest(
            workflow_id=workflow, workflow_type="ping_pong", input=json_payload('{"message":"again"}'), request_id=request)
        assert node.workflows.StartWorkflow(again, timeout=60).run_id == stored.workflows[workflow]["runID"]
    check_variables(node)


def test_cluster_upgrade_still_makes_a_backup_and_waits(processes, node):
    code, out, err = processes.run("cluster", "upgrade", "--backup", "before.sqlite", "--address", node.address)
    assert code == 0 and "✓ all workflows" in out, out + err
    with sqlite3.connect(processes.directory / "before.sqlite") as file:
        assert file.execute("SELECT count(*) FROM function_runs WHERE workflow_id = 'sleeper-1'").fetchone() == (1,)
    file.close()


def test_what_the_first_release_has_stored_opens_whole(processes, stored, node):
    # Only a converted run takes signals.
    node.workflows.SignalWorkflow(pb.SignalWorkflowRequest(workflow_id="sleeper-1", name="hello"), timeout=60)
    check_variables(node)
    check_requests(node, stored)
    check_workflows(node, stored)
    check_sleeper(node, processes, "first.sqlite")

    # This version has written now; what it makes of the old state has to outlive a restart and reach other nodes.
    node.send(signal.SIGTERM)
    assert node.wait() == 0, node.err.text
    node = processes.node("--data-dir", "stopped", port=node.port).wait_until_running()
    other = processes.node("--peers", node.address, "--discovery-timeout", 300).wait_until_running()
    wait_for_voters(node, 2)
    for member in (node, other):
        check_requests(member, stored)
        check_workflows(member, stored)
    check_sleeper(other, processes, "second.sqlite")

    # New writes continue the old numbers.
    assert other.variables.Put(pb.PutRequest(key="new", value=b"1", request_id="new"), timeout=60).revision == 5
    refused = failure(lambda: other.workflows.StartWorkflow(pb.StartWorkflowRequest(
        workflow_id="sleeper-1", workflow_type="ping_pong", input=json_payload("{}"), request_id="another"), timeout=60))
    assert refused.code() == grpc.StatusCode.ALREADY_EXISTS


def open_stored(processes, folder, form):
    port = free_port()
    if form.endswith("backup"):
        code, out, err = processes.run(
            "restore", "--from", folder / f"{form}.sqlite", "--data-dir", "data", "--address", f"127.0.0.1:{port}")
    else:
        unpack(folder / f"{form}.tar.gz", processes.directory)
        code, out, err = processes.run("log", "verify", "data")
    assert code == 0, out + err
    return processes.node("--data-dir", "data", port=port).wait_until_running()


@pytest.mark.parametrize(("release", "form"), [("8b00aee", "backup"), ("343bc61", "stopped"), ("95044a7", "killed")])
def test_the_usage_includes_the_histories_that_a_release_has_stored(processes, release, form):
    node = open_stored(processes, RELEASES / release, form)

    def reported(name):
        return json.loads(processes.run("namespace", "describe", name, "--output", "json", "--address", node.address)[1]).get("usage", {})

    def is_exact():
        with copied_store(processes, node) as store:
            sizes = store.execute("SELECT namespace, sum(history_bytes) FROM executions GROUP BY 1").fetchall()
        return sizes and all(reported(name).get("storedBytes") == size for name, size in sizes)

    wait_for("the usage is the size of the stored histories", is_exact)


@pytest.mark.parametrize("form", ["killed", "stopped", "backup"])
@pytest.mark.parametrize("release", sorted(path.parent.name for path in RELEASES.glob("*/expected.json.gz")))
def test_official_workers_finish_the_workflows_that_a_release_has_stored(processes, release, form):
    node, expected = open_stored(processes, RELEASES / release, form), read_json(RELEASES / release / "expected.json.gz")
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, node, expected), PATIENCE))


@pytest.mark.parametrize("form", ["features-killed", "features-backup"])
@pytest.mark.parametrize("release", sorted(path.parent.name for path in RELEASES.glob("*/features-expected.json.gz")))
def test_the_features_that_a_release_has_stored_continue(processes, release, form):
    node, expected = open_stored(processes, RELEASES / release, form), read_json(RELEASES / release / "features-expected.json.gz")
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, node, expected), PATIENCE))
