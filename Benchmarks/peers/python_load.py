"""The load loop of the Python workers. sdk_workers.py describes their arguments and their output."""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import time
from collections.abc import Awaitable, Callable

WARM_UP_SECONDS = 2


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Runs workflows, and prints their number and their times in milliseconds.")
    parser.add_argument("mode", help="the settings of the SDK")
    parser.add_argument("address", help="HOST:PORT of the server")
    parser.add_argument("steps", type=int, help="of each workflow")
    parser.add_argument("at_once", type=int, help="workflows that run at once")
    parser.add_argument("seconds", type=float, help="of the measurement")
    return parser.parse_args()


async def measure(arguments: argparse.Namespace, run: Callable[[str], Awaitable[object]]) -> None:
    """`run` runs a workflow with the given id to its end. Its result must be the Fibonacci number of its steps."""
    previous, current = 1, 0
    for _ in range(arguments.steps):
        previous, current = current, previous + current
    numbers = itertools.count()
    milliseconds: list[float] = []

    async def work(end: float) -> None:
        while (began := time.monotonic()) < end:
            result = await run(f"fibonacci-{os.getpid()}-{next(numbers)}")
            assert result == current, f"the result is {result}, not {current}"
            milliseconds.append(1000 * (time.monotonic() - began))

    async def run_for(seconds: float) -> None:
        end = time.monotonic() + seconds
        await asyncio.wait_for(asyncio.gather(*(work(end) for _ in range(arguments.at_once))), seconds + 120)

    await run_for(min(WARM_UP_SECONDS, arguments.seconds))
    milliseconds.clear()
    print("begin", flush=True)
    await run_for(arguments.seconds)
    print_end(milliseconds)


def print_end(milliseconds: list[float]) -> None:
    milliseconds.sort()
    count = len(milliseconds)
    print("end", count, milliseconds[count // 2], milliseconds[count * 99 // 100], milliseconds[-1], flush=True)
