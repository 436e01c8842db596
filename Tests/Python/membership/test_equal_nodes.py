"""Nodes with the same flags: they found one cluster, and return after a lost disk without a command.

`make release-check PARTS=equal` runs more rounds.
"""

import contextlib
import json
import random
import socket
import time

import grpc
import pytest
import raftoral_pb2 as pb

from access.certificates import server_flags
from faults.workflow_load import Load, check_results, check_values
from membership.equal_nodes import Site, says
from sharding.groups import wait_until_in_step
from support import run_options
from support.commands import succeed
from support.nodes import PATIENCE, failure, leader_and_followers, wait_for

pytestmark = pytest.mark.long
STARTS = run_options.size(1, full=100)
LOSSES = run_options.size(2, full=10)


def answer(call, request):
    def attempt():
        with contextlib.suppress(grpc.RpcError):
            return [call(request, timeout=PATIENCE)]

    return wait_for("an answer", attempt)[0]


def put(node, key):
    answer(node.variables.Put, pb.PutRequest(key=key, value=b"yes"))


def has(node, key):
    return answer(node.variables.Get, pb.GetRequest(key=key)).found


@pytest.mark.parametrize("seed", range(STARTS))
def test_starts_in_any_order_with_kills_give_one_cluster(processes, seed):
    chance, site = random.Random(seed), Site(processes)
    for place in chance.sample(range(3), 3):
        site.start(place)
        time.sleep(chance.choice([0, chance.random()]))
    # The kills follow the files that a founder writes, because the moments between them are short.
    for name in ("join-token", "founding", "identity"):
        place = chance.randrange(3)
        wait_for(name, (site.folder(place) / name).exists)
        for victim in {place, chance.randrange(3)}:
            site.kill(victim)
            site.start(victim)
    site.settle()
    put(site.nodes[0], "paid")
    assert all(has(node, "paid") for node in site.nodes)
    assert sorted(node.status().node_id for node in site.nodes) == [1, 2, 3]


def test_losing_one_disk_after_the_other_loses_nothing(processes):
    chance, site = random.Random(1), Site(processes)
    cluster = site.found()
    addresses = [node.address for node in site.nodes]
    place = site.nodes.index(leader_and_followers(site.nodes)[0])
    load = Load(addresses, chance)
    try:
        for loss in range(LOSSES):
            goal = len(load.acknowledged) + 5
            wait_for("workflows start", lambda goal=goal: load.failures or len(load.acknowledged) >= goal)
            site.lose(place)
            new = site.start(place)
            assert site.settle() == cluster and new.status().node_id == 4 + loss
            place = (place + 1) % 3
    finally:
        load.stop()
    assert not load.failures, load.failures
    check_results(load.acknowledged, addresses, chance)
    check_values(load, addresses, chance)


def test_a_first_node_that_loses_its_disk_serves_no_second_cluster(processes):
    site = Site(processes)
    site.flags = []
    first = site.start(0, "--bootstrap").wait_until_running()
    for place in (1, 2):
        site.start(place, "--peers", first.address)
    cluster = site.settle()
    put(first, "paid")
    for place in (1, 2):
        site.kill(place)
    site.lose(0)
    second = site.start(0, "--bootstrap").wait_until_running()
    put(second, "stray")
    for place in (1, 2):
        site.start(place)
    assert second.wait() == 1 and "has begun a second cluster" in second.err.text
    again = site.start(0, "--bootstrap")
    assert again.wait() == 1 and f"its node 1 at {first.address}" in again.err.text and "is running" not in again.out.text
    # The remedies of the message work.
    aside = site.folder(0).rename(processes.directory / "aside")
    assert has(processes.node("--data-dir", aside).wait_until_running(), "stray")
    back = site.start(0, "--peers", site.nodes[1].address)
    assert site.settle() == cluster and has(back, "paid")


def test_further_nodes_wait_join_and_return_after_their_removal(processes):
    site = Site(processes, "--discovery-timeout", 1)
    for place in (0, 1, 3):
        site.start(place)
    says(site.nodes[0], f"127.0.0.1:{site.ports[2]} (")
    refusal = failure(site.nodes[0].status)
    assert refusal.code() == grpc.StatusCode.UNAVAILABLE and "waits for its cluster" in refusal.details()
    site.start(2)
    site.settle()
    assert site.nodes[3].status().node_id == 4
    site.kill(3)
    wait_until_in_step(*site.nodes)
    succeed(processes, "cluster", "remove", 4, "--address", site.nodes[0].address)
    site.settle()

    def returns():
        node = site.start(3).wait_until_running()
        # A node whose peers were not ready at that moment learns of its removal later, and needs another start.
        return "deleting the data of a removed member" in node.err.text or node.status().node_id != 4 or site.kill(3)

    wait_for("it joins again", returns)
    site.settle()
    assert site.nodes[3].status().node_id == 5


