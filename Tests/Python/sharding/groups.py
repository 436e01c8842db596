"""A cluster of real nodes that grows beyond one workflow group."""

import time

import groups_pb2 as pb
import groups_pb2_grpc as rpc
import grpc

from support import run_options
from support.nodes import PATIENCE, wait_for


def answered(call):
    """Repeats the call until its result is true, also while nodes restart or elect."""

    def attempt():
        try:
            return call()
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise

    return wait_for("an answer", attempt)


def repeat(call, until):
    """Returns the first result that meets the condition. A failure shows the last one."""
    deadline = time.monotonic() + PATIENCE
    while not until(result := call()):
        assert time.monotonic() < deadline, f"after {PATIENCE} s the result is still {result}"
        time.sleep(0.1)
    return result


def wait_until_equal(call, expected):
    repeat(call, lambda result: result == expected)


def wait_until_in_step(*nodes):
    """Waits until the nodes follow one leader of group 0 and have all its entries. A change of members counts only on such nodes."""

    def are_in_step():
        views = {id_of(node): node.group(0) for node in nodes}
        leaders = {view.leader_node_id for view in views.values()}
        indexes = {index for view in views.values() for index in (view.applied_index, view.last_index)}
        if len(leaders) > 1 or 0 in leaders or len(indexes) > 1:
            return False
        leading = views.get(leaders.pop())
        return leading is None or all(each.match_index in indexes for each in leading.replicas if each.node_id in views)

    answered(are_in_step)


def listed(node, group=0):
    """The summaries of the groups, by id."""
    answer = answered(lambda: rpc.GroupServiceStub(node.channel).ListGroups(pb.ListGroupsRequest(group_id=group), timeout=PATIENCE))
    return {summary.group_id: summary for summary in answer.groups}


def id_of(node):
    return answered(node.status).node_id


def node_ids(nodes):
    return ",".join(str(id_of(node)) for node in nodes)


def entry_node(processes, *flags):
    """A single node. With `--with=spread`, that of the third of three groups, each of which has a shard of `default`."""
    groups = Groups(processes, 1, *flags)
    if "spread" not in run_options.WITH:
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

    def run(self, *words):
        """Only a command with several addresses repeats the calls that meet an election."""
        return self.client.run(*words, "--address", f"{self.entry.address},{self.entry.address}")

    def command(self, *words):
        code, out, err = self.run(*words)
        assert code == 0, out + err
        return out

    def change(self, *words):
        return self.command(*words, "--timeout", PATIENCE // 2)

    def wait_until_steady(self, *spares, only_group=None):
        """Waits until idle groups have applied all entries, and group 0 has all its voters. Before that, one loss may end a majority."""

        def is_steady():
            seen = [node.status() for node in (*self.nodes, *spares)]
            views = [view for status in seen for view in status.groups if only_group in (None, view.group_id)]
            voters = {each.node_id for each in views[0].replicas if each.voter}
            have_all = all(one.applied_index == other.last_index for one in views for other in views if one.group_id == other.group_id)
            return have_all and len(voters) == min(5, len(seen)) and voters <= {status.node_id for status in seen}

        answered(is_steady)

    def spares(self, count):
        nodes = [self.processes.node("--peers", self.entry.address, "--discovery-timeout", 300, "--spare", *self.flags) for _ in range(count)]
        for node in nodes:
            node.wait_until_running()
        self.wait_until_announced(nodes)
        return nodes

    def wait_until_announced(self, nodes):
        addresses = {node.address for node in nodes}
        answered(lambda: addresses <= {member.address for member in self.entry.status().members if member.protocol_level})

    def add(self, *namespaces, count=1):
        """Returns the id of a new group, which has these new namespaces."""
        nodes = self.spares(count)
        wait_until_in_step(self.entry, *nodes)
        self.change("group", "add", "--nodes", node_ids(nodes))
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
        """Returns the id of the new group."""
        nodes = nodes or self.spares(count)
        named = [word for name in namespaces for word in (flag, name)]
        wait_until_in_step(self.entry, *nodes)
        self.change("group", "split", source, *named, "--nodes", node_ids(nodes))
        return self.adopt(nodes)

    def adopt(self, nodes):
        """The nodes have become the newest group."""
        group = max(self.settle())
        self.members[group] = nodes
        # The group serves as soon as a majority has restarted into it.
        answered(lambda: all(any(view.group_id == group and view.leader_node_id and view.replicas for view in node.status().groups) for node in nodes))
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
            return next((node for node in self[group] if node.is_running and id_of(node) == leader), None)

        return wait_for(f"group {group} has a leader", found)

    def owner(self, namespace):
        [group] = self.owners(namespace)
        return group

    def owners(self, namespace):
        """Waits until all groups answer, because the list shows the map for a silent one, and that may be old."""

        def found():
            serving = [each for each in self.settle().values() if each.phase == pb.GROUP_PHASE_SERVING]
            if any(each.problem for each in serving):
                return None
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
