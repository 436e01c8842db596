"""A cluster of real nodes that grows beyond one workflow group."""

import os

import groups_pb2 as pb
import groups_pb2_grpc as rpc
from nodes import PATIENCE, wait_for
from stored_runs import command


def listed(node, group=0):
    """The summaries of the groups, by id."""
    answer = rpc.GroupServiceStub(node.channel).ListGroups(pb.ListGroupsRequest(group_id=group), timeout=PATIENCE)
    return {summary.group_id: summary for summary in answer.groups}


def node_ids(nodes):
    return ",".join(str(node.status().node_id) for node in nodes)


def entry_node(processes, *flags):
    """A single node. With RAFTORAL_SPREAD, that of the third of three groups, each of which has a shard of `default`."""
    groups = Groups(processes, 1, *flags)
    if not os.environ.get("RAFTORAL_SPREAD"):
        return groups.entry
    groups.halve(1, "default")
    return groups[groups.halve(1, "default")][0]


class Groups:
    """`groups[2]` is the list of the nodes of group 2. All nodes get `flags`."""

    def __init__(self, processes, count=1, *flags, nodes=None, client=None):
        """`nodes`: a running cluster with one group. `client`: runs the commands if `processes` starts another program."""
        self.processes, self.client, self.flags = processes, client or processes, flags
        self.members = {1: nodes or processes.cluster(count, *flags)}

    def __getitem__(self, group):
        return self.members[group]

    @property
    def nodes(self):
        return [node for nodes in self.members.values() for node in nodes]

    @property
    def entry(self):
        return next(node for node in self.nodes if node.is_running)

    def command(self, *words):
        return command(self.client, self.entry, *words)

    def spares(self, count):
        nodes = [self.processes.node("--peers", self.entry.address, "--discovery-timeout", 300, "--spare", *self.flags) for _ in range(count)]
        for node in nodes:
            node.wait_until_running()
        wait_for("all members have announced themselves", lambda: all(member.protocol_level for member in self.entry.status().members))
        return nodes

    def add(self, *namespaces, count=1):
        """Returns the id of a new group, which has these new namespaces."""
        nodes = self.spares(count)
        self.command("group", "add", "--nodes", node_ids(nodes))
        group = self.adopt(nodes)
        for name in namespaces:
            self.command("namespace", "create", name, "--group", group)
        return group

    def spread(self, namespace, group_count):
        """Creates a namespace on the first groups, and adds those that are missing."""
        while len(self.members) < group_count:
            self.add()
        self.command("namespace", "create", namespace, "--groups", ",".join(map(str, list(self.members)[:group_count])))

    def halve(self, source, *namespaces, **options):
        return self.split(source, *namespaces, flag="--halve", **options)

    def split(self, source, *namespaces, count=1, nodes=None, flag="--namespace"):
        """Returns the id of the new group. A busy machine may miss the 5 s of a split, so an aborted one is repeated."""
        nodes = nodes or self.spares(count)
        named = [word for name in namespaces for word in (flag, name)]
        words = ("group", "split", source, *named, "--nodes", node_ids(nodes), "--address", self.entry.address)
        for _ in range(3):
            code, out, err = self.client.run(*words)
            if "abort" not in err or code == 0:
                break
            self.settle()
        assert code == 0, out + err
        return self.adopt(nodes)

    def adopt(self, nodes):
        """The nodes have become the newest group."""
        group = max(self.settle())
        self.members[group] = nodes
        self.leader(group)
        return group

    def settle(self):
        def settled():
            found = listed(self.entry)
            return all(each.split.is_settled or not each.HasField("split") for each in found.values()) and found

        return wait_for("no split is open", settled)

    def leader(self, group):
        def found():
            leader = listed(self.entry, group)[group].leader_node_id
            return next((node for node in self[group] if node.is_running and node.status().node_id == leader), None)

        return wait_for(f"group {group} has a leader", found)

    def owner(self, namespace):
        [group] = self.owners(namespace)
        return group

    def owners(self, namespace):
        def found():
            serving = [each for each in listed(self.entry).values() if each.phase == pb.GROUP_PHASE_SERVING]
            return [each.group_id for each in serving if namespace in {place.name for place in each.namespaces}]

        return wait_for(f"a group has {namespace}", found)

    def restart(self, *nodes):
        """Kills the nodes that still run, and starts all of them again."""
        for node in nodes:
            node.end()
        for members in self.members.values():
            members[:] = [self.processes.node(*self.flags, port=node.port) if node in nodes else node for node in members]
        for node in self.nodes:
            if node.port in {old.port for old in nodes}:
                node.wait_until_running()
