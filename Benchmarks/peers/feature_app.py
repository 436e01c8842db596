"""The functions of features/rows.py in a default app. They use only what the previous release has, too.
The mode `python` is a worker with async callers, and `blocking` has only callers."""

import asyncio
import collections
from dataclasses import dataclass
from functools import partial
from typing import Any

import raftoral
from feature_load import (
    ADDRESS,
    MAP_LIMIT,
    MODE,
    QUEUE,
    RUN_LIMIT,
    STAGE_COUNT,
    Client,
    Line,
    Order,
    count_in_order,
    serve_jobs,
    tokens,
)
from raftoral import Context

# It is the default, except in the previous release, which would otherwise skip checks.
app = raftoral.App(QUEUE, strict=True)
step_queue = app.step_queue(f"{QUEUE}-steps", limit=MAP_LIMIT)
# The steps that the saga of each run has undone.
undone: dict[str, set[int]] = collections.defaultdict(set)


@dataclass
class Counter:
    count: int = 0


counters = app.object("Counter", Counter)


@counters.method
async def add(ctx: raftoral.ObjectContext[Counter], amount: int) -> int:
    ctx.state.count += amount
    return ctx.state.count


async def increment(number: int) -> int:
    return number + 1


def increment_in_thread(number: int) -> int:
    return number + 1


async def advance(order: Order) -> Order:
    return order.advanced()


async def load_lines() -> list[Line]:
    return ASYNC.job.lines


async def load_records() -> list[dict[str, Any]]:
    return ASYNC.job.records


async def load_text() -> str:
    return ASYNC.job.text


async def undo(id: str, number: int, _: object) -> None:
    undone[id].add(number)


async def count_undone(id: str) -> int:
    return len(undone.pop(id))


async def emit(count: int) -> None:
    for token in tokens(count):
        raftoral.attempt().emit(token)
        await asyncio.sleep(0)


async def sequence(ctx: Context, count: int) -> int:
    number = 0
    for _ in range(count):
        number = await ctx.step(increment, number)
    return number


async def threads(ctx: Context, count: int) -> int:
    number = 0
    for _ in range(count):
        number = await ctx.step(increment_in_thread, number)
    return number


async def process(ctx: Context, order: Order) -> Order:
    for _ in range(STAGE_COUNT):
        order = await ctx.step(advance, order)
    return order


async def models(ctx: Context, _: int) -> int:
    return sum(line.quantity for line in await ctx.step(load_lines))


async def records(ctx: Context, _: int) -> int:
    return sum(record["id"] for record in await ctx.step(load_records))


async def text(ctx: Context, _: int) -> int:
    return len(await ctx.step(load_text))


async def echo(ctx: Context, text: str) -> str:
    return text


async def parallel(ctx: Context, count: int) -> int:
    steps = [ctx.options(name=f"step-{number}").step(increment, number) for number in range(count)]
    return count_in_order(await asyncio.gather(*steps))


async def queued(ctx: Context, count: int) -> int:
    steps = [ctx.options(name=f"step-{number}", queue=step_queue).step(increment, number) for number in range(count)]
    return count_in_order(await asyncio.gather(*steps))


async def saga(ctx: Context, count: int) -> int:
    try:
        async with ctx.saga() as saga:
            for number in range(count):
                await saga.options(name=f"step-{number}", undo=partial(undo, ctx.id, number)).step(increment, number)
            raise raftoral.Failed("declined")
    except raftoral.Failed:
        return await ctx.step(count_undone, ctx.id)


async def timers(ctx: Context, count: int) -> int:
    for _ in range(count):
        await ctx.sleep(0.001)
    return count


@app.function
async def item(ctx: Context, number: int) -> int:
    return await ctx.step(increment, number)


async def children(ctx: Context, count: int) -> int:
    return count_in_order([await ctx.child(item, number) for number in range(count)])


