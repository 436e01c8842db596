"""Nodes of the previous version beside those of this one, in use. `make versions` builds that version from git and runs
this; RAFTORAL_PREVIOUS is its program."""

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

import grpc
import pytest
import raftoral_pb2 as pb

from compatibility import (
    recorded_corrections,
    recorded_features,
    recorded_guarantees,
    recorded_jobs,
    stored_features,
    stored_runs,
)
from compatibility.recorder import Recorder
from compatibility.releases import RELEASES, RULES_LEVEL, TEMPORAL_LEVEL, unpack
from compatibility.replayed_rows import changed_rows, rows_of
from compatibility.stored_swift import Stored, check_requests, check_workflows
from compatibility.workflows_in_flight import WorkflowsInFlight
from faults.workflow_load import Load, check_results, check_values
from membership.equal_nodes import Site, says
from sharding import couriers
from sharding.groups import Groups
from storage import store_checks
from storage.small_disks import start as start_on
from support.digests import check_digests
from support.nodes import PATIENCE, Processes, failure, leader_and_followers, wait_for, wait_for_voters
from support.object_player import ObjectPlayer
from support.temporal_player import Player, command, payloads

PREVIOUS = os.environ.get("RAFTORAL_PREVIOUS")
pytestmark = pytest.mark.skipif(not PREVIOUS, reason="RAFTORAL_PREVIOUS is not set: make versions")
# The first protocol level that `cluster upgrade` accepts.
FUNCTIONS_LEVEL = 5
# The first protocol level whose state stores need no migration. They keep their format until the level rises.
STORE_LEVEL = 7
# The first protocol level with several workflow groups, and with non-voters.
GROUPS_LEVEL = 8
# The protocol level whose rules recorded_guarantees.py needs.
GUARANTEES_LEVEL = 9
# The first protocol level with objects.
OBJECTS_LEVEL = 10


@pytest.fixture
def previous(tmp_path):
    """Starts programs of the previous version."""
    started = Processes(pathlib.Path(PREVIOUS).resolve(), tmp_path)
    yield started
    started.end_all()


def exchange(nodes, place, version, *flags):
    """As docs/operating/upgrading.md has it: end one node, start the other program on its data, wait until it is not behind."""
    node = nodes[place]
    node.send(signal.SIGTERM)
    assert node.wait() == 0, node.err.text
    nodes[place] = version.node(*flags, port=node.port).wait_until_running()
    goal = {g.group_id: g.applied_index for n in nodes for g in n.status().groups}
    wait_for("it has caught up", lambda: all(g.applied_index >= goal[g.group_id] for g in nodes[place].status().groups))


def lead(nodes, place):
    """The leader hands out the tasks."""
    wanted = nodes[place].status().node_id
    leader, _ = leader_and_followers(nodes)
    leader.cluster.TransferLeader(pb.TransferLeaderRequest(group_id=1, node_id=wanted), timeout=PATIENCE)
    wait_for("it leads", lambda: all(node.group().leader_node_id == wanted for node in nodes))


def go_back_and_forth(nodes, place, previous, processes):
    """The previous program refuses a store that was migrated, and leaves it as it is."""
    node = nodes[place]
    if node.status().protocol_level >= STORE_LEVEL:
        exchange(nodes, place, previous)
        exchange(nodes, place, processes)
        return
    node.send(signal.SIGTERM)
    assert node.wait() == 0, node.err.text
    back = previous.node(port=node.port)
    assert back.wait() == 1 and "format version" in back.err.text, back.err.text
    nodes[place] = processes.node(port=node.port).wait_until_running()


class Cluster:
    def __init__(self, nodes, chance):
        self.nodes, self.chance = nodes, chance
        self.load = Load([node.address for node in nodes], chance)

    def exchange(self, place, version):
        exchange(self.nodes, place, version)
        self.goes_on()

    def goes_on(self):
        begin, puts = len(self.load.acknowledged), self.load.put_count
        wait_for(
            "the load goes on",
            lambda: self.load.failures or (len(self.load.acknowledged) > begin + 10 and self.load.put_count > puts + 10))
        assert not self.load.failures, self.load.failures

    def check(self, is_restored=False):
        self.load.stop()
        assert not self.load.failures, self.load.failures
        addresses = [node.address for node in self.nodes]
        check_results(self.load.acknowledged, addresses, self.chance)
        check_values(self.load, addresses, self.chance, is_restored)
        check_digests(self.nodes)


def listed_levels(program, node):
    code, out, err = program.run("cluster", "members", "--address", node.address)
    assert code == 0, out + err
    return out


def upgrade_workflows(program, node):
    return program.run("cluster", "upgrade", "--backup", "before.sqlite", "--force", "--address", node.address)


