"""10,000 calls that wait for a result on one connection hold up none of its other calls, and are no flood when they end at once."""

import asyncio
import urllib.request

import pytest
from temporalio.client import Client

from support.nodes import PATIENCE, free_port

COUNT = 10_000
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@pytest.fixture
def node(processes):
    admin = f"127.0.0.1:{free_port()}"
    started = processes.node("--bootstrap", "--in-memory", "--admin-address", admin).wait_until_running()

    def metric(name):
        with HTTP.open(f"http://{admin}/metrics", timeout=PATIENCE) as page:
            lines = page.read().decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"raftoral_wire_{name} "))

    started.metric = metric
    return started


async def start(node):
    return await (await Client.connect(node.address)).start_workflow("Order", id="awaited", task_queue="nobody")


@pytest.mark.variant
def test_python_sdk_signals_and_terminates_beside_its_waits(node):
    async def open_calls(is_right):
        while not is_right(await asyncio.to_thread(node.metric, "open_calls")):
            await asyncio.sleep(0.1)

    async def body():
        handle = await start(node)

        async def wait_all():
            waits = [asyncio.create_task(handle.result()) for _ in range(COUNT)]
            await open_calls(lambda count: count >= COUNT)
            return waits

        waits = await wait_all()
        await handle.signal("news")
        for wait in waits:
            wait.cancel()
        await open_calls(lambda count: count == 0)
        waits = await wait_all()
        await handle.terminate()
        outcomes = await asyncio.gather(*waits, return_exceptions=True)
        assert {type(outcome).__name__ for outcome in outcomes} == {"WorkflowFailureError"}
        await open_calls(lambda count: count == 0)

    asyncio.run(asyncio.wait_for(body(), 2 * PATIENCE))
    assert [node.metric(name) for name in ("floods_total", "open_call_bytes", "connections_accepted_total")] == [0, 0, 1]


def test_go_client_describes_and_terminates_beside_its_waits(node, go_client):
    asyncio.run(start(node))
    go_client("waits", node.address, COUNT)
    assert [node.metric(name) for name in ("floods_total", "connections_accepted_total")] == [0, 2]
