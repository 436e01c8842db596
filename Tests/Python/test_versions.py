"""Nodes of the previous version beside those of this one, in use. `make versions` builds that version from git and runs
this; RAFTORAL_PREVIOUS is its program."""

import asyncio
import os
import pathlib
import random
import signal

import pytest
import raftoral_pb2 as pb
import stored_runs
from nodes import PATIENCE, Processes, leader_and_followers, wait_for, wait_for_voters
from releases import RELEASES, TEMPORAL_LEVEL, unpack
from test_compat import Stored, check_requests, check_workflows
from test_kill_nine import Load, check_digests, check_results, check_values
from workflows_in_flight import WorkflowsInFlight

PREVIOUS = os.environ.get("RAFTORAL_PREVIOUS")
pytestmark = pytest.mark.skipif(not PREVIOUS, reason="RAFTORAL_PREVIOUS is not set: make versions")
# The first protocol level that `cluster upgrade` accepts.
FUNCTIONS_LEVEL = 5


@pytest.fixture
def previous(tmp_path):
    """Starts programs of the previous version."""
    started = Processes(pathlib.Path(PREVIOUS).resolve(), tmp_path)
    yield started
    started.end_all()


def exchange(nodes, place, version):
    """As docs/operating/upgrading.md has it: end one node, start the other program on its data, wait until it is not behind."""
    node = nodes[place]
    node.send(signal.SIGTERM)
    assert node.wait() == 0, node.err.text
    nodes[place] = version.node(port=node.port).wait_until_running()
    goal = {g.group_id: g.applied_index for n in nodes for g in n.status().groups}
    wait_for("it has caught up", lambda: all(g.applied_index >= goal[g.group_id] for g in nodes[place].status().groups))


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

    def check(self):
        self.load.stop()
        assert not self.load.failures, self.load.failures
        addresses = [node.address for node in self.nodes]
        check_results(self.load.acknowledged, addresses, self.chance)
        check_values(self.load, addresses, self.chance)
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


def test_rolling_upgrade_and_the_way_back(processes, previous):
    cluster = Cluster(previous.cluster(3), random.Random(1))
    try:
        old_level = cluster.nodes[0].status().protocol_level
        cluster.goes_on()
        leader, _ = leader_and_followers(cluster.nodes)
        # A follower, then the leader; the first goes back while the last is still old, and forth again.
        second = cluster.nodes.index(leader)
        first, third = (place for place in range(3) if place != second)
        for place, version in [
            (first, processes), (second, processes), (first, previous), (first, processes), (third, processes)
        ]:
            cluster.exchange(place, version)
            if place == first and version is processes:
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


def test_temporal_workflows_outlive_a_rolling_upgrade_and_the_way_back(processes, previous):
    nodes = previous.cluster(3)
    if nodes[0].status().protocol_level < TEMPORAL_LEVEL:
        pytest.skip("the previous version has no Temporal workflows")
    stored = asyncio.run(asyncio.wait_for(stored_runs.start_all(previous, nodes[0]), PATIENCE))
    flight = WorkflowsInFlight(nodes)

    def lead(place):
        """The leader hands out the tasks."""
        wanted = nodes[place].status().node_id
        leader, _ = leader_and_followers(nodes)
        leader.cluster.TransferLeader(pb.TransferLeaderRequest(group_id=1, node_id=wanted), timeout=PATIENCE)
        wait_for("it leads", lambda: all(node.group().leader_node_id == wanted for node in nodes))

    flight.advance()
    # Node 2 stays old. The leaders are new, old, old again after the way back, and new.
    for place, version, leader in [(0, processes, 0), (1, processes, 2), (0, previous, 0), (0, processes, 1)]:
        exchange(nodes, place, version)
        lead(leader)
        flight.advance()
        if leader == 2:
            flight.play_scenarios()
        flight.check_histories(oldest=nodes[2])
    exchange(nodes, 2, processes)
    wait_for_own_level(nodes)
    lead(2)
    flight.finish()
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, nodes[0], stored), PATIENCE))
    flight.check_histories(oldest=nodes[2])
    check_digests(nodes)


def test_workflows_of_the_first_release_are_converted_beside_the_previous_one(processes, previous):
    stored = Stored(RELEASES / "8b00aee")
    unpack(stored.folder / "data-directory.tar.gz", previous.directory)
    first = previous.node("--data-dir", "stopped").wait_until_running()
    nodes = [first] + [previous.node("--peers", first.address, "--discovery-timeout", 300).wait_until_running() for _ in range(2)]
    wait_for_voters(first, 3)
    # A follower proposes the conversion to a leader of the previous version, and can still go back.
    for version in (processes, previous):
        exchange(nodes, 1, version)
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
    cluster.check()
