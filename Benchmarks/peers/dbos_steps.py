"""The workflow `fibonacci`, and those with real values, in DBOS on PostgreSQL, with default settings.
Threads call them directly, without a queue of DBOS. python_load.py has the arguments."""

from __future__ import annotations

import argparse
import asyncio
from collections.abc import Sized
from concurrent.futures import ThreadPoolExecutor

from dbos import DBOS
from python_load import jobs, measure
from real_values import LARGE, ORDER, Order, at_stage, expected_of


@DBOS.step()
def add(first: int, second: int) -> int:
    return first + second


@DBOS.workflow()
def fibonacci(count: int) -> int:
    previous, current = 1, 0
    for _ in range(count):
        previous, current = current, add(previous, current)
    return current


@DBOS.step()
def advance(order: Order) -> Order:
    return at_stage(order, order.stage + 1)


@DBOS.workflow()
def process(order: Order, count: int) -> Order:
    for _ in range(count):
        order = advance(order)
    return order


@DBOS.step()
def load(shape: str) -> Sized:
    return LARGE[shape]


@DBOS.workflow()
def large(shape: str) -> int:
    return len(load(shape))


def run(shape: str, count: int) -> object:
    if shape == "order":
        return process(ORDER, count)
    return large(shape) if shape in LARGE else fibonacci(count)


def main(arguments: argparse.Namespace) -> None:
    work = arguments.shape, arguments.steps
    database = f"postgresql://postgres@{arguments.address}/steps"
    DBOS(config={"name": "steps", "system_database_url": database, "log_level": "ERROR"})
    DBOS.launch()
    try:
        with ThreadPoolExecutor(arguments.at_once) as pool:
            asyncio.run(measure(arguments, lambda _: asyncio.wrap_future(pool.submit(run, *work)), expected_of(*work)))
    finally:
        DBOS.destroy()


if __name__ == "__main__":
    for job in jobs():
        main(job)
