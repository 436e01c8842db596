"""Full, slow and failing disks under real nodes. A full disk is a small tmpfs in a mount namespace of its own; a disk stalls
or fails when a library that is loaded before libc holds back its fdatasync, or lets it fail."""

import itertools
import os
import shutil
import subprocess

import grpc
import pytest
import raftoral_pb2 as pb

from storage.small_disks import join, start, voters
from storage.write_load import PASSING, VALUE, Load
from support.nodes import failure, json_payload, leader_and_followers, wait_for


def check_values(node, acknowledged):
    for key, value in acknowledged.items():
        assert node.variables.Get(pb.GetRequest(key=key), timeout=60).value == value, key


def check_digests(nodes):
    def same():
        seen = [[(g.group_id, g.applied_index, g.applied_digest) for g in node.status().groups] for node in nodes]
        return all(groups == seen[0] for groups in seen)

    wait_for("all nodes have applied the same", same)


def test_full_disk_of_the_only_node(processes, disks):
    disk = disks(16)
    node = start(processes, disk, "--bootstrap").wait_until_running()
    load = Load([node])
    try:
        load.goes_on()
        disk.fill()
        load.is_refused()
        # Reads go on, linearizable ones, too.
        known = dict(load.acknowledged)
        check_values(node, dict(itertools.islice(known.items(), 20)))
        refused = failure(lambda: node.variables.Put(pb.PutRequest(key="k", value=b"v"), timeout=60))
        assert refused.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
        problem = f"the disk of node 1 with {disk.path / 'data'} is full: free some space"
        assert refused.details() == f"{problem}, and writes resume automatically"
        assert f"! {problem}\n" in processes.run("cluster", "members", "--address", node.address)[1]
        assert f"! {problem}\n" in processes.run("cluster", "status", "--address", node.address)[1]
        disk.free()
        load.goes_on()
        assert node.is_running
    finally:
        load.stop()
    check_values(node, load.acknowledged)
    node.process.kill()
    node.wait()
    again = start(processes, disk, port=node.port).wait_until_running()
    check_values(again, load.acknowledged)


def test_full_disk_of_the_leader(processes, disks):
    own = [disks() for _ in range(3)]
    first = start(processes, own[0], "--bootstrap").wait_until_running()
    nodes = [first] + [join(processes, disk, first) for disk in own[1:]]
    voters(nodes)
    load = Load(nodes)
    try:
        load.goes_on()
        leader, others = leader_and_followers(nodes)
        disk = own[nodes.index(leader)]
        disk.fill()

        def led_by_another():
            groups = others[0].status().groups
            return all(g.leader_node_id not in (0, leader.status().node_id) for g in groups)

        wait_for("another node leads", led_by_another)
        # Whoever it is asked through: the full node hands on what it is asked to write.
        for node in nodes:
            put_at_last(node, f"through-{node.port}")
        assert leader.is_running
        disk.free()
        load.goes_on()
    finally:
        load.stop()
    check_digests(nodes)
    for node in nodes:
        check_values(node, dict(itertools.islice(load.acknowledged.items(), 50)))
    check_values(nodes[0], load.acknowledged)


def test_a_follower_without_space(processes, disks):
    """Its runs go on elsewhere; it refuses what it cannot answer, and logs each of its problems once."""
    own = [disks() for _ in range(3)]
    first = start(processes, own[0], "--bootstrap").wait_until_running()
    nodes = [first] + [join(processes, disk, first) for disk in own[1:]]
    voters(nodes)
    leader, followers = leader_and_followers(nodes)
    full = followers[0]
    disk = own[nodes.index(full)]
    order = json_payload('{"orderID":"1","items":["a"],"amountCents":1,"waitMilliseconds":6000}')
    request = pb.StartWorkflowRequest(workflow_id="order", workflow_type="process_order", input=order)
    full.workflows.StartWorkflow(request, timeout=60)
    disk.fill()
    reason = f"the disk of node {full.status().node_id} with {disk.path / 'data'} is full: free some space, and writes resume automatically"

    def refuses():
        leader.variables.Put(pb.PutRequest(key="key", value=os.urandom(VALUE)), timeout=60)
        try:
            full.variables.Get(pb.GetRequest(key="key"), timeout=60)
            return False
        except grpc.RpcError as error:
            return (error.code(), error.details()) == (grpc.StatusCode.RESOURCE_EXHAUSTED, reason)

    wait_for("the reserve is used up", refuses)
    request.workflow_id = "another"
    for call in (
        lambda: full.variables.Put(pb.PutRequest(key="key", value=b"v"), timeout=60),
        lambda: full.workflows.StartWorkflow(request, timeout=60),
    ):
        assert failure(call).details() == reason
    result = leader.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(workflow_id="order"), timeout=60)
    assert result.status == pb.COMPLETED
    lines = [line.split("error=")[0][24:] for line in full.err.text.splitlines() if " cannot " in line]
    assert lines and len(lines) == len(set(lines)), full.err.text
    disk.free()
    check_digests(nodes)


def put_at_last(node, key):
    """Puts, again and again, until the node takes it."""

    def put():
        try:
            return node.variables.Put(pb.PutRequest(key=key, value=b"v", request_id=key), timeout=60).revision
        except grpc.RpcError as error:
            assert error.code() in PASSING, error
            return None

    return wait_for(f"{key} is put", put)


