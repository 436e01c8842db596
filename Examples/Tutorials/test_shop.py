import asyncio
import shutil
from pathlib import Path

from shop import Order, Parcel, shop_worker
from temporalio.client import WorkflowHistory
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import Replayer


async def forgotten_order() -> str:
    program = shutil.which("raftoral")
    assert program, "raftoral is not installed"
    server = await WorkflowEnvironment.start_time_skipping(test_server_existing_path=program)
    async with server, shop_worker(server.client):
        return await server.client.execute_workflow(Order.run, Parcel("US", 2), id="test", task_queue="shop")


def test_an_order_that_nobody_packs_is_refunded() -> None:
    assert asyncio.run(forgotten_order()) == "refunded"


def test_the_code_still_replays_an_old_order() -> None:
    history = WorkflowHistory.from_json("order-1", Path("order-1.json").read_text())
    asyncio.run(Replayer(workflows=[Order]).replay_workflow(history))
