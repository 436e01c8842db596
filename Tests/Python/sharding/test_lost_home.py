"""A spread namespace whose home group is down, or returns from an old backup."""

import asyncio
import json

import pytest
import raftoral

from migration.moved_runs import child
from sharding.groups import Groups, wait_until_equal
from sharding.restores import bring
from support.nodes import PATIENCE
from support.temporal_player import Player


@pytest.fixture
def groups(processes):
    """The home of `bank` is group 2. It has the workflow id `invoice`, and group 1 has `order` and `refund`."""
    made = Groups(processes, 2)
    made.add()
    made.command("namespace", "create", "bank", "--groups", "2,1")
    made.wait_until_steady(only_group=0)
    return made


def test_an_app_starts_and_serves_a_healthy_shard(groups):
    app = raftoral.App("payments", lease=PATIENCE)

    async def pay() -> str:
        return "paid"

    @app.function
    async def order(ctx) -> str:
        return await ctx.step(pay)

    async def serve():
        async with app.serve(groups.entry.address, namespace="bank"):
            run = await order.options(id="order").start()
            return await asyncio.wait_for(run.result(), PATIENCE)

    # The shard has its copy of the settings once it takes a start.
    other = Player(groups.entry.channel, "refund", "bank")
    other.until(lambda started: started.run_id, "StartWorkflowExecution", **other.start_request(request_id="once"))
    groups[2][0].end()
    assert asyncio.run(serve()) == "paid"


def test_a_child_is_stuck_until_its_restored_parent_starts_it_again(groups, processes):
    parent = Player(groups[2][0].channel, "invoice", "bank")

    def start_child(name):
        def started(description):
            return [each.run_id for each in description.pending_children if each.workflow_id == name and each.run_id]

        parent.complete(parent.task(), child(name))
        description = parent.until(started, "DescribeWorkflowExecution", execution=parent.execution)
        return started(description)

    def stuck():
        code, out, _ = groups.run("workflow", "list", "--stuck", "--namespace", "bank", "--output", "json")
        return code or [run["workflowID"] for run in json.loads(out)["workflows"] if run["workflowID"] != "invoice"]

    parent.until(lambda started: started.run_id, "StartWorkflowExecution", **parent.start_request(request_id="once"))
    start_child("order")
    groups.command("backup", "--out", "all")
    forgotten = start_child("refund")
    # A waiting task would make them stuck for lack of a worker.
    for name in ("order", "refund"):
        player = Player(groups.entry.channel, name, "bank")
        player.complete(player.task())

    groups[2][0].end()
    parent.channel = bring(processes, "restore", "--from", "all", "--group", 2, "--join", groups.entry.address, "--yes").channel
    wait_until_equal(stuck, ["refund"])
    assert 'parent "invoice"' in groups.command("workflow", "describe", "refund", "--namespace", "bank")

    assert start_child("refund") == forgotten
    wait_until_equal(stuck, [])
