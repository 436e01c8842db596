"""The workflow `fibonacci` in Restate's Python SDK, with its callers in the same process. python_load.py has the arguments."""

from __future__ import annotations

import asyncio
from typing import Any

import aiohttp
import hypercorn.asyncio
import restate
from python_load import measure, parse_arguments

ENDPOINT, ADMIN = "127.0.0.1:9080", "127.0.0.1:9070"
UNLIMITED = 2**31 - 1

fibonacci = restate.Workflow("Fibonacci")


async def add(first: int, second: int) -> int:
    return first + second


@fibonacci.main()
async def run(context: restate.WorkflowContext, count: int) -> int:
    previous, current = 1, 0
    for _ in range(count):
        previous, current = current, await context.run_typed("add", add, first=previous, second=current)
    return current


async def main() -> None:
    arguments = parse_arguments()
    config = hypercorn.Config.from_mapping(
        bind=[ENDPOINT], h2_max_concurrent_streams=UNLIMITED, keep_alive_max_requests=UNLIMITED, loglevel="ERROR"
    )
    application: Any = restate.app([fibonacci])
    server = asyncio.create_task(hypercorn.asyncio.serve(application, config))
    async with aiohttp.ClientSession(raise_for_status=True) as session:

        async def post(url: str, body: object) -> Any:
            async with session.post(url, json=body) as answer:
                return await answer.json()

        # The endpoint has to listen before it is registered, and the ingress learns of it a moment later.
        await asyncio.sleep(0.5)
        await post(f"http://{ADMIN}/deployments", {"uri": f"http://{ENDPOINT}", "force": True})
        await asyncio.sleep(1)
        await measure(arguments, lambda name: post(f"http://{arguments.address}/Fibonacci/{name}/run", arguments.steps))
    server.cancel()


if __name__ == "__main__":
    asyncio.run(main())
