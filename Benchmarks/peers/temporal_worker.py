"""A client and a worker of Temporal's Python SDK in one process. python_load.py has the arguments."""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from python_load import measure, parse_arguments
from temporal_workflow import Fibonacci
from temporalio import activity
from temporalio.client import Client
from temporalio.service import GrpcCompression
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

# Each process has its own queue, so one that ends first leaves no task of another behind.
QUEUE = f"steps-{os.getpid()}"


@activity.defn
async def add(first: int, second: int) -> int:
    return first + second


async def main(arguments: argparse.Namespace) -> None:
    is_tuned = arguments.mode in ("tuned", "local")
    is_eager = is_tuned or arguments.mode == "eager"
    compression = GrpcCompression.GZIP if arguments.mode == "default" else GrpcCompression.NONE
    client = await Client.connect(arguments.address, grpc_compression=compression)
    options: dict[str, Any] = {}
    if is_tuned:
        options = {"workflow_runner": UnsandboxedWorkflowRunner(), "workflow_task_executor": ThreadPoolExecutor(1)}

    async def fibonacci(name: str) -> int:
        inputs = [arguments.steps, arguments.mode == "local"]
        return await client.execute_workflow(Fibonacci.run, args=inputs, id=name, task_queue=QUEUE, request_eager_start=is_eager)

    async with Worker(client, task_queue=QUEUE, workflows=[Fibonacci], activities=[add], **options):
        await measure(arguments, fibonacci)


if __name__ == "__main__":
    # Without cached bytecode, the sandbox would compile the workflow's file for each run.
    sys.dont_write_bytecode = False
    asyncio.run(main(parse_arguments()))
