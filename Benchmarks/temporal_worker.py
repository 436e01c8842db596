"""A client and a worker of Temporal's Python SDK in one process, with default settings. python_load.py has the arguments."""

from __future__ import annotations

import asyncio
import sys

from python_load import measure, parse_arguments
from temporal_workflow import Fibonacci
from temporalio import activity
from temporalio.client import Client
from temporalio.worker import Worker

QUEUE = "steps"


@activity.defn
async def add(first: int, second: int) -> int:
    return first + second


async def main() -> None:
    arguments = parse_arguments()
    client = await Client.connect(arguments.address)
    async with Worker(client, task_queue=QUEUE, workflows=[Fibonacci], activities=[add]):
        await measure(arguments, lambda name: client.execute_workflow(Fibonacci.run, arguments.steps, id=name, task_queue=QUEUE))


if __name__ == "__main__":
    # Without cached bytecode, the sandbox would compile the workflow's file for each run.
    sys.dont_write_bytecode = False
    asyncio.run(main())