def wait_for_own_level(nodes):
    """Of a cluster whose nodes all run this version. The first of them has announced its level long ago."""
    level = max(member.protocol_level for member in nodes[0].status().members)
    wait_for(f"protocol level {level}", lambda: all(node.status().protocol_level == level for node in nodes))
    return level


def test_rolling_upgrade(processes, previous):
    cluster = Cluster(previous.cluster(3), random.Random(1))
    try:
        old_level = cluster.nodes[0].status().protocol_level
        cluster.goes_on()
        leader, _ = leader_and_followers(cluster.nodes)
        # A follower, then the leader; the first tries to go back while the last is still old.
        second = cluster.nodes.index(leader)
        first, third = (place for place in range(3) if place != second)
        for place in (first, second, third):
            cluster.exchange(place, processes)
            if place == second:
                go_back_and_forth(cluster.nodes, first, previous, processes)
                cluster.goes_on()
            if place == first:
                assert cluster.nodes[first].status().protocol_level == old_level
                code, _, err = upgrade_workflows(processes, cluster.nodes[first])
                if old_level < FUNCTIONS_LEVEL:
                    assert code == 1 and "not before all nodes of the cluster run version" in err
                else:
                    assert code == 0, err
            # Programs of both versions speak to nodes of both.
            for program in (previous, processes):
                for node in cluster.nodes:
                    assert listed_levels(program, node).count("127.0.0.1:") >= 3
        level = wait_for_own_level(cluster.nodes)
        assert level >= old_level

        # All are new: back is refused once the level has risen, by name, and works while it has not.
        node = cluster.nodes[first]
        node.send(signal.SIGTERM)
        assert node.wait() == 0
        back = previous.node(port=node.port)
        wait_for("it runs or has ended", lambda: "Press Ctrl+C" in back.out.text or not back.is_running)
        if level > old_level:
            assert back.wait() == 1
            assert "too old for its cluster" in back.err.text or "format version" in back.err.text, back.err.text
        else:
            assert back.is_running, back.err.text
        back.end()
        cluster.nodes[first] = processes.node(port=node.port).wait_until_running()
        cluster.goes_on()
        code, out, err = upgrade_workflows(processes, cluster.nodes[first])
        assert code == 0, out + err
        cluster.goes_on()
    finally:
        cluster.load.stop()
    cluster.check()


def test_temporal_workflows_outlive_a_rolling_upgrade(processes, previous):
    nodes = previous.cluster(3)
    if nodes[0].status().protocol_level < TEMPORAL_LEVEL:
        pytest.skip("the previous version has no Temporal workflows")
    stored = asyncio.run(asyncio.wait_for(stored_runs.start_all(previous, nodes[0]), PATIENCE))
    flight = WorkflowsInFlight(nodes)

    flight.advance()
    # Node 2 stays old. The leaders are new, old, and new.
    for place, leader in [(0, 0), (1, 2), (0, 1)]:
        exchange(nodes, place, processes)
        lead(nodes, leader)
        flight.advance()
        if leader == 2:
            flight.play_scenarios()
        flight.check_histories(oldest=nodes[2])
    exchange(nodes, 2, processes)
    wait_for_own_level(nodes)
    lead(nodes, 2)
    flight.finish()
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, nodes[0], stored), PATIENCE))
    flight.check_histories(oldest=nodes[2])
    check_digests(nodes)


def cluster_with_features(previous, *flags):
    nodes = previous.cluster(3, *flags)
    if nodes[0].status().protocol_level < RULES_LEVEL:
        pytest.skip("the previous version has no schedules, limits, deployments or Nexus")
    return nodes


def test_the_other_features_outlive_a_rolling_upgrade(processes, previous):
    nodes = cluster_with_features(previous)
    stored = asyncio.run(stored_features.start_all(previous, nodes[0]))
    for place in range(3):
        exchange(nodes, place, processes)
        lead(nodes, place)
    wait_for_own_level(nodes)
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, nodes[0], stored), PATIENCE))
    store_checks.check_replicas(processes, nodes)


def test_an_upgraded_cluster_is_split_with_its_running_workflows(processes, previous):
    nodes = cluster_with_features(previous)
    runs = asyncio.run(asyncio.wait_for(stored_runs.start_all(previous, nodes[0]), PATIENCE))
    features = asyncio.run(stored_features.start_all(previous, nodes[0]))
    flight = WorkflowsInFlight(nodes)
    flight.advance()

    def swift_run_id():
        return nodes[0].workflows.DescribeWorkflow(pb.DescribeWorkflowRequest(workflow_id="swift-waits"), timeout=PATIENCE).summary.run_id

    run_id = swift_run_id()
    for place in range(3):
        exchange(nodes, place, processes)
    wait_for_own_level(nodes)
    groups = Groups(processes, nodes=nodes)
    groups.halve(groups.split(1, "default", "shop", count=3), "default", "shop")
    assert swift_run_id() == run_id
    flight.finish()
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, nodes[0], runs), PATIENCE))
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, nodes[0], features), PATIENCE))
    groups.command("cluster", "verify")


