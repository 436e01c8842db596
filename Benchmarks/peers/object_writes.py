"""Calls that each change the state of an object. The shape is the number of keys. python_load.py has the other arguments."""

import argparse
import asyncio
import collections
import itertools
from dataclasses import dataclass

import raftoral
from python_load import jobs, measure

app = raftoral.App("counters")


@dataclass
class Counter:
    count: int = 0


counters = app.object("Counter", Counter)


@counters.method
async def add(ctx: raftoral.ObjectContext[Counter], amount: int) -> int:
    ctx.state.count += amount
    return ctx.state.count


async def main(arguments: argparse.Namespace) -> None:
    keys = itertools.cycle(map(str, range(int(arguments.shape))))
    results: dict[str, list[int]] = collections.defaultdict(list)

    async def write(name: str) -> int:
        key = next(keys)
        results[key].append(await add.of(key).options(id=name).call(1))
        return 1

    async with app.serve(arguments.address, transport=arguments.mode):
        await measure(arguments, write)
    for key, counts in results.items():
        assert sorted(counts) == list(range(1, len(counts) + 1)), f"the key {key} has lost or repeated a write"


if __name__ == "__main__":
    for job in jobs():
        asyncio.run(main(job))
