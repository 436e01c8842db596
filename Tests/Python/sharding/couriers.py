"""Parents that send numbered signals to their children."""

import asyncio

from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker


@workflow.defn
class Mailbox:
    def __init__(self):
        self.numbers = []

    @workflow.signal
    def take(self, number: int):
        self.numbers.append(number)

    @workflow.run
    async def run(self) -> list[int]:
        await workflow.wait_condition(lambda: -1 in self.numbers)
        return self.numbers


@workflow.defn
class Courier:
    @workflow.run
    async def run(self, mailbox: str, count: int, rounds: int) -> list[int]:
        child = await workflow.start_child_workflow(Mailbox.run, id=mailbox)
        for first in range(0, count * rounds, count):
            await asyncio.gather(*[child.signal(Mailbox.take, number) for number in range(first, first + count)])
        await child.signal(Mailbox.take, -1)
        return await child


def worker(client):
    return Worker(client, task_queue="mail", workflows=[Courier, Mailbox], workflow_runner=UnsandboxedWorkflowRunner(), debug_mode=True)


async def deliver(client, courier, mailbox, count, rounds=1):
    numbers = await client.execute_workflow(Courier.run, args=[mailbox, count, rounds], id=courier, task_queue="mail")
    assert numbers == [*range(count * rounds), -1], f"{mailbox} has got {numbers}"


async def deliver_during(address, steps):
    """Keeps 8 couriers at work while `steps` runs on a thread. Returns how many have ended."""
    client = await Client.connect(address)

    async def line(name):
        count = 0
        while not change.done():
            count += 1
            await deliver(client, f"courier-{name}-{count}", f"mailbox-{name}-{count}", 10, 3)
        return count

    async with worker(client):
        change = asyncio.create_task(asyncio.to_thread(steps))
        counts = await asyncio.gather(*map(line, range(8)))
        await change
    return sum(counts)
