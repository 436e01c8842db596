"""The load loop of the Python workers. sdk_workers.py describes their arguments and their output."""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import sys
import time
from collections.abc import Awaitable, Callable, Iterator

WARM_UP_SECONDS = 2


def parse_arguments(words: list[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Runs workflows, and prints their number and their times in milliseconds.")
    parser.add_argument("mode", help="the settings of the SDK")
    parser.add_argument("address", help="HOST:PORT of the server")
    parser.add_argument("steps", type=int, help="of each workflow")
    parser.add_argument("at_once", type=int, help="workflows that run at once")
    parser.add_argument("seconds", type=float, help="of the measurement")
    parser.add_argument("warm_up", type=float, nargs="?", help="seconds before the measurement")
    parser.add_argument("shape", nargs="?", default="sequence", help="of a durable function")
    parser.set_defaults(is_resident=words is not None)
    return parser.parse_args(words)


def jobs() -> Iterator[argparse.Namespace]:
    """That of the command line, or those of the input, as resident_workers.py describes them."""
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        yield parse_arguments()
        return
    for line in sys.stdin:
        yield parse_arguments([sys.argv[1], *line.split()])
        print("idle", flush=True)


async def measure(arguments: argparse.Namespace, run: Callable[[str], Awaitable[object]], expected: object = None) -> None:
    """`run` runs a workflow with the given id to its end. By default, its result must be the Fibonacci number of its steps."""
    previous, current = 1, 0
    for _ in range(arguments.steps):
        previous, current = current, previous + current
    expected = current if expected is None else expected
    numbers = itertools.count()
    milliseconds: list[float] = []

    async def work(end: float) -> None:
        while (began := time.monotonic()) < end:
            result = await run(f"fibonacci-{os.getpid()}-{next(numbers)}")
            assert result == expected, f"the result is {result}, not {expected}"
            milliseconds.append(1000 * (time.monotonic() - began))

    async def run_for(seconds: float) -> None:
        end = time.monotonic() + seconds
        await asyncio.wait_for(asyncio.gather(*(work(end) for _ in range(arguments.at_once))), seconds + 120)

    def announce(*words: object) -> None:
        print(*words, flush=True)
        if arguments.is_resident:
            sys.stdin.readline()

    await run_for(arguments.warm_up or min(WARM_UP_SECONDS, arguments.seconds))
    milliseconds.clear()
    announce("begin")
    await run_for(arguments.seconds)
    milliseconds.sort()
    count = len(milliseconds)
    announce("end", count, milliseconds[count // 2], milliseconds[count * 99 // 100], milliseconds[-1])
