"""A worker whose workflow collects signals, and so shows what the worker has cached: ADDRESS."""

import asyncio
import sys
from datetime import timedelta

from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker


@workflow.defn
class Collect:
    def __init__(self):
        self.values = []

    @workflow.run
    async def run(self):
        await workflow.wait_condition(lambda: "end" in self.values)
        return self.values

    @workflow.signal
    def add(self, value: str):
        self.values.append(value)

    @workflow.query
    def seen(self):
        return self.values


async def work(address):
    # Only their instance keys tell the workers apart.
    client = await Client.connect(address, identity="same")
    await Worker(client, task_queue="q", workflows=[Collect], workflow_runner=UnsandboxedWorkflowRunner(), debug_mode=True).run()


async def seen(run):
    return await run.query("seen", rpc_timeout=timedelta(seconds=120))


if __name__ == "__main__":
    asyncio.run(work(sys.argv[1]))
