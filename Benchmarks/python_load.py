"""The load loop of the Python programs that workflows.py compares: temporal_worker.py and dbos_steps.py."""

from __future__ import annotations

import argparse
import asyncio
import itertools
import json
import statistics
import time
from collections.abc import Awaitable, Callable

from measure import cpu_seconds

WARM_UP_SECONDS = 0.5


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Runs workflows, and prints their figures as JSON. Times are in milliseconds.")
    parser.add_argument("address", help="HOST:PORT of the server")
    parser.add_argument("steps", type=int, help="of each workflow")
    parser.add_argument("at_once", type=int, help="workflows that run at once")
    parser.add_argument("seconds", type=float, help="of the measurement")
    parser.add_argument("pids", type=int, nargs="+", help="of the server, for its processor time")
    return parser.parse_args()


async def measure(arguments: argparse.Namespace, fibonacci: Callable[[str], Awaitable[int]]) -> None:
    """`fibonacci` runs a workflow with the given id to its end."""
    previous, expected = 1, 0
    for _ in range(arguments.steps):
        previous, expected = expected, previous + expected
    numbers = itertools.count()
    milliseconds: list[float] = []

    async def work(end: float) -> None:
        while (began := time.monotonic()) < end:
            result = await fibonacci(f"fibonacci-{next(numbers)}")
            assert result == expected, f"the result is {result}, not {expected}"
            milliseconds.append(1000 * (time.monotonic() - began))

    async def run_for(seconds: float) -> None:
        end = time.monotonic() + seconds
        await asyncio.wait_for(asyncio.gather(*(work(end) for _ in range(arguments.at_once))), seconds + 120)

    def clocks() -> tuple[float, float, float]:
        return sum(map(cpu_seconds, arguments.pids)), time.process_time(), time.monotonic()

    await run_for(WARM_UP_SECONDS)
    milliseconds.clear()
    # From the first start to the last end. Slow workflows end in waves, which a fixed window would count unevenly.
    before = clocks()
    await run_for(arguments.seconds)
    server, own, seconds = (after - earlier for after, earlier in zip(clocks(), before))
    count, percentiles = len(milliseconds), statistics.quantiles(milliseconds, n=100, method="inclusive")
    figures = {"rate": count / seconds, "p50": percentiles[49], "p99": percentiles[98]}
    print(json.dumps(figures | {"cpu": 1000 * server / count, "python": 1000 * own / count}))
