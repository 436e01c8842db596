"""The workflow `fibonacci` in DBOS on PostgreSQL, with default settings.
Threads call it directly, without a queue of DBOS. python_load.py has the arguments."""

from __future__ import annotations

import argparse
import asyncio
from concurrent.futures import ThreadPoolExecutor

from dbos import DBOS
from python_load import measure, parse_arguments


@DBOS.step()
def add(first: int, second: int) -> int:
    return first + second


@DBOS.workflow()
def fibonacci(count: int) -> int:
    previous, current = 1, 0
    for _ in range(count):
        previous, current = current, add(previous, current)
    return current


def main(arguments: argparse.Namespace) -> None:
    database = f"postgresql://postgres@{arguments.address}/steps"
    DBOS(config={"name": "steps", "system_database_url": database, "log_level": "ERROR"})
    DBOS.launch()
    try:
        with ThreadPoolExecutor(arguments.at_once) as pool:
            asyncio.run(measure(arguments, lambda _: asyncio.wrap_future(pool.submit(fibonacci, arguments.steps))))
    finally:
        DBOS.destroy()


if __name__ == "__main__":
    main(parse_arguments())
