"""Commands on a machine that reaches one node, and does not know the names by which the nodes call each other."""

import json
import os
import subprocess

import pytest
import raftoral_pb2 as pb

from support.nodes import PATIENCE, Processes, failure, free_port, leader_and_followers, wait_for, wait_for_voters

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="names of its own for a process take root")


def knowing(folder, names):
    """A prefix of commands: they know these names of this machine, and ask no name server."""
    (folder / "hosts").write_text(f"127.0.0.1 localhost {names}\n")
    (folder / "nsswitch.conf").write_text("hosts: files\n")
    script = 'for f in hosts nsswitch.conf; do mount --bind "$0/$f" "/etc/$f" || exit; done; exec "$@"'
    return ("unshare", "-m", "bash", "-c", script, str(folder))


class Containers:
    """Three nodes. `published` is a follower."""

    def __init__(self, processes, folders):
        self.processes = processes
        self.inside, self.outside = knowing(folders.mktemp("inside"), "inside.invalid"), knowing(folders.mktemp("outside"), "")
        self.nodes = [self.start("--bootstrap").wait_until_running()]
        self.nodes += [self.start("--peers", self.nodes[0].address).wait_until_running() for _ in range(2)]
        wait_for_voters(self.nodes[0], 3)
        self.leader, (self.published, self.other) = leader_and_followers(self.nodes)

    def start(self, *flags):
        port = free_port()
        return self.processes.node("--advertise-address", f"inside.invalid:{port}", *flags, port=port, prefix=self.inside)

    def run(self, *words):
        command = [*self.outside, self.processes.program, *map(str, words), "--address", self.published.address]
        done = subprocess.run(command, cwd=self.processes.directory, check=False, capture_output=True, text=True, timeout=PATIENCE)
        return done.returncode, done.stdout, done.stderr

    def out(self, *words):
        code, out, err = self.run(*words)
        assert code == 0, (out, err)
        return out


@pytest.fixture(scope="module")
def containers(program, tmp_path_factory):
    started = Processes(program, tmp_path_factory.mktemp("containers"))
    try:
        yield Containers(started, tmp_path_factory)
    finally:
        started.end_all()


def test_the_status_has_every_node(containers):
    out = containers.out("cluster", "status")
    assert "3 of 3 nodes answer" in out and "no answer" not in out, out


def test_members_are_shown_as_their_leader_sees_them(containers):
    code, out, err = containers.run("cluster", "members")
    assert code == 0 and "no leader" not in out and out.count("leader") == 2 and err == "", (out, err)


def test_all_replicas_are_compared(containers):
    assert "the same on nodes 1, 2, 3" in containers.out("cluster", "verify")


def test_a_call_for_a_node_that_is_no_member_fails(containers):
    def ask(member):
        return containers.published.cluster.Status(pb.ClusterStatusRequest(), metadata=[("raftoral-member", member)], timeout=PATIENCE)

    assert [ask(str(member)).node_id for member in (1, 2, 3)] == [1, 2, 3]
    assert "knows no member 99" in failure(lambda: ask("99")).details()
    assert "is not the id of a node" in failure(lambda: ask("first")).details()


def test_a_second_group_is_compared_and_saved(containers):
    spare = containers.start("--spare", "--peers", containers.leader.address).wait_until_running()
    containers.out("group", "add", "--nodes", spare.status().node_id)
    wait_for("the group is compared", lambda: "the state of group 2 is the same" in containers.run("cluster", "verify")[1])
    backup = json.loads(containers.out("backup", "--out", "backup", "-o", "json"))
    assert backup["groups"][1]["nodeID"] == spare.status().node_id


def test_a_lost_node_is_named_and_removed(containers):
    lost = containers.other.status().node_id
    containers.other.end()
    code, _, err = containers.run("cluster", "verify")
    assert code == 4 and f"node {lost} was not compared" in err and err.count("not compared") == 1 and "\\n" not in err, err
    assert containers.out("cluster", "remove", lost) == f"node {lost} is removed\n"