def test_one_full_disk_under_all_nodes(processes, disks):
    disk = disks(48)
    first = start(processes, disk, "--bootstrap", name="1").wait_until_running()
    nodes = [first] + [join(processes, disk, first, name=name) for name in "23"]
    voters(nodes)
    load = Load(nodes)
    try:
        load.goes_on()
        disk.fill()
        load.is_refused()
        known = dict(itertools.islice(load.acknowledged.items(), 10))
        leader, _ = leader_and_followers(nodes)
        check_values(leader, known)
        disk.free()
        load.goes_on()
        assert all(node.is_running for node in nodes)
    finally:
        load.stop()
    check_digests(nodes)
    check_values(nodes[1], load.acknowledged)


@pytest.mark.parametrize("count", [pytest.param(1, marks=pytest.mark.variant), 3])
def test_no_room_for_the_state_stores(processes, disks, count):
    """No disk has room for a batch of the usual size (`storeByteCount`), so the stores get smaller ones, up to the reserve."""
    own = [disks(96) for _ in range(count)]
    first = start(processes, own[0], "--bootstrap").wait_until_running()
    nodes = [first] + [join(processes, disk, first) for disk in own[1:]]
    voters(nodes)
    for disk in own:
        disk.fill_but_for(28 << 20)

    def stored(disk):
        return (disk.inside / "data/state/1.state").stat().st_size

    load = Load(nodes)
    try:
        load.is_refused()
        check_values(nodes[0], dict(itertools.islice(load.acknowledged.items(), 20)))
        wait_for("the stores have taken batches", lambda: all(1 << 20 < stored(disk) < 16 << 20 for disk in own))
        # The log fills its segment ahead in pieces of 1 MiB.
        wait_for("the reserve of 4 MiB is left", lambda: all(shutil.disk_usage(disk.inside).free >= 3 << 20 for disk in own))
        for disk in own:
            disk.free()
        load.goes_on()
        wait_for("the stores are brought up to date", lambda: all(stored(disk) > 16 << 20 for disk in own))
        assert all(node.is_running for node in nodes)
    finally:
        load.stop()
    check_digests(nodes)
    for node, disk in zip(nodes, own):
        node.process.kill()
        node.wait()
    again = [start(processes, disk, port=node.port) for node, disk in zip(nodes, own)]
    for node in again:
        node.wait_until_running()
    check_values(again[-1], load.acknowledged)


STALLING = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    const char *gate = getenv("STALL_WHILE");
    const char *failing = getenv("FAIL_WHILE");
    while (gate && access(gate, F_OK) == 0) usleep(10000);
    if (failing && access(failing, F_OK) == 0) {
        errno = EIO;
        return -1;
    }
    return ((int (*)(int))dlsym(RTLD_NEXT, "fdatasync"))(descriptor);
}
"""


@pytest.fixture
def library(tmp_path):
    compiler = shutil.which("clang") or shutil.which("cc")
    assert compiler, "no C compiler: the Swift toolchain's clang has to be on the PATH"
    source, built = tmp_path / "stall.c", tmp_path / "stall.so"
    source.write_text(STALLING)
    subprocess.run([compiler, "-shared", "-fPIC", "-o", built, source, "-ldl"], check=True, timeout=300)
    return built


def test_a_failing_disk_ends_the_node(processes, library, tmp_path):
    gate = tmp_path / "fail"
    node = processes.node(
        "--bootstrap", prefix=("env", f"LD_PRELOAD={library}", f"FAIL_WHILE={gate}")).wait_until_running()
    values = {f"key-{number}": b"%d" % number for number in range(10)}
    for key, value in values.items():
        node.variables.Put(pb.PutRequest(key=key, value=value), timeout=60)
    gate.touch()
    failure(lambda: node.variables.Put(pb.PutRequest(key="lost", value=b"v"), timeout=60))
    # By itself, and without another attempt: what is on the disk is not known any more.
    assert node.wait() == 1
    assert "✗ cannot synchronize " in node.err.text and ".log: i/o error" in node.err.text, node.err.text
    assert "start the node again: it resumes from what it acknowledged" in node.err.text
    again = processes.node(port=node.port).wait_until_running()
    check_values(again, values)


def test_slow_disk_of_the_leader(processes, library, tmp_path):
    gates = [tmp_path / f"stall-{number}" for number in range(3)]

    def prefix(number):
        return ("env", f"LD_PRELOAD={library}", f"STALL_WHILE={gates[number]}")

    first = processes.node("--bootstrap", prefix=prefix(0)).wait_until_running()
    nodes = [first] + [
        processes.node(
            "--peers", first.address, "--discovery-timeout", 300, prefix=prefix(number)).wait_until_running()
        for number in (1, 2)
    ]
    voters(nodes)
    load = Load(nodes)
    try:
        load.goes_on()
        leader, others = leader_and_followers(nodes)
        slow = leader.status().node_id
        gate = gates[nodes.index(leader)]
        gate.touch()
        wait_for(
            "another node leads",
            lambda: all(g.leader_node_id not in (0, slow) for g in others[0].status().groups))
        for number in range(20):
            put_at_last(others[number % 2], f"meanwhile-{number}")
        assert leader.is_running
        gate.unlink()
        load.goes_on()
    finally:
        for gate in gates:
            gate.unlink(missing_ok=True)
        load.stop()
    check_digests(nodes)
    check_values(nodes[0], load.acknowledged)