async def mapped(ctx: Context, count: int) -> int:
    return count_in_order(await ctx.map(item, range(count), limit=MAP_LIMIT))


async def signals(ctx: Context, count: int) -> int:
    return count_in_order([await ctx.receive("number", int) for _ in range(count)])


async def tally(ctx: Context, goal: int) -> int:
    total, reached = 0, asyncio.Event()

    def add(amount: int) -> int:
        nonlocal total
        total += amount
        if total == goal:
            reached.set()
        return total

    ctx.on_update("add", add)
    await reached.wait()
    return total


async def waiting(ctx: Context, total: int) -> None:
    ctx.on_query("total", lambda: total)
    await ctx.receive("number", int)


async def speak(ctx: Context, count: int) -> None:
    await ctx.step(emit, count)


BODIES: list[Any] = [sequence, threads, process, models, records, text, echo, parallel, queued, saga, timers]
BODIES += [children, mapped, signals, tally, waiting, speak]
FUNCTIONS: dict[str, raftoral.Function[..., Any]] = {body.__name__: app.function(body) for body in BODIES}
FUNCTIONS["limited"] = app.function(name="limited", limit=RUN_LIMIT)(sequence)
FUNCTIONS["unserved"] = app.remote("unserved", queue="unserved")


class AsyncClient(Client):
    is_blocking = False

    async def start(self, function: str, value: Any) -> Any:
        return await FUNCTIONS[function].start(value)

    async def result(self, run: raftoral.Handle[Any]) -> object:
        return await run.result()

    async def fetch_result(self, run: raftoral.Handle[Any]) -> object:
        return await FUNCTIONS["sequence"].handle(run.id).result()

    async def signal(self, run: raftoral.Handle[Any], number: int) -> None:
        await run.signal("number", number)

    async def update(self, run: raftoral.Handle[Any]) -> object:
        return await run.update("add", 1, type=int)

    async def query(self, run: raftoral.Handle[Any]) -> object:
        return await run.query("total", type=int)

    async def stream(self, run: raftoral.Handle[Any]) -> list[str]:
        return [chunk.value async for chunk in run.stream()]

    async def page(self, size: int) -> list[Any]:
        return (await FUNCTIONS["sequence"].page(size=size))[0]

    async def call(self, key: str) -> Any:
        return await add.of(key).call(1)

    async def read(self, key: str) -> object:
        return (await counters.read(key)).count


@dataclass
class BlockingClient(Client):
    client: raftoral.BlockingClient

    async def start(self, function: str, value: Any) -> Any:
        return self.client.start(FUNCTIONS[function], value)

    async def result(self, run: raftoral.BlockingHandle[Any]) -> object:
        return run.result()

    async def fetch_result(self, run: raftoral.BlockingHandle[Any]) -> object:
        return self.client.handle(FUNCTIONS["sequence"], run.id).result()

    async def signal(self, run: raftoral.BlockingHandle[Any], number: int) -> None:
        run.signal("number", number)

    async def update(self, run: raftoral.BlockingHandle[Any]) -> object:
        return run.update("add", 1, type=int)

    async def query(self, run: raftoral.BlockingHandle[Any]) -> object:
        return run.query("total", type=int)

    async def stream(self, run: raftoral.BlockingHandle[Any]) -> list[str]:
        return [chunk.value for chunk in run.stream()]

    async def page(self, size: int) -> list[Any]:
        return self.client.page(FUNCTIONS["sequence"], size=size)[0]

    async def call(self, key: str) -> Any:
        return self.client.start(add.of(key), 1).result()

    async def read(self, key: str) -> object:
        return self.client.read(counters, key).count


ASYNC = AsyncClient()


async def work() -> None:
    async with app.serve(ADDRESS):
        await serve_jobs(ASYNC)


if __name__ == "__main__":
    asyncio.run(serve_jobs(BlockingClient(app.connect_blocking(ADDRESS))) if MODE == "blocking" else work())
