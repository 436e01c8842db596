"""Nodes of the previous release beside those of this version, in use. `make versions` builds that release from git and runs this."""

import asyncio
import collections
import concurrent.futures
import json
import pathlib
import random
import signal

import pytest
import raftoral_pb2 as pb

from access.certificates import make_certificates, server_flags
from access.tokens import access_flags
from compatibility import (
    recorded_corrections,
    recorded_features,
    recorded_guarantees,
    recorded_jobs,
    stored_features,
    stored_runs,
)
from compatibility.recorder import Recorder
from compatibility.replayed_rows import changed_rows, rows_of
from compatibility.upgrades import Cluster, exchange, lead, listed_levels, wait_for_own_level
from compatibility.workflows_in_flight import WorkflowsInFlight
from faults.order_clients import Shop, audit, kinds_of
from faults.order_fleet import Fleet
from membership.equal_nodes import Site
from sharding import couriers
from sharding.groups import Groups
from storage import store_checks
from support import run_options
from support.digests import check_digests
from support.nodes import PATIENCE, Processes, leader_and_followers, wait_for, wait_for_voters

PREVIOUS = run_options.value("previous")
pytestmark = pytest.mark.skipif(not PREVIOUS, reason="--with=previous=PROGRAM is not given: make versions")


@pytest.fixture
def previous(tmp_path):
    """Starts programs of the previous version."""
    started = Processes(pathlib.Path(PREVIOUS).resolve(), tmp_path)
    yield started
    started.end_all()


def test_rolling_upgrade(processes, previous):
    cluster = Cluster(previous.cluster(3), random.Random(1))
    try:
        old_level = cluster.nodes[0].status().protocol_level
        cluster.goes_on()
        leader, _ = leader_and_followers(cluster.nodes)
        # A follower, then the leader; the first goes back while the last is still old.
        second = cluster.nodes.index(leader)
        first, third = (place for place in range(3) if place != second)
        for place in (first, second, third):
            cluster.exchange(place, processes)
            if place == second:
                cluster.exchange(first, previous)
                cluster.exchange(first, processes)
            if place == first:
                assert cluster.nodes[first].status().protocol_level == old_level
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
    finally:
        cluster.load.stop()
    cluster.check()


@pytest.mark.parametrize("workers_first", [False, True])
def test_swift_workers_and_their_nodes_upgrade_one_by_one(processes, previous, services, tmp_path, workers_first):
    """Orders are under way in each stage. At the end, the workers go back and forward again."""
    old_services = Processes(previous.program.with_name("order-service"), tmp_path)
    nodes = previous.cluster(3)
    (ledger := tmp_path / "world").touch()
    shop, fleet = Shop(nodes, ledger.open()), Fleet(old_services, nodes)

    def replace_worker(index, version):
        fleet.services = version
        assert fleet.replace(fleet.workers[index], signal.SIGTERM) == 0

    def of_workers(version):
        return [lambda index=index: replace_worker(index, version) for index in range(3)]

    of_nodes = [lambda index=index: exchange(nodes, index, processes) for index in range(3)] + [lambda: wait_for_own_level(nodes)]
    upgrade = of_workers(services) + of_nodes if workers_first else of_nodes + of_workers(services)
    pool, kinds, results = concurrent.futures.ThreadPoolExecutor(30), {}, {}
    try:
        for stage in upgrade + of_workers(old_services) + of_workers(services):
            fleet.await_all()
            kinds |= (batch := kinds_of(range(len(kinds), len(kinds) + 30)))
            orders = {name: pool.submit(shop.order, name, kind) for name, kind in batch.items()}
            concurrent.futures.wait(orders.values(), return_when=concurrent.futures.FIRST_COMPLETED)
            stage()
            results.update((name, order.result()) for name, order in orders.items())
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        fleet.close()
        old_services.end_all()
    audit(ledger, kinds, results, lambda _: (0,))
    assert set(collections.Counter(ledger.read_text().splitlines()).values()) == {1}, "a step was repeated"


