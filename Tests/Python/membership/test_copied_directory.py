"""A node's data directory is copied: a cloned machine, a restored snapshot. The other members refuse the copy."""

import shutil
import time

import raftoral_pb2 as pb

from support.nodes import wait_for, wait_for_voters

REFUSED = "is a copy of the data directory of node"


def data(node):
    return f"raftoral-data/127.0.0.1-{node.port}"


def put(node, key):
    node.variables.Put(pb.PutRequest(key=key, value=key.encode()), timeout=60)


def copy(processes, node, name="copy"):
    """Of the directory of a node that does not run."""
    shutil.rmtree(f"{processes.directory}/{name}", ignore_errors=True)
    shutil.copytree(f"{processes.directory}/{data(node)}", f"{processes.directory}/{name}")
    return name


def again(processes, node):
    return processes.node("--data-dir", data(node), port=node.port)


def cluster_with_copy(processes):
    """Three nodes, of which the third has been started again since its directory was copied; it stands apart."""
    nodes = processes.cluster(3)
    nodes[2].end()
    copied = copy(processes, nodes[2])
    third = again(processes, nodes[2]).wait_until_running()
    put(third, "first")
    return nodes[:2], third, copied


def ends_refused(node):
    assert node.wait() == 1
    assert REFUSED in node.err.text, node.err.text
    return node.err.text


def test_a_copy_beside_the_original_ends(processes):
    nodes, original, copied = cluster_with_copy(processes)
    # A service manager starts it again each time that it ends.
    for _ in range(4):
        assert "runs elsewhere" in ends_refused(processes.node("--data-dir", copied))
    # Nor does the way out for an older copy take the original's place.
    flags = ("--data-dir", copied, "--repair-from-peers", "--peers", nodes[0].address)
    ends_refused(processes.node(*flags))
    put(original, "key")
    assert original.is_running and [m.node_id for m in original.status().members] == [1, 2, 3]


def test_an_older_copy_ends_and_is_repaired(processes):
    nodes, third, copied = cluster_with_copy(processes)
    for number in range(50):
        put(third, f"key-{number}")
    third.end()
    shutil.rmtree(f"{processes.directory}/{data(third)}")
    shutil.move(f"{processes.directory}/{copied}", f"{processes.directory}/{data(third)}")
    for _ in range(4):
        assert "--repair-from-peers" in ends_refused(again(processes, third))
    flags = ("--data-dir", data(third), "--repair-from-peers", "--peers", nodes[0].address)
    repaired = processes.node(*flags, port=third.port).wait_until_running()
    wait_for_voters(nodes[0], 3)
    assert repaired.status().node_id == 4
    found = repaired.variables.Get(pb.GetRequest(key="key-49"), timeout=60)
    assert found.value == b"key-49"


def test_an_older_copy_and_one_member_elect_nobody(processes):
    """After a power cut one member that is back knows enough."""
    nodes, third, copied = cluster_with_copy(processes)
    for number in range(50):
        put(third, f"key-{number}")
    end = time.time_ns()

    def is_kept():
        put(third, "key-49")
        return all((processes.directory / data(node) / "instances").stat().st_mtime_ns > end for node in nodes)

    wait_for("the members have written down what they know", is_kept)
    for node in [*nodes, third]:
        node.end()
    member = again(processes, nodes[1]).wait_until_running()
    ends_refused(processes.node("--data-dir", copied, port=third.port))
    assert member.group().leader_node_id == 0
    original = again(processes, third).wait_until_running()
    found = original.variables.Get(pb.GetRequest(key="key-49"), timeout=60)
    assert found.value == b"key-49"


def test_nodes_that_are_killed_and_started_at_once_are_never_refused(processes):
    nodes = processes.cluster(3)
    for number in range(15):
        place = number % 3
        nodes[place].end()
        nodes[place] = again(processes, nodes[place]).wait_until_running()
        put(nodes[place], f"key-{number}")
    assert all(node.is_running and "copy" not in node.err.text for node in nodes)
