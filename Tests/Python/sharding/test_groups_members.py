"""Nodes join, leave and lose their disks in a cluster of several groups."""

import shutil
import signal

import groups_pb2 as pb
import groups_pb2_grpc as rpc
import pytest
from raftoral_pb2 import ClusterStatusRequest

from sharding.groups import Groups, id_of, listed, repeat, wait_until_in_step
from storage.data_files import data, flip
from support.nodes import PATIENCE, failure, wait_for

pytestmark = pytest.mark.long


def wait_until_group_is(groups, group, nodes):
    def is_so():
        summary = listed(groups.entry, group)[group]
        return set(summary.node_ids) == {each.node_id for each in summary.status.replicas if each.voter} == set(map(id_of, nodes))

    wait_for(f"group {group} has exactly these voters", is_so)


def check_refusal(groups, reason, *words):
    """The command must never succeed. While a node is slow, it may be refused for another reason."""
    code, out, _ = repeat(lambda: groups.run(*words), lambda outcome: outcome[0] == 0 or reason in outcome[2])
    assert code != 0, out


def test_a_node_returns_to_its_group_after_a_lost_disk_and_after_a_repair(processes):
    groups = Groups(processes)
    nodes = groups[groups.add("shop", count=3)]
    flags = ("--peers", groups.entry.address, "--spare", "--repair-from-peers", "--discovery-timeout", 300)
    for place, harm in enumerate([shutil.rmtree, lambda directory: flip(directory / "identity", 20)]):
        groups.wait_until_steady()
        nodes[place].end()
        harm(processes.directory / data(nodes[place]))
        nodes[place] = processes.node(*flags, port=nodes[place].port).wait_until_running()
        wait_until_group_is(groups, 2, nodes)
    wait_until_group_is(groups, 1, groups[1])
    assert groups.owner("shop") == 2


def test_the_commands_for_members_work_through_a_node_of_another_group(processes):
    groups = Groups(processes)
    [first] = groups[groups.add("shop")]
    check_refusal(groups, "group 2 would have no voter", "cluster", "remove", id_of(first))
    check_refusal(groups, "is in group 1", "cluster", "replace", id_of(first), 1)
    flags = ("--bootstrap-expect", 1, "--peers", groups.entry.address, "--group", 2, "--zone", "west")
    second = processes.node(*flags).wait_until_running()
    wait_until_group_is(groups, 2, [first, second])
    # A leader gives a transfer up if the other node does not catch up within an election timeout.
    groups.wait_until_steady(second)
    groups.command("cluster", "transfer-leader", id_of(second))
    wait_for("the second node leads", lambda: second.group(2).leader_node_id == id_of(second))

    [spare] = groups.spares(1)
    groups.wait_until_steady(second, spare)
    _, table, _ = repeat(lambda: groups.run("cluster", "members"), lambda outcome: outcome[0] == 0)
    assert "west" in table and "spare" in table and "joining" not in table, table
    groups.change("cluster", "replace", id_of(second), id_of(spare))
    assert second.wait() == 3
    wait_until_group_is(groups, 2, [first, spare])
    again = processes.node(*flags, port=second.port).wait_until_running()
    wait_until_group_is(groups, 2, [first, spare, again])


def test_a_removal_that_would_stop_another_group_is_refused(processes):
    groups = Groups(processes, 2)
    lost, needed, _ = groups[groups.add(count=3)]
    lost_id = id_of(lost)
    groups.wait_until_steady()
    lost.end()

    def is_silent():
        views = [node.group(0) for node in groups.nodes if node.is_running]
        return all(not 0 <= each.last_contact_milliseconds < 1000 for view in views for each in view.replicas if each.node_id == lost_id)

    wait_for("nobody hears the lost node", is_silent)
    check_refusal(groups, "group 2 would have 1 living voters of 2", "cluster", "remove", id_of(needed))
    wait_until_in_step(*(node for node in groups.nodes if node.is_running))
    groups.change("cluster", "remove", lost_id)