def test_a_secured_cluster_upgrades_node_by_node(processes, previous, tmp_path):
    certs = make_certificates(tmp_path / "certs")
    flags = *server_flags(certs), *access_flags(tmp_path)
    (tmp_path / "root.token").write_text("secret-of-root")
    nodes = [previous.node("--bootstrap", *flags).wait_until_running()]
    nodes += [previous.node("--peers", nodes[0].address, *flags).wait_until_running() for _ in range(2)]

    def command(program, node, *words):
        target = "--address", node.address, "--tls-ca", certs / "ca.pem", "--timeout", 100
        code, out, err = program.run(*words, *target, "--token-file", "root.token")
        assert code == 0, out + err
        return out.strip()

    def view():
        return json.loads(command(processes, nodes[0], "cluster", "members", "--output", "json"))

    wait_for("all vote", lambda: [sum(each["voter"] for each in group["replicas"]) for group in view()["groups"]] == [3, 3])
    for place in range(3):
        nodes[place].send(signal.SIGTERM)
        assert nodes[place].wait() == 0
        nodes[place] = processes.node(*flags, port=nodes[place].port).wait_until_running()
        # Programs of both versions write through one node, and read through all.
        for number, program in enumerate((previous, processes)):
            command(program, nodes[place], "variable", "put", "step", f"step-{place}-{number}")
            assert [command(program, node, "variable", "get", "step") for node in nodes] == [f"step-{place}-{number}"] * 3
        code, _, err = processes.run("variable", "get", "step", "--address", nodes[place].address, "--tls-ca", certs / "ca.pem")
        assert code != 0 and "token" in err
    wait_for("the level rises", lambda: {view()["protocolLevel"]} == {member["protocolLevel"] for member in view()["members"]})
    command(processes, nodes[0], "cluster", "verify")


def test_temporal_workflows_outlive_a_rolling_upgrade(processes, previous):
    nodes = previous.cluster(3)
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


def test_the_other_features_outlive_a_rolling_upgrade(processes, previous):
    nodes = previous.cluster(3)
    stored = asyncio.run(stored_features.start_all(previous, nodes[0]))
    for place in range(3):
        exchange(nodes, place, processes)
        lead(nodes, place)
    wait_for_own_level(nodes)
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, nodes[0], stored), PATIENCE))
    store_checks.check_replicas(processes, nodes)


def test_an_upgraded_cluster_is_split_with_its_running_workflows(processes, previous):
    nodes = previous.cluster(3)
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
    runs = asyncio.run(asyncio.wait_for(stored_runs.start_all(previous, groups.entry), PATIENCE))
    features = asyncio.run(stored_features.start_all(previous, groups.entry))
    nodes = {1: groups[1], 2: groups[groups.halve(1, "default", "shop")]}[upgraded]
    exchange(nodes, 0, processes)
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, groups.entry, runs), PATIENCE))
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, groups.entry, features), PATIENCE))
    groups.command("cluster", "verify")


def test_messages_between_shards_outlive_a_rolling_upgrade(processes, previous):
    groups = Groups(previous, 3)
    level = groups.entry.status().protocol_level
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
    nodes = previous.cluster(3, *flags)
    exchange(nodes, 0, processes, *flags)
    lead(nodes, 0)
    recorder = Recorder(nodes[0])
    for scenario in recorded_jobs.SCENARIOS + recorded_corrections.SCENARIOS + recorded_guarantees.SCENARIOS + recorded_features.SCENARIOS:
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


def test_an_equal_node_replaces_itself_among_nodes_of_the_previous_version(processes, previous):
    site = Site(previous)
    equal, site.flags = site.flags, []
    first = site.start(0, "--bootstrap").wait_until_running()
    for place in (1, 2):
        site.start(place, "--peers", first.address)
    cluster = site.settle()
    site.processes, site.flags = processes, equal
    site.lose(0)
    site.start(0)
    assert site.settle() == cluster
    non_voter = processes.node(*equal, "--non-voter").wait_until_running()
    for place in (1, 2):
        site.kill(place)
        site.start(place).wait_until_running()
    site.running[3] = non_voter
    assert site.settle(non_voters=1) == cluster
