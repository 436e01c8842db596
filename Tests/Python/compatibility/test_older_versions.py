"""Clusters of a release below the floor, which are stopped and started with this version. `make versions` runs this with 0.5.0."""

import asyncio
import collections
import contextlib
import hashlib
import os
import pathlib
import random
import re
import signal
import sqlite3
import time

import grpc
import pytest
import raftoral_pb2 as pb

from compatibility import stored_features, stored_runs
from compatibility.releases import TEMPORAL_LEVEL
from compatibility.upgrades import Cluster, exchange, lead, listed_levels, wait_for_own_level
from compatibility.workflows_in_flight import WorkflowsInFlight
from sharding.groups import Groups, answered, repeat
from storage import store_checks
from storage.small_disks import start as start_on
from support import run_options
from support.digests import check_digests
from support.nodes import PATIENCE, Processes, failure, leader_and_followers, wait_for
from support.object_player import ObjectPlayer
from support.temporal_player import Player, command, payloads

OLDER = run_options.value("older")
pytestmark = pytest.mark.skipif(not OLDER, reason="--with=older=PROGRAM is not given: make versions")
# The first protocol level whose state stores need no migration. They keep their format until the level rises.
STORE_LEVEL = 7


@pytest.fixture
def older(tmp_path):
    """Starts programs of the older version."""
    started = Processes(pathlib.Path(OLDER).resolve(), tmp_path)
    yield started
    started.end_all()


def within_patience(work):
    return asyncio.run(asyncio.wait_for(work, PATIENCE))


def stop(nodes, how=signal.SIGTERM):
    for node in nodes:
        node.send(how)
    for node in nodes:
        node.wait()


def start_again(nodes, version, *flags):
    nodes[:] = [version.node(*flags, port=node.port) for node in nodes]
    for node in nodes:
        node.wait_until_running()


def wait_until_serving(nodes):
    """A node that has refused calls for some time accepts those of Temporal's API only once it is ready."""
    wait_for_own_level(nodes)
    for node in nodes:
        answered(lambda node=node: Player(node.channel, "ready").until(bool, "ListWorkflowExecutions"))


def wait_for_refusal(node, *old):
    """Until the others have announced their level, the message names them, too."""

    def names_only_the_old():
        error = failure(lambda: node.variables.Put(pb.PutRequest(key="refused"), timeout=2))
        assert error.code() == grpc.StatusCode.UNAVAILABLE, error
        return re.findall(r"node \d+ at ([\d.:]+\d)", error.details().partition("upgrade or remove")[2])

    wait_for("the refusal names the old members", lambda: sorted(names_only_the_old()) == sorted(each.address for each in old))


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_a_cluster_that_is_stopped_under_load_loses_nothing(processes, older, how):
    cluster = Cluster(older.cluster(3), random.Random(4))
    try:
        cluster.goes_on()
        stop(cluster.nodes, how)
        start_again(cluster.nodes, processes)
        cluster.goes_on()
    finally:
        cluster.load.stop()
    cluster.check()


def test_unfinished_runs_continue_when_the_nodes_come_back_one_by_one(processes, older):
    nodes = older.cluster(3)
    runs = within_patience(stored_runs.start_all(older, nodes[0]))
    features = within_patience(stored_features.start_all(older, nodes[0]))
    flight = WorkflowsInFlight(nodes)
    flight.advance()
    stop(nodes)
    for place in range(3):
        nodes[place] = processes.node(port=nodes[place].port).wait_until_running()
        if place < 2:
            wait_for_refusal(nodes[0], *nodes[place + 1 :])
    wait_until_serving(nodes)
    flight.finish()
    within_patience(stored_runs.finish_all(processes, nodes[0], runs))
    within_patience(stored_features.finish_all(processes, nodes[0], features))
    store_checks.check_replicas(processes, nodes)


def test_a_dead_member_is_removed(processes, older):
    nodes = older.cluster(3)
    runs = within_patience(stored_runs.start_all(older, nodes[0]))
    dead_id = nodes[2].status().node_id
    stop(nodes)
    dead = nodes.pop()
    start_again(nodes, processes)
    wait_for_refusal(nodes[0], dead)
    advice = f"upgrade or remove node {dead_id} at {dead.address}"
    repeat(lambda: " ".join(processes.run("status", "--address", nodes[0].address)[1].split()), until=lambda shown: advice in shown)
    code, out, err = processes.run("cluster", "remove", dead_id, "--address", nodes[0].address)
    assert code == 0, out + err
    wait_until_serving(nodes)
    within_patience(stored_runs.finish_all(processes, nodes[0], runs))