@pytest.mark.parametrize("upgraded", [1, 2])
def test_shards_of_both_versions_finish_their_workflows_together(processes, previous, upgraded):
    groups = Groups(previous)
    if groups.entry.status().protocol_level < GROUPS_LEVEL:
        pytest.skip("the previous version has only one workflow group")
    runs = asyncio.run(asyncio.wait_for(stored_runs.start_all(previous, groups.entry), PATIENCE))
    features = asyncio.run(stored_features.start_all(previous, groups.entry))
    nodes = {1: groups[1], 2: groups[groups.halve(1, "default", "shop")]}[upgraded]
    exchange(nodes, 0, processes)
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, groups.entry, runs), PATIENCE))
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, groups.entry, features), PATIENCE))
    groups.command("cluster", "verify")


@pytest.mark.parametrize("old_count", [0, 1, 12])
def test_a_spread_namespace_gets_objects_unless_it_has_ids_like_those_of_calls(processes, previous, old_count):
    groups = Groups(previous)
    if not GROUPS_LEVEL <= groups.entry.status().protocol_level < OBJECTS_LEVEL:
        pytest.skip("the previous version has only one workflow group, or has objects")
    groups.halve(1, "default")
    player = ObjectPlayer(groups.entry.channel)
    ids = [player.send("ada", "add", 1, id=f"old-{number}") for number in range(old_count)]
    for nodes in groups.members.values():
        exchange(nodes, 0, processes)
    wait_for_own_level(groups.nodes)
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
    groups.command("cluster", "verify")


def test_messages_between_shards_outlive_a_rolling_upgrade(processes, previous):
    groups = Groups(previous, 3)
    level = groups.entry.status().protocol_level
    if level < GROUPS_LEVEL:
        pytest.skip("the previous version has only one workflow group")
    groups.halve(1, "default", count=3)

    def await_traffic():
        goal = groups.entry.group().applied_index + 300
        wait_for("the load continues", lambda: groups.entry.group().applied_index > goal)

    def upgrade():
        for place in range(3):
            for nodes in groups.members.values():
                await_traffic()
                exchange(nodes, place, processes)
        assert wait_for_own_level(groups.nodes) >= level
        await_traffic()

    print(asyncio.run(asyncio.wait_for(couriers.deliver_during(groups.entry.address, upgrade), 10 * PATIENCE)), "couriers")
    groups.command("cluster", "verify")


def test_what_a_new_leader_proposes_has_the_same_result_in_both_versions(processes, previous):
    """The recorded logs cannot show this: their commands have no field that the previous version ignores."""
    flags = ("--allow-url", "http://127.0.0.1:*")
    nodes = cluster_with_features(previous, *flags)
    exchange(nodes, 0, processes, *flags)
    lead(nodes, 0)
    recorder = Recorder(nodes[0])
    guarantees = recorded_guarantees.SCENARIOS if nodes[0].status().protocol_level >= GUARANTEES_LEVEL else []
    for scenario in recorded_jobs.SCENARIOS + recorded_corrections.SCENARIOS + guarantees + recorded_features.SCENARIOS:
        scenario(recorder)

    def rows_at_one_index():
        with store_checks.copied_store(processes, nodes[0]) as new, store_checks.copied_store(processes, nodes[1]) as old:
            indexes = {store.execute("SELECT applied_index FROM head").fetchone() for store in (new, old)}
            return len(indexes) == 1 and (rows_of(new), rows_of(old))

    assert list(changed_rows(*wait_for("the stores are at one index", rows_at_one_index))) == []
    for place in (1, 2):
        exchange(nodes, place, processes, *flags)
    wait_for_own_level(nodes)
    code, out, err = processes.run("cluster", "verify", "--address", nodes[0].address)
    assert code == 0, out + err


def test_workflows_of_the_first_release_are_converted_beside_the_previous_one(processes, previous):
    stored = Stored(RELEASES / "8b00aee")
    unpack(stored.folder / "data-directory.tar.gz", previous.directory)
    first = previous.node("--data-dir", "stopped").wait_until_running()
    nodes = [first] + [previous.node("--peers", first.address, "--discovery-timeout", 300).wait_until_running() for _ in range(2)]
    wait_for_voters(first, 3)
    # A follower proposes the conversion to a leader of the previous version. Then the other follower is upgraded.
    for place in (1, 2):
        exchange(nodes, place, processes)
        for node in nodes[1::-1]:
            check_workflows(node, stored)
            check_requests(node, stored)
            node.workflows.SignalWorkflow(pb.SignalWorkflowRequest(workflow_id="sleeper-1", name="hello"), timeout=PATIENCE)
    check_digests(nodes)


