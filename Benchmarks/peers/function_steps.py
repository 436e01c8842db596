"""The workflow `fibonacci` as durable functions of three shapes, and functions with real values, in a default app.
python_load.py has the arguments, and the mode is the transport."""

import argparse
import asyncio
from typing import Any

import raftoral
from python_load import jobs, measure
from real_values import LARGE, MODELS, ORDER, RECORDS, TEXT, Line, Order, at_stage, expected_of

# A result that fails the check of the load loop.
WRONG = -1

app = raftoral.App("fibonacci")


async def add(first: int, second: int) -> int:
    return first + second


async def add_in_turn(ctx: raftoral.Context, count: int) -> int:
    previous, current = 1, 0
    for _ in range(count):
        previous, current = current, await ctx.step(add, previous, current)
    return current


@app.function
async def sequence(ctx: raftoral.Context, count: int) -> int:
    return await add_in_turn(ctx, count)


@app.function
async def signals(ctx: raftoral.Context, count: int) -> int:
    """No step waits for a signal, so signals arrive at any point."""
    result = await add_in_turn(ctx, count)
    notes = [await ctx.receive("note", int) for _ in range(count)]
    return result if notes == list(range(count)) else WRONG


@app.function
async def parallel(ctx: raftoral.Context, count: int) -> int:
    numbers = [1, 0]
    for _ in range(count):
        numbers.append(numbers[-2] + numbers[-1])
    sums = await asyncio.gather(*(ctx.step(add, numbers[index], numbers[index + 1]) for index in range(count)))
    return sums[-1] if sums == numbers[2:] else WRONG


async def advance(order: Order) -> Order:
    return at_stage(order, order.stage + 1)


@app.function
async def process(ctx: raftoral.Context, order: Order, count: int) -> Order:
    for _ in range(count):
        order = await ctx.step(advance, order)
    return order


async def load_models() -> list[Line]:
    return MODELS


async def load_records() -> list[dict[str, Any]]:
    return RECORDS


async def load_text() -> str:
    return TEXT


@app.function
async def large(ctx: raftoral.Context, shape: str) -> int:
    if shape == "text":
        return len(await ctx.step(load_text))
    return len(await ctx.step(load_models) if shape == "models" else await ctx.step(load_records))


async def main(arguments: argparse.Namespace) -> None:
    shape = arguments.shape

    async def run(name: str) -> object:
        if shape == "order":
            return await (await process.options(id=name).start(ORDER, arguments.steps)).result()
        if shape in LARGE:
            return await (await large.options(id=name).start(shape)).result()
        function = {"sequence": sequence, "signals": signals, "parallel": parallel}[shape]
        handle = await function.options(id=name).start(arguments.steps)
        if function is signals:
            for note in range(arguments.steps):
                await handle.signal("note", note)
        return await handle.result()

    async with app.serve(arguments.address, transport=arguments.mode):
        await measure(arguments, run, expected_of(shape, arguments.steps))


if __name__ == "__main__":
    for job in jobs():
        asyncio.run(main(job))