def test_an_upgraded_node_beside_an_old_member_does_no_work_and_can_go_back(processes, older):
    nodes = older.cluster(3)
    level = nodes[0].status().protocol_level
    runs = within_patience(stored_runs.start_all(older, nodes[0]))
    features = within_patience(stored_features.start_all(older, nodes[0]))
    for place in (0, 1):
        exchange(nodes, place, processes)
    lead(nodes, 0)
    wait_for_refusal(nodes[0], nodes[2])
    assert listed_levels(processes, nodes[0]).count("127.0.0.1:") >= 3
    code, shown, _ = processes.run("status", "--address", nodes[0].address)
    assert code == 4 and shown.startswith("✗ Workflows do not run") and not re.search("tolerates|stuck|normally", shown), shown

    # The old node passes its commands to the leader, which applies them, but proposes no timeout.
    player = Player(nodes[2].channel, "due")
    player.start(workflow_execution_timeout={"seconds": 1})
    time.sleep(3)
    assert not player.call("DescribeWorkflowExecution", execution=player.execution).workflow_execution_info.HasField("close_time")
    # A backup makes its node store all that it has applied.
    assert "due" in " ".join(run[1] for run in runs_in_backup(processes, nodes[0]).values())
    assert nodes[0].status().protocol_level == level

    for place in (0, 1):
        exchange(nodes, place, older)
    lead(nodes, 0)
    player.until(lambda found: found.workflow_execution_info.HasField("close_time"), "DescribeWorkflowExecution", execution=player.execution)
    player.call("DeleteWorkflowExecution", workflow_execution=player.execution)
    within_patience(stored_runs.finish_all(older, nodes[0], runs))
    within_patience(stored_features.finish_all(older, nodes[0], features))
    check_digests(nodes)


def test_groups_that_need_leases_rise_after_the_last_upgrade(processes, older, tmp_path):
    (tmp_path / "bucket").mkdir()
    flags = ("--archive", tmp_path / "bucket", "--archive-plain", "--archive-lag-max", "20s")
    groups = Groups(older, 1, *flags)
    answered(lambda: groups.entry.variables.Put(pb.PutRequest(key="leased"), timeout=PATIENCE))
    runs = within_patience(stored_runs.start_all(older, groups.entry))
    groups.halve(1, "default")
    stop(groups[1])
    start_again(groups[1], processes, *flags)
    wait_for_refusal(groups[1][0], *groups[2])
    code, out, err = processes.run("backup", "--out", "groups", "--address", groups.entry.address)
    assert code == 0, out + err
    stop(groups[2])
    start_again(groups[2], processes, *flags)
    wait_until_serving(groups.nodes)
    within_patience(stored_runs.finish_all(processes, groups.entry, runs))


@pytest.mark.parametrize("old_count", [0, 1, 12])
def test_a_spread_namespace_gets_objects_unless_it_has_ids_like_those_of_calls(processes, older, old_count):
    groups = Groups(older)
    groups.halve(1, "default")
    player = ObjectPlayer(groups.entry.channel)
    ids = [player.send("ada", "add", 1, id=f"old-{number}") for number in range(old_count)]
    stop(groups.nodes)
    for nodes in groups.members.values():
        start_again(nodes, processes)
    wait_until_serving(groups.nodes)
    player = ObjectPlayer(groups.entry.channel)

    def is_decided(key):
        try:
            return player.read(key) is None
        except grpc.RpcError as error:
            return error.code() != grpc.StatusCode.UNAVAILABLE

    wait_for("both shards know the decision", lambda: all(is_decided(f"key-{number}") for number in range(16)))
    ids += [player.send("ada", "add", 1, id=f"new-{number}") for number in range(8)]
    if old_count == 0:
        assert [player.work() for _ in ids] == list(range(1, 9)) and player.read("ada") == 8
    else:
        # Calls of one key would not have their tasks at the same time.
        for task in [player.task() for _ in ids]:
            assert not any(event.HasField("workflow_execution_signaled_event_attributes") for event in task.history.events)
            player.complete(task, command("complete_workflow_execution"))
        assert failure(lambda: player.read("ada")).code() == grpc.StatusCode.FAILED_PRECONDITION
    for workflow_id in ids:
        described = player.call("DescribeWorkflowExecution", execution={"workflow_id": workflow_id})
        assert described.workflow_execution_info.HasField("close_time")
    groups.client = processes
    groups.command("cluster", "verify")


