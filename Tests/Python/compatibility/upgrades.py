"""Steps that the tests of upgrades share."""

import signal

import grpc
import raftoral_pb2 as pb

from faults.workflow_load import Load, check_results, check_values
from support.digests import check_digests
from support.nodes import PATIENCE, leader_and_followers, wait_for


def exchange(nodes, place, version, *flags):
    """As docs/operating/upgrading.md has it: end one node, start the other program on its data, wait until it is not behind."""
    node = nodes[place]
    node.send(signal.SIGTERM)
    assert node.wait() == 0, node.err.text
    nodes[place] = version.node(*flags, port=node.port).wait_until_running()
    # Clients that have called the stopped node share its broken connection.
    grpc.channel_ready_future(nodes[place].channel).result(PATIENCE)
    goal = {g.group_id: g.applied_index for n in nodes for g in n.status().groups}
    wait_for("it has caught up", lambda: all(g.applied_index >= goal[g.group_id] for g in nodes[place].status().groups))


def lead(nodes, place):
    """The leader hands out the tasks."""
    wanted = nodes[place].status().node_id
    leader, _ = leader_and_followers(nodes)
    leader.cluster.TransferLeader(pb.TransferLeaderRequest(group_id=1, node_id=wanted), timeout=PATIENCE)
    wait_for("it leads", lambda: all(node.group().leader_node_id == wanted for node in nodes))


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


def wait_for_own_level(nodes):
    """Of a cluster whose nodes all run this version. The first of them has announced its level long ago."""
    level = max(member.protocol_level for member in nodes[0].status().members)
    wait_for(f"protocol level {level}", lambda: all(node.status().protocol_level == level for node in nodes))
    return level
