"""Ordinary Temporal workers while nodes die by kill -9: every order ends with the right result, the effect of each activity is
there, and no signal is lost or doubled.

`make stress NAME=kills-temporal` does 2,000 orders and 20 kills.
"""

import asyncio
import functools
import random
from datetime import timedelta

import pytest
from temporalio.client import Client
from temporalio.worker import Worker

from faults.node_kills import kill_nodes, persist
from support import run_options
from support.digests import check_digests
from support.nodes import PATIENCE
from support.temporal_workload import Balancer, Order, act, effects

ORDERS = run_options.size(150, full=2_000)
KILLS = run_options.size(4, full=20)


async def order(client, name):
    handle = await persist(lambda: client.start_workflow(Order.run, name, id=name, task_queue="orders"))
    await asyncio.sleep(random.uniform(0, 2))
    await persist(lambda: handle.signal(Order.approve, "ada"))
    return await persist(handle.result)


async def crowd(address, done):
    """Large runs push the orders out of the caches, and expire. Returns when the last one has."""
    client = await Client.connect(address, namespace="brief")
    for number in range(100_000):
        if done.is_set():
            break
        name = f"large-{number}"
        start = functools.partial(
            client.start_workflow, "none", "x" * 1_000_000, id=name, task_queue="none", run_timeout=timedelta(seconds=1)
        )
        await persist(start)
        await asyncio.sleep(0.03)
    for _ in range(PATIENCE * 5):
        if (await persist(client.count_workflows)).count == 0:
            return
        await asyncio.sleep(0.2)
    pytest.fail("the large runs do not expire")


@pytest.mark.parametrize("flags", [(), ("--memory", "256MiB", "--min-retention", "1s")], ids=["roomy", "crowded"])
def test_kills_under_temporal_workers(processes, flags):
    nodes = processes.cluster(3, *flags)
    if flags:
        code, out, err = processes.run("namespace", "create", "brief", "--retention", "1s", "--address", nodes[0].address)
        assert code == 0, out + err

    async def run():
        balancer = Balancer([node.address for node in nodes])
        address = await balancer.start()
        clients = [await Client.connect(address) for _ in range(3)]
        done = asyncio.Event()
        killer = asyncio.create_task(kill_nodes(processes, nodes, flags, random.Random(1), done, KILLS))
        others = [asyncio.create_task(crowd(address, done))] if flags else []
        names = [f"order-{number}" for number in range(ORDERS)]
        limit = asyncio.Semaphore(50)

        async def one(name):
            async with limit:
                return await order(random.choice(clients), name)

        workers = [
            Worker(client, task_queue="orders", workflows=[Order], activities=[act], max_concurrent_activities=50)
            for client in clients[:2]
        ]
        async with workers[0], workers[1]:
            results = await asyncio.gather(*(one(name) for name in names))
            await asyncio.gather(killer, *others)
        balancer.close()
        return dict(zip(names, results, strict=True))

    results = asyncio.run(run())
    for name, result in results.items():
        assert result == [f"{name}/reserve", f"{name}/charge", f"{name}/ship", "ada"], name
        for step in ("reserve", "charge", "ship"):
            assert effects[name, step] >= 1, (name, step)
    check_digests(nodes)
