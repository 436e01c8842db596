"""The workflows of a release's groups, export and cold storage. `shop` has parents with children in the other shard, and all runs
of `past` are in cold storage."""

import random

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import Worker

from compatibility.releases import differences
from compatibility.stored_runs import DECADES

# Large enough to be stored once for each run.
CARGO = random.Random(1).randbytes(1000).hex()
FAMILIES = [f"family-{number}" for number in range(12)]


@activity.defn
async def echo(cargo: str) -> str:
    return cargo


@workflow.defn(sandboxed=False)
class Carries:
    def __init__(self) -> None:
        self.is_released = False

    @workflow.run
    async def run(self, kind: str, cargo: str) -> str:
        cargo = await workflow.execute_activity(echo, cargo, start_to_close_timeout=DECADES)
        if kind == "parent":
            child = f"child-of-{workflow.info().workflow_id}"
            return await workflow.execute_child_workflow(Carries.run, args=["waits", cargo], id=child)
        await workflow.wait_condition(lambda: self.is_released or kind == "ends")
        return cargo

    @workflow.signal
    def release(self) -> None:
        self.is_released = True


async def compare_histories(client, expected):
    for run, events in expected[client.namespace].items():
        name, run_id = run.split()
        found = await client.get_workflow_handle(name, run_id=run_id).fetch_history()
        assert not list(differences(found.to_json_dict()["events"], events)), run


async def finish_shop(node, expected):
    shop = await Client.connect(node.address, namespace="shop")
    await compare_histories(shop, expected)
    assert (await shop.count_workflows()).count == len(expected["shop"])
    async with Worker(shop, task_queue="cargo", workflows=[Carries], activities=[echo]):
        for name in FAMILIES:
            await shop.get_workflow_handle(f"child-of-{name}").signal(Carries.release)
        for name in FAMILIES:
            assert await shop.get_workflow_handle(name).result() == CARGO, name


async def check_past(node, expected):
    past = await Client.connect(node.address, namespace="past")
    await compare_histories(past, expected)
    # Without a run id, a lookup in cold storage needs its index.
    assert (await past.get_workflow_handle("twice").describe()).status.name == "COMPLETED"