def test_nodes_of_both_versions_join_and_take_over(processes, previous):
    cluster = Cluster([previous.node("--bootstrap").wait_until_running()], random.Random(2))
    try:
        for version in (processes, previous, processes):
            flags = ("--peers", cluster.nodes[0].address, "--discovery-timeout", 300)
            cluster.nodes.append(version.node(*flags).wait_until_running())
            cluster.goes_on()
        wait_for_voters(cluster.nodes[0], 4)
    finally:
        cluster.load.stop()
    cluster.check()


def test_a_backup_of_the_previous_version_is_restored(processes, previous):
    nodes = previous.cluster(1)
    cluster = Cluster(nodes, random.Random(3))
    cluster.goes_on()
    cluster.load.stop()
    code, out, err = previous.run("backup", "--out", "old.sqlite", "--address", nodes[0].address)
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


def test_nodes_that_were_killed_at_different_indexes_end_equal(processes, previous):
    nodes = previous.cluster(3)
    if nodes[0].status().protocol_level < TEMPORAL_LEVEL:
        pytest.skip("the previous version has no Temporal workflows")
    stored = asyncio.run(asyncio.wait_for(stored_runs.start_all(previous, nodes[0]), PATIENCE))
    leader, (early, late) = leader_and_followers(nodes)
    start_large_runs(leader, 10, "first")
    # A backup makes its node store all that it has applied, so the stores differ, too.
    runs_in_backup(previous, early)
    early.end()
    start_large_runs(leader, 10, "second")
    runs_in_backup(previous, late)
    start_large_runs(leader, 5, "third")
    late.end()
    # This start stays in the log of the leader alone.
    player = Player(leader.channel, "unacknowledged")
    player.attempt("StartWorkflowExecution", within=0.5, **player.start_request())
    leader.end()

    nodes = [processes.node(port=node.port) for node in (early, late, leader)]
    for node in nodes:
        node.wait_until_running()
    wait_for_own_level(nodes)
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, nodes[0], stored), PATIENCE))
    check_digests(nodes)
    found = [runs_in_backup(processes, node) for node in nodes]
    assert found[0] == found[1] == found[2]
    assert sum(run[1].startswith(("first-", "second-", "third-")) for run in found[0].values()) == 25


def test_a_migration_that_is_killed_continues(processes, previous):
    [old] = previous.cluster(1)
    needs_migration(old)
    start_large_runs(old, 200)
    before = runs_in_backup(previous, old)
    old.end()

    def progress(node):
        return [(int(done), int(total)) for done, total in re.findall(r"migrating .*: (\d+) of (\d+) runs", node.out.text + node.err.text)]

    killed = processes.node(port=old.port)
    wait_for("some runs are migrated", lambda: any(done for done, _ in progress(killed)))
    killed.end()
    node = processes.node(port=old.port).wait_until_running()
    assert progress(killed)[0] == (0, 200) and 0 < progress(node)[0][1] < 200
    assert histories(runs_in_backup(processes, node)) == histories(before)


def test_a_migration_without_disk_space_is_refused_before_it_begins(processes, previous, disks):
    disk = disks(megabytes=400)
    old = start_on(previous, disk, "--bootstrap").wait_until_running()
    needs_migration(old)
    start_large_runs(old, 30)
    before = runs_in_backup(previous, old)
    old.send(signal.SIGTERM)
    assert old.wait() == 0
    disk.fill_but_for(20_000_000)
    refused = start_on(processes, disk, port=old.port)
    assert refused.wait() == 1
    assert re.search(r"migrate.*this needs \d+ bytes, and \d+ are free", refused.err.text), refused.err.text
    disk.free()
    for version in (previous, processes):
        node = start_on(version, disk, port=old.port).wait_until_running()
        assert histories(runs_in_backup(version, node)) == histories(before)
        node.end()


def test_an_equal_node_replaces_itself_among_nodes_of_the_previous_version(processes, previous):
    site = Site(previous)
    equal, site.flags = site.flags, []
    first = site.start(0, "--bootstrap").wait_until_running()
    for place in (1, 2):
        site.start(place, "--peers", first.address)
    cluster = site.settle()
    old_level = first.status().protocol_level
    site.processes, site.flags = processes, equal
    site.lose(0)
    site.start(0)
    assert site.settle() == cluster
    non_voter = processes.node(*equal, "--non-voter")
    if old_level < GROUPS_LEVEL:
        says(non_voter, "upgrade them first")
    else:
        non_voter.wait_until_running()
    for place in (1, 2):
        site.kill(place)
        site.start(place).wait_until_running()
    site.running[3] = non_voter
    assert site.settle(non_voters=1) == cluster
