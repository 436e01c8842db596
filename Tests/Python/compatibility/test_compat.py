"""What released versions have stored opens whole: data directories and backups that they wrote, one folder for each
release in Tests/Releases."""

import asyncio
import json
import signal
import sqlite3

import grpc
import pytest
import raftoral_pb2 as pb

from compatibility import stored_features, stored_objects, stored_runs
from compatibility.release_folders import REFERENCES, folder_of, releases_with
from compatibility.releases import RELEASES, read_json, unpack
from compatibility.stored_swift import Stored, check_requests, check_variables, check_workflows, describe
from migration.export_sides import redirect
from storage.store_checks import copied_store
from support.nodes import PATIENCE, failure, free_port, json_payload, wait_for, wait_for_voters

TEN_YEARS_MS = 315_360_000_000
# They have the same workloads as the recordings in Tests/Releases.
SECOND_RECORDINGS = [REFERENCES[0], *(pytest.param(release, marks=pytest.mark.variant) for release in REFERENCES[1:])]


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
    node = processes.node("--data-dir", directory, port=port).wait_until_running()
    if request.param == "backup":
        wait_for("the release", lambda: "released" in processes.run("release", "--yes", "--address", node.address)[1])
    return node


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


def test_what_the_first_release_has_stored_opens_whole(processes, stored, node, request):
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

    # New writes continue the old numbers. A restore skips those that it may have lost.
    revision = other.variables.Put(pb.PutRequest(key="new", value=b"1", request_id="new"), timeout=60).revision
    assert revision > 10**15 if request.node.callspec.id == "backup" else revision == 5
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


@pytest.mark.parametrize(
    ("release", "form"),
    [("8b00aee", "backup"), ("343bc61", "stopped"), *((release, "killed") for release in ("95044a7", "c35b7949", "daaa9716", "c115e7a5", "f52dc2b2"))])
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
@pytest.mark.parametrize("release", [*releases_with("expected.json.gz"), *SECOND_RECORDINGS])
def test_official_workers_finish_the_workflows_that_a_release_has_stored(processes, release, form):
    folder = folder_of(release)
    node, expected = open_stored(processes, folder, form), read_json(folder / "expected.json.gz")
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, node, expected), PATIENCE))


@pytest.mark.parametrize("form", ["features-killed", "features-backup"])
@pytest.mark.parametrize("release", [*releases_with("features-expected.json.gz"), *SECOND_RECORDINGS])
def test_the_features_that_a_release_has_stored_continue(processes, release, form):
    folder = folder_of(release)
    node, expected = open_stored(processes, folder, form), read_json(folder / "features-expected.json.gz")
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, node, expected), PATIENCE))


@pytest.mark.parametrize("form", ["objects-killed", "objects-backup"])
@pytest.mark.parametrize("release", releases_with("objects-expected.json.gz"))
def test_the_objects_and_paused_steps_that_a_release_has_stored_continue(processes, release, form):
    node = open_stored(processes, RELEASES / release, form)
    stored_objects.finish_all(processes, node, read_json(RELEASES / release / "objects-expected.json.gz"))


@pytest.mark.parametrize("path", stored_objects.EXPORTS)
@pytest.mark.parametrize("release", releases_with("objects-expected.json.gz"))
def test_the_objects_and_paused_steps_that_a_release_has_exported_continue(processes, release, path):
    unpack(RELEASES / release / "objects-export.tar.gz", processes.directory)
    [node] = processes.cluster(1)
    redirect(processes.directory / path, node)
    stored_runs.command(processes, node, "import", "--namespace", stored_objects.BANK, "--from", path)
    stored_objects.finish_all(processes, node, read_json(RELEASES / release / "objects-expected.json.gz"))
