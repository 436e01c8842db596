"""The jobs, the operations and the load loop of the Python programs of `make bench NAME=features`.
features/systems.py describes their arguments, input and output."""

import asyncio
import collections
import datetime
import decimal
import itertools
import sys
import time
import uuid
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

import pydantic
from python_load import print_end

T = TypeVar("T")
Operation = Callable[[], Awaitable[None]]

MODE, ADDRESS, QUEUE = sys.argv[1:]
STAGE_COUNT, RUN_LIMIT, MAP_LIMIT = 5, 20, 100


class Line(pydantic.BaseModel):
    sku: str
    quantity: int
    price: decimal.Decimal
    note: str | None = None


class Address(pydantic.BaseModel):
    street: str
    city: str
    zip: str
    country: str = "DE"


class Order(pydantic.BaseModel):
    id: uuid.UUID
    placed: datetime.datetime
    address: Address
    labels: dict[str, str]
    lines: list[Line]
    stage: int

    def advanced(self) -> "Order":
        return self.model_copy(update={"stage": self.stage + 1})


class Job(pydantic.BaseModel):
    operation: str
    function: str
    size: int
    callers: int
    seconds: float
    warmup: float
    input: int | str | Order
    expected: int | str | Order
    # What the steps of the functions `models`, `records` and `text` return.
    lines: list[Line] = []
    records: list[dict[str, Any]] = []
    text: str = ""


class Client:
    """An interface. `run` is what its `start` has returned. It lacks the calls of the rows that it does not have."""

    # If so, its methods never suspend, and each caller gets a thread.
    is_blocking = True
    job: Job

    async def begin(self) -> None:
        """Before each job."""

    async def end(self) -> None:
        """After each job."""

    async def run(self, function: str, value: Any) -> object:
        return await self.result(await self.start(function, value))

    async def fetch_result(self, run: Any) -> object:
        """As a caller who has only the id."""
        return await self.result(run)

    async def start(self, function: str, value: Any) -> Any:
        raise NotImplementedError

    async def result(self, run: Any) -> object:
        raise NotImplementedError

    async def signal(self, run: Any, number: int) -> None:
        raise NotImplementedError

    async def update(self, run: Any) -> object:
        raise NotImplementedError

    async def query(self, run: Any) -> object:
        raise NotImplementedError

    async def stream(self, run: Any) -> list[str]:
        raise NotImplementedError

    async def page(self, size: int) -> list[Any]:
        raise NotImplementedError

    async def call(self, key: str) -> Any:
        raise NotImplementedError

    async def read(self, key: str) -> object:
        raise NotImplementedError


def check(found: object, expected: object) -> None:
    if found != expected:
        raise ValueError(f"the result is {found!r:.300}, not {expected!r:.300}")


def count_in_order(numbers: list[int]) -> int:
    """How many of the numbers 1, 2, 3 and so on are at their position."""
    return sum(number == position for position, number in enumerate(numbers, 1))


def tokens(count: int) -> list[str]:
    return [f"token {number}" for number in range(count)]


async def prepare(client: Client, job: Job) -> Operation:
    await client.begin()
    prefix, indexes = uuid.uuid4().hex, itertools.cycle(range(job.size))
    started: dict[str, list[None]] = collections.defaultdict(list)
    counts: dict[str, set[int]] = collections.defaultdict(set)
    prepared = await client.start(job.function, job.input) if job.operation in ("query", "result") else None

    async def run() -> None:
        check(await client.run(job.function, job.input), job.expected)

    async def start() -> None:
        await client.start(job.function, job.input)

    async def signal() -> None:
        run = await client.start(job.function, job.input)
        for number in range(job.size):
            await client.signal(run, number + 1)
        check(await client.result(run), job.expected)

    async def update() -> None:
        run = await client.start(job.function, job.input)
        for number in range(job.size):
            check(await client.update(run), number + 1)
        check(await client.result(run), job.expected)

    async def query() -> None:
        check(await client.query(prepared), job.expected)

    async def stream() -> None:
        check(await client.stream(await client.start(job.function, job.input)), tokens(job.size))

    async def result() -> None:
        check(await client.fetch_result(prepared), job.expected)

    async def page() -> None:
        check(len(await client.page(job.size)), job.size)

    async def call() -> None:
        key = f"{prefix}-{next(indexes)}"
        started[key].append(None)
        count = await client.call(key)
        if count > len(started[key]) or count in counts[key]:
            raise ValueError(f"the key {key} has lost or repeated a write")
        counts[key].add(count)

    async def read() -> None:
        check(await client.read(prefix), 1)

    if job.operation == "result":
        await client.result(prepared)
    elif job.operation == "read":
        await client.call(prefix)
    elif job.operation == "page":
        for _ in range(job.size - len(await client.page(job.size))):
            await client.run(job.function, 1)
    operations = run, start, signal, update, query, stream, result, page, call, read
    return {operation.__name__: operation for operation in operations}[job.operation]


def finish(coroutine: Coroutine[Any, Any, T]) -> T:
    """Without an event loop, which a blocking client may refuse."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise RuntimeError("a blocking client has suspended")


async def serve_jobs(client: Client) -> None:
    loop, threads = asyncio.get_running_loop(), ThreadPoolExecutor(1000)

    async def execute(coroutine: Coroutine[Any, Any, T]) -> T:
        return await (loop.run_in_executor(threads, finish, coroutine) if client.is_blocking else coroutine)

    async def repeat(operation: Operation, end: float) -> list[float]:
        milliseconds: list[float] = []
        while (began := time.monotonic()) < end or not milliseconds:
            await operation()
            milliseconds.append(1000 * (time.monotonic() - began))
        return milliseconds

    async def load(operation: Operation, seconds: float) -> list[float]:
        end = time.monotonic() + seconds
        return list(itertools.chain(*await asyncio.gather(*(execute(repeat(operation, end)) for _ in range(job.callers)))))

    print("ready", flush=True)
    while line := await loop.run_in_executor(threads, sys.stdin.readline):
        client.job = job = Job.model_validate_json(line)
        operation = await execute(prepare(client, job))
        if job.warmup:
            await load(operation, job.warmup)
        print("begin", flush=True)
        await loop.run_in_executor(threads, sys.stdin.readline)
        milliseconds = await load(operation, job.seconds)
        await execute(client.end())
        print_end(milliseconds)