def test_requests_for_groups_are_checked_and_can_be_repeated(processes):
    groups = Groups(processes)
    [spare] = groups.spares(1)
    service, nodes = rpc.GroupServiceStub(groups.entry.channel), [id_of(spare)]
    groups.wait_until_steady(spare)

    def outcome(method, request):
        return method(request, timeout=PATIENCE)

    for method, request, words in [
        (service.AddGroup, pb.AddGroupRequest(), "needs 3 spare nodes"),
        (service.AddGroup, pb.AddGroupRequest(node_ids=range(1, 7)), "at most 5"),
        (service.AddGroup, pb.AddGroupRequest(node_ids=nodes * 2), "twice"),
        (service.AddGroup, pb.AddGroupRequest(request_id="x" * 513), "512 bytes"),
        (service.SplitGroup, pb.SplitGroupRequest(group_id=1, namespaces=["a"] * 1025), "1 to 1024"),
        (service.SplitGroup, pb.SplitGroupRequest(group_id=1, namespaces=["a"], node_ids=nodes), "no namespace 'a'"),
        (service.SplitGroup, pb.SplitGroupRequest(namespaces=["default"], node_ids=nodes), "no workflow group 0"),
        (service.AbortSplit, pb.AbortSplitRequest(group_id=1), "has no split"),
        (service.ListGroups, pb.ListGroupsRequest(group_id=2), "no workflow group 2"),
    ]:
        assert words in failure(lambda method=method, request=request: outcome(method, request)).details()
    request = pb.AddGroupRequest(node_ids=nodes, request_id="once")
    assert [outcome(service.AddGroup, request).group_id for _ in range(2)] == [2, 2]
    stranger = processes.node("--peers", groups.entry.address, "--group", 3)
    assert stranger.wait() != 0 and "no workflow group 3" in stranger.err.text


def test_all_groups_survive_the_loss_of_a_zone(processes):
    first = processes.node("--bootstrap", "--zone", "a").wait_until_running()

    def join(zones, *flags):
        return [processes.node("--peers", first.address, "--zone", zone, *flags).wait_until_running() for zone in zones]

    def zones_of_voters():
        status = first.cluster.Status(ClusterStatusRequest(all_groups=True), timeout=PATIENCE)
        zones = {member.node_id: member.given_zone for member in status.members}
        return ["".join(sorted(zones[each.node_id] for each in group.replicas if each.voter)) for group in status.groups]

    groups, spares = Groups(processes, nodes=[first, *join("abc")]), join("aabc", "--spare")
    groups.wait_until_announced(spares)
    groups.wait_until_steady(*spares)
    groups.change("group", "add")
    wait_for("no zone has half of any voters", lambda: zones_of_voters() in [[own, "abc", "abc"] for own in ("aabbc", "aabcc", "abbcc")])
    groups.wait_until_steady(*spares)
    for node in groups[1][:2] + spares[:2]:
        node.end()
    wait_for("all groups have leaders", lambda: processes.run("cluster", "members", "--address", groups.entry.address)[0] == 0)
    groups.command("namespace", "create", "shop", "--group", 2)


def test_the_voters_of_a_group_without_a_leader_are_not_shown_as_joining(processes):
    groups = Groups(processes)
    survivor, lost = groups[groups.add(count=2)]
    wait_for("both nodes vote", lambda: [each.voter for each in survivor.group(2).replicas] == [True, True])
    lost.end()

    def is_shown(node, membership):
        code, table, _ = groups.run("cluster", "status")
        return code == 4 and any(row[1:3] == [node.address, "2"] and membership in row for row in map(str.split, table.splitlines()))

    wait_for("the survivor is shown as a voter", lambda: is_shown(survivor, "voter"))
    survivor.end()
    wait_for("no node can tell who votes", lambda: is_shown(lost, "unknown"))


def test_the_former_majority_of_a_recovered_group_stops_when_it_returns(processes):
    groups = Groups(processes, 3)
    survivor, *lost = groups[groups.add("shop", count=3)]
    former = set(map(id_of, groups[2]))
    groups.wait_until_steady()
    survivor.end()
    for node in lost:
        node.send(signal.SIGSTOP)
    code, out, err = processes.run(
        "cluster", "recover", "--data-dir", data(survivor), "--address", survivor.address, "--join", groups.entry.address, "--yes")
    assert code == 0, out + err
    wait_for("group 0 is without the former members", lambda: former.isdisjoint(each.node_id for each in groups.entry.group(0).replicas))
    # The new node does not run yet, so no leader of the group confirms their removal.
    for node in lost:
        node.send(signal.SIGCONT)
    assert [node.wait() for node in lost] == [3, 3]
    again = processes.node(port=lost[0].port)
    assert again.wait() == 3 and "Press Ctrl+C" not in again.out.text
    wait_until_group_is(groups, 2, [processes.node(port=survivor.port).wait_until_running()])