def test_a_backup_of_the_older_version_is_restored(processes, older):
    nodes = older.cluster(1)
    cluster = Cluster(nodes, random.Random(3))
    cluster.goes_on()
    cluster.load.stop()
    code, out, err = older.run("backup", "--out", "old.sqlite", "--address", nodes[0].address)
    assert code == 0, out + err
    node = nodes[0]
    node.end()
    code, out, err = processes.run(
        "restore", "--from", "old.sqlite", "--data-dir", "restored", "--address", node.address)
    assert code == 0, out + err
    cluster.nodes = [processes.node("--data-dir", "restored", port=node.port).wait_until_running()]
    cluster.check(is_restored=True)


# MARK: Migration of the state store


def needs_migration(node):
    if node.status().protocol_level not in range(TEMPORAL_LEVEL, STORE_LEVEL):
        pytest.skip("this needs the state store of release 0.2.0: make release-check PARTS=migration")


def start_large_runs(node, count, prefix="large"):
    """Of 1 MB each, so that a node stores some of them, and has the others only in its log."""
    player = Player(node.channel, prefix)
    for number in range(count):
        player.start(workflow_id=f"{prefix}-{number}", input=payloads(os.urandom(500_000).hex()))
        if number % 3 == 0:
            player.terminate(workflow_execution={"workflow_id": f"{prefix}-{number}"})


def runs_in_backup(program, node):
    """Every run of this node's own store, with its state and a digest of its history."""
    code, out, err = program.run("backup", "--out", "runs.sqlite", "--force", "--address", node.address)
    assert code == 0, out + err
    with contextlib.closing(sqlite3.connect(program.directory / "runs.sqlite")) as file:
        digests = collections.defaultdict(hashlib.sha256)
        for run, events in file.execute("SELECT run, events FROM execution_events ORDER BY run, first_event"):
            digests[run].update(events)
        rows = file.execute("SELECT run, workflow_id, run_id, status, state FROM executions")
        return {run: (digests[run].hexdigest(), *rest) for run, *rest in rows}


def histories(runs):
    return {run: found[:4] for run, found in runs.items()}


def test_nodes_that_were_killed_at_different_indexes_end_equal(processes, older):
    nodes = older.cluster(3)
    stored = within_patience(stored_runs.start_all(older, nodes[0]))
    leader, (early, late) = leader_and_followers(nodes)
    start_large_runs(leader, 10, "first")
    # A backup makes its node store all that it has applied, so the stores differ, too.
    runs_in_backup(older, early)
    early.end()
    start_large_runs(leader, 10, "second")
    runs_in_backup(older, late)
    start_large_runs(leader, 5, "third")
    late.end()
    # This start stays in the log of the leader alone.
    player = Player(leader.channel, "unacknowledged")
    player.attempt("StartWorkflowExecution", within=0.5, **player.start_request())
    leader.end()

    nodes = [processes.node(port=node.port) for node in (early, late, leader)]
    for node in nodes:
        node.wait_until_running()
    wait_until_serving(nodes)
    within_patience(stored_runs.finish_all(processes, nodes[0], stored))
    check_digests(nodes)
    found = [runs_in_backup(processes, node) for node in nodes]
    assert found[0] == found[1] == found[2]
    assert sum(run[1].startswith(("first-", "second-", "third-")) for run in found[0].values()) == 25


def test_a_migration_that_is_killed_continues(processes, older):
    [old] = older.cluster(1)
    needs_migration(old)
    start_large_runs(old, 200)
    before = runs_in_backup(older, old)
    old.end()

    def progress(node):
        return [(int(done), int(total)) for done, total in re.findall(r"migrating .*: (\d+) of (\d+) runs", node.out.text + node.err.text)]

    killed = processes.node(port=old.port)
    wait_for("some runs are migrated", lambda: any(done for done, _ in progress(killed)))
    killed.end()
    node = processes.node(port=old.port).wait_until_running()
    assert progress(killed)[0] == (0, 200) and 0 < progress(node)[0][1] < 200
    assert histories(runs_in_backup(processes, node)) == histories(before)


def test_a_migration_without_disk_space_is_refused_before_it_begins(processes, older, disks):
    disk = disks(megabytes=400)
    old = start_on(older, disk, "--bootstrap").wait_until_running()
    needs_migration(old)
    start_large_runs(old, 30)
    before = runs_in_backup(older, old)
    old.send(signal.SIGTERM)
    assert old.wait() == 0
    disk.fill_but_for(20_000_000)
    refused = start_on(processes, disk, port=old.port)
    assert refused.wait() == 1
    assert re.search(r"migrate.*this needs \d+ bytes, and \d+ are free", refused.err.text), refused.err.text
    disk.free()
    for version in (older, processes):
        node = start_on(version, disk, port=old.port).wait_until_running()
        assert histories(runs_in_backup(version, node)) == histories(before)
        node.end()
