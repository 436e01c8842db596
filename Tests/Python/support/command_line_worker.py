"""A Python worker for the tests of the `temporal` command line: ADDRESS...

It reaches the nodes through a TCP balancer, which takes the first address that answers. It prints the balancer's address.
"""

import asyncio
import sys
from datetime import timedelta

from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import Worker

from support.temporal_workload import Balancer, act


@workflow.defn(sandboxed=False)
class Sleeper:
    @workflow.run
    async def run(self, seconds: int) -> str:
        await asyncio.sleep(seconds)
        return await workflow.execute_activity(act, args=["slept", str(seconds)], start_to_close_timeout=timedelta(seconds=10))


@workflow.defn(sandboxed=False)
class Counter:
    def __init__(self):
        self.count, self.is_done = 0, False

    @workflow.run
    async def run(self) -> int:
        await workflow.wait_condition(lambda: self.is_done)
        return self.count

    @workflow.signal
    def finish(self) -> None:
        self.is_done = True

    @workflow.update
    def add(self, amount: int) -> int:
        self.count += amount
        return self.count

    @add.validator
    def check(self, amount: int) -> None:
        if amount < 0:
            raise ValueError("the amount is negative")

    @workflow.query
    def current(self) -> int:
        return self.count


async def main(addresses):
    address = await Balancer(addresses, in_order=True).start()
    client = await Client.connect(address, identity="the-worker")
    print(address, flush=True)
    await Worker(client, task_queue="commands", workflows=[Sleeper, Counter], activities=[act]).run()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