def test_a_non_voter_never_votes_and_can_be_recovered(processes):
    site = Site(processes)
    first = site.running[0] = processes.node("--bootstrap", port=site.ports[0]).wait_until_running()
    site.start(1, "--non-voter")
    old = site.settle(non_voters=1)
    put(site.nodes[1], "paid")
    for command in ("members", "status"):
        assert "non-voter" in processes.run("cluster", command, "--address", first.address)[1]
    code, _, err = processes.run("cluster", "remove", 1, "--force", "--address", first.address)
    assert code != 0 and "only nodes with --non-voter would remain" in err
    assert "addVoter" not in first.err.text
    for flags in ([], ["--non-voter"]):
        site.kill(1)
        survivor = site.start(1, *flags)
        site.settle(non_voters=len(flags))
    site.kill(0)
    site.kill(1)
    code, out, err = processes.run("cluster", "recover", "--data-dir", site.folder(1), "--address", survivor.address, "--yes")
    assert code == 0, out + err
    assert site.found() != old and has(site.nodes[2], "paid")


def test_a_voter_that_returns_empty_as_a_non_voter_leaves_no_dead_voter(processes):
    site = Site(processes)
    cluster = site.found()
    site.lose(2)
    put(site.nodes[0], "paid")
    back = site.start(2, "--non-voter")
    assert site.settle(non_voters=1) == cluster and has(back, "paid")


def test_an_empty_node_remembers_16_callers_for_a_while(processes):
    site = Site(processes)
    site.flags = ["--bootstrap-expect", 2, "--peers", f"127.0.0.1:{site.ports[0]}"]
    node = site.start(0)
    says(node, "leads to 1")
    call = node.channel.stream_stream("/raftoral.RaftService/StreamMessages")
    with contextlib.ExitStack() as stack:
        # These ports are bound, but refuse connections.
        ports = [stack.enter_context(socket.socket()) for _ in range(17)]
        for port in ports:
            port.bind(("127.0.0.1", 0))
        callers = [f"127.0.0.1:{port.getsockname()[1]}" for port in ports]

        def reason():
            return node.err.text.rpartition("waiting for a cluster")[2]

        def asked_count():
            for address in callers:
                greeting = [("raftoral-cluster", "c"), ("raftoral-node", "1"), ("raftoral-address", address)]
                assert call(iter([]), metadata=greeting, timeout=PATIENCE).code() == grpc.StatusCode.UNAVAILABLE
            time.sleep(0.5)
            text = reason()
            return sum(f"{address} (" in text for address in callers)

        assert wait_for("it asks the callers", lambda: (count := asked_count()) >= 16 and count) == 16
        wait_for("it forgets them", lambda: "leads to 1" in reason())


def test_empty_nodes_found_no_cluster_over_an_archive(processes, tmp_path):
    archive = tmp_path / "archive"
    archive.mkdir()
    site = Site(processes, "--archive", archive, "--archive-plain")
    cluster = site.found()
    wait_for("an archived entry", lambda: any(archive.glob(f"{cluster}/**/log/[0-9]*")))
    for place in range(3):
        site.lose(place)
    for node in [site.start(place) for place in range(3)]:
        says(node, f"has the archive of cluster {cluster}")
    assert not list(tmp_path.glob("data-*/founding"))


def test_only_nodes_with_the_cluster_token_found_a_cluster_over_tls(processes, tmp_path, certs):
    for name in ("right", "wrong"):
        (tmp_path / name).write_text(name * 8)
    site = Site(processes, *server_flags(certs))
    for place, name in enumerate(("right", "right", "wrong")):
        site.start(place, "--cluster-token-file", name)
    says(site.nodes[2], "the cluster's --cluster-token-file")
    site.kill(2)
    site.start(2, "--cluster-token-file", "right")

    def members():
        for node in site.nodes:
            node.wait_until_running()
        flags = ["--address", site.nodes[0].address, "--tls-ca", certs / "ca.pem", "--output", "json"]
        code, out, _ = processes.run("cluster", "status", *flags)
        return code == 0 and len(json.loads(out)["members"])

    assert wait_for("a leader", members) == 3


@pytest.mark.parametrize(
    ("flags", "text"),
    [
        ("--bootstrap-expect 3", "needs --peers"),
        ("--bootstrap-expect 0 --peers 127.0.0.1:1", "from 1 to 5"),
        ("--bootstrap-expect 6 --peers 127.0.0.1:1", "from 1 to 5"),
        ("--bootstrap-expect 3 --bootstrap", "give one of them"),
        ("--bootstrap-expect 3 --peers 127.0.0.1:1 --node-id 2", "leave --node-id out"),
        ("--bootstrap --non-voter", "first node of a cluster votes"),
        ("--bootstrap --spare", "is in group 1"),
        ("--peers 127.0.0.1:1 --spare --group 2", "--spare or --group"),
        ("--peers 127.0.0.1:1 --group 0", "from 1"),
        pytest.param(f"--bootstrap --zone {'z' * 256}", "from 1 to 255", id="long zone"),
    ],
)
def test_flags_that_contradict_each_other_are_refused(processes, flags, text):
    code, _, err = processes.run("--address", "127.0.0.1:0", *flags.split())
    assert code != 0 and text in err, err
