"""An ordinary worker never sees a limit exceeded while its namespace is halved and its home restarts."""

import asyncio
import itertools
import json
import time
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import SearchAttributeKey, SearchAttributePair, TypedSearchAttributes
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from sharding.groups import Groups
from support.nodes import PATIENCE, wait_for

TIMEOUT = timedelta(seconds=3)
# When the worker has executed attempts that had not timed out, with their customers.
attempts = []


@activity.defn
async def book(customer: str) -> None:
    """The first attempts last until two have met, so that the limit is reached however slowly tasks arrive."""
    while True:
        began = time.time()
        await asyncio.sleep(0.15)
        if (ended := time.time()) >= (activity.info().started_time + TIMEOUT).timestamp():
            raise TimeoutError
        attempts.append((began, ended, customer))
        if most_at_once("abcd") > 1:
            return


@workflow.defn
class Booking:
    """Only loans let its descendants run, because all have the same customer."""

    @workflow.run
    async def run(self, customer: str, depth: int) -> None:
        if depth == 1:
            workflow.continue_as_new(args=[customer, 0])
        start = {"args": [customer, depth - 1], **options(customer)}
        children = [workflow.execute_child_workflow(Booking.run, **start) for _ in range({3: 1, 2: 2, 0: 0}[depth])]
        await asyncio.gather(*children)
        await workflow.execute_activity(book, customer, start_to_close_timeout=TIMEOUT)


def options(customer):
    pair = SearchAttributePair(SearchAttributeKey.for_keyword("Customer"), customer)
    return {"search_attributes": TypedSearchAttributes([pair]), "task_timeout": TIMEOUT}


def most_at_once(customers):
    edges = sorted(edge for began, ended, customer in attempts if customer in customers for edge in ((began, 1), (ended, -1)))
    return max(itertools.accumulate(step for _, step in edges))


def test_limits_and_loans_hold_through_a_halving_and_a_restart_of_the_home(processes):
    groups = Groups(processes)
    groups.spread("shop", 2)
    spares = groups.spares(1)
    for words in (3, "--type", "Booking"), (1, "--type", "Booking", "--per", "Customer"), (2, "--task-queue", "q"):
        groups.command("limit", "set", *words, "--namespace", "shop")

    async def work():
        client = await Client.connect(groups[2][0].address, namespace="shop")
        async with Worker(client, task_queue="q", workflows=[Booking], activities=[book], workflow_runner=UnsandboxedWorkflowRunner()):
            handles = [
                await client.start_workflow(Booking.run, args=[customer, 3], id=f"booking-{number}", task_queue="q", **options(customer))
                for number, customer in enumerate("abcd" * 4)
            ]
            await asyncio.to_thread(groups.halve, 1, "shop", nodes=spares)
            await asyncio.to_thread(groups.restart, *groups[1])
            await asyncio.gather(*(handle.result() for handle in handles))

    asyncio.run(asyncio.wait_for(work(), 2 * PATIENCE))
    assert [most_at_once(customers) for customers in ("abcd", *"abcd")] == [2, 1, 1, 1, 1]

    def used():
        limits = json.loads(groups.command("limit", "list", "--namespace", "shop", "--output", "json"))["limits"]
        return [each["running"] + each["waiting"] for each in limits]

    wait_for("all slots are free", lambda: used() == [0, 0, 0])
