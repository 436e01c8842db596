"""Splits as users see them: under load, with running workflows, aborted, and beside a group that is down."""

import asyncio
import collections
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
import raftoral_pb2 as pb
from groups_pb2 import SplitGroupRequest
from groups_pb2_grpc import GroupServiceStub
from temporalio.client import Client
from temporalio.worker import Worker

from compatibility import stored_features, stored_runs
from faults.order_clients import Shop
from sharding.groups import Groups, id_of, listed, node_ids, wait_until_in_step
from support.nodes import PATIENCE, wait_for
from support.temporal_player import Player
from support.temporal_workload import Order, act

pytestmark = pytest.mark.long
BOTH_KINDS = pytest.mark.parametrize("flag", [pytest.param("--namespace", marks=pytest.mark.variant), "--halve"])


async def order_during(node, namespace, work):
    """Runs orders through one node before, during and after `work`. Returns the seconds of the longest call."""
    client, is_done, durations = await Client.connect(node.address, namespace=namespace), False, []

    async def timed(call):
        began = time.monotonic()
        result = await call
        durations.append(time.monotonic() - began)
        return result

    async def order():
        name = f"order-{time.monotonic_ns()}"
        handle = await timed(client.start_workflow(Order.run, name, id=name, task_queue="orders"))
        await timed(handle.signal(Order.approve, "me"))
        assert await handle.result() == [f"{name}/reserve", f"{name}/charge", f"{name}/ship", "me"]

    async def keep_ordering(delay):
        await asyncio.sleep(delay)
        while not is_done:
            await order()

    async with Worker(client, task_queue="orders", workflows=[Order], activities=[act]):
        await order()
        customers = asyncio.gather(*(keep_ordering(number / 20) for number in range(6)))
        try:
            await asyncio.to_thread(work)
        finally:
            is_done = True
        await asyncio.wait_for(asyncio.gather(customers, order()), PATIENCE)
    assert (await client.count_workflows()).count == len(durations) / 2
    return max(durations)


@pytest.mark.parametrize(("entry", "flag"), [*(pytest.param(entry, "--namespace", marks=pytest.mark.variant) for entry in ("old", "new")), ("old", "--halve")])
def test_no_call_of_an_sdk_fails_while_its_namespace_moves(processes, entry, flag):
    groups = Groups(processes, 3)
    groups.command("namespace", "create", "shop")
    spares = groups.spares(3)
    node = groups[1][1] if entry == "old" else spares[0]
    longest = asyncio.run(order_during(node, "shop", lambda: groups.split(1, "shop", nodes=spares, flag=flag)))
    print(f"the longest call took {longest:.2f} s")
    assert [groups[group] for group in groups.owners("shop")] == [groups[1]] * (flag == "--halve") + [spares]
    assert groups.owner("default") == 1
    groups.command("cluster", "verify")


def test_the_nodes_of_an_aborted_split_serve_in_the_next(processes):
    groups = Groups(processes, 3)
    spares = groups.spares(3)
    plan = SplitGroupRequest(group_id=1, namespaces=["default"], node_ids=map(id_of, spares))

    def abort_and_split():
        groups.wait_until_steady(*spares, only_group=0)
        wait_until_in_step(*groups.nodes, *spares)
        # The stopped node keeps the plan from its commit. The cluster misses it after 2 s, so no time goes into starting a command.
        spares[2].send(signal.SIGSTOP)
        GroupServiceStub(groups.entry.channel).SplitGroup(plan, timeout=PATIENCE)
        wait_for("the others have caught up", lambda: len(listed(groups.entry, 2)[2].split.caught_up_node_ids) == 2)
        groups.command("group", "abort", 2)
        spares[2].send(signal.SIGCONT)
        assert list(groups.settle()) == [1] and groups.owner("default") == 1
        assert groups.split(1, "default", nodes=spares) > 2

    asyncio.run(order_during(groups.entry, "default", abort_and_split))
    code, _, err = groups.run("group", "abort", groups.owner("default"))
    assert code == 1 and "committed" in err, err


def test_the_list_shows_that_a_halving_waits_for_a_batch_job(processes):
    groups = Groups(processes)
    spares = groups.spares(1)
    groups.command("batch", "start", "cancel", "--id", "a", "--id", "b", "--rate", 0.0001, "--job", "slow", "--reason", "test", "--yes")
    wait_until_in_step(groups.entry, *spares)
    groups.change("group", "split", 1, "--halve", "default", "--nodes", node_ids(spares), "--no-wait")
    wait_for("the list shows the wait", lambda: "until the batch jobs of 'default' end" in groups.command("group", "list"))
    groups.command("batch", "stop", "slow", "--reason", "test")
    groups.settle()
    assert "batch jobs" not in groups.command("group", "list")


@BOTH_KINDS
def test_runs_in_all_states_continue_after_two_splits_and_a_restart(processes, flag):
    groups = Groups(processes)
    stored = asyncio.run(asyncio.wait_for(stored_runs.start_all(processes, groups.entry), PATIENCE))
    groups.split(groups.split(1, "default", flag=flag), "default", flag=flag)
    groups.restart(*groups.nodes)
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, groups.entry, stored), PATIENCE))


@BOTH_KINDS
def test_the_other_features_continue_when_caller_and_handler_move_apart(processes, flag):
    groups = Groups(processes)
    stored = asyncio.run(stored_features.start_all(processes, groups.entry))
    groups.split(groups.split(1, "shop", "bank", flag=flag), "bank")
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, groups.entry, stored), PATIENCE))


@BOTH_KINDS
def test_swift_steps_keep_one_idempotency_key_across_a_split(processes, services, tmp_path, flag):
    groups = Groups(services, client=processes)
    (tmp_path / "world").touch()
    shop, spares, results = Shop(groups[1], (tmp_path / "world").open()), groups.spares(1), {}

    def keep_ordering(customer):
        for number in range(10_000):
            is_last = move.done()
            results[f"{customer}-{number}"] = shop.order(f"{customer}-{number}", "approved late")
            if is_last:
                return

    with ThreadPoolExecutor(9) as pool:
        move = pool.submit(lambda: wait_for("an order", lambda: results) and groups.split(1, "default", nodes=spares, flag=flag))
        list(pool.map(keep_ordering, range(8)))
    assert groups.owners("default")[-1] == move.result()
    acts = collections.Counter(tuple(line.split(" ")[:2]) for line in set((tmp_path / "world").read_text().splitlines()))
    assert set(acts.values()) == {1} and len(acts) == 4 * len(results)
    for result in results.values():
        assert result.status == pb.COMPLETED and json.loads(result.result.data) == ["parcel with tea", "parcel with pot"]


@pytest.mark.parametrize("lost", [1, 2])
def test_a_group_that_is_down_stops_only_its_own_workflows(processes, lost):
    groups = Groups(processes, 3)
    groups.add("shop", count=3)
    groups.wait_until_steady()
    stopped, working = ("default", "shop") if lost == 1 else ("shop", "default")
    # Three of the six nodes are gone, so group 0 may have lost its majority, too.
    survivor, *victims = *groups[lost], groups[3 - lost][0]
    for node in victims:
        node.end()
    player = Player(survivor.channel, "refused", stopped)
    assert player.attempt("StartWorkflowExecution", **player.start_request()).code == grpc.StatusCode.UNAVAILABLE
    asyncio.run(order_during(survivor, working, lambda: None))
    groups.restart(*victims)
    groups.leader(lost)
    player = Player(survivor.channel, "accepted", stopped)
    player.until(lambda started: started.run_id, "StartWorkflowExecution", **player.start_request(request_id="once"))
