"""The functions of feature_app.py in DBOS, in its faster blocking form. Callers run them directly, unless a row needs a queue."""

# Without DBOS, which is installed only for the measurement, its decorators and classes have no types.
# mypy: allow-untyped-decorators, allow-subclassing-any

import asyncio
from typing import Any

from dbos import DBOS, DurableObject
from feature_load import ADDRESS, MAP_LIMIT, QUEUE, RUN_LIMIT, STAGE_COUNT, Client, Order, count_in_order, serve_jobs, tokens

# The default is 1 s. The many callers of the row `limited` are fastest if they poll less often.
POLL_SECONDS, CALLER_POLL_SECONDS = 0.01, 0.05
QUEUE_LIMITS = {"queued": MAP_LIMIT, "mapped": MAP_LIMIT, "limited": RUN_LIMIT, "unserved": 1}


@DBOS.durable_object("Counter")
class Counter(DurableObject):
    """Its calls do not exclude each other, so it has no row with one hot key."""

    @DBOS.workflow()
    def add(self, amount: int) -> int:
        count: int = self.state.get("count", 0) + amount
        self.state.set("count", count)
        return count


@DBOS.step()
def increment(number: int) -> int:
    return number + 1


@DBOS.step()
async def increment_async(number: int) -> int:
    return number + 1


@DBOS.step()
def advance(order: Order) -> Order:
    return order.advanced()


@DBOS.step()
def load(name: str) -> Any:
    return getattr(CLIENT.job, name)


@DBOS.step()
def emit(count: int) -> None:
    for token in tokens(count):
        DBOS.write_stream("tokens", token)


@DBOS.workflow()
def item(number: int) -> Any:
    return increment(number)


def sequence(count: int) -> int:
    number = 0
    for _ in range(count):
        number = increment(number)
    return number


def process(order: Order) -> Order:
    for _ in range(STAGE_COUNT):
        order = advance(order)
    return order


def models(_: int) -> int:
    return sum(line.quantity for line in load("lines"))


def records(_: int) -> int:
    return sum(record["id"] for record in load("records"))


def text(_: int) -> int:
    return len(load("text"))


def echo(text: str) -> str:
    return text


async def parallel(count: int) -> int:
    return count_in_order(await asyncio.gather(*map(increment_async, range(count))))


def fan_out(function: Any, count: int) -> int:
    handles = [CLIENT.queue.enqueue(function, number) for number in range(count)]
    return count_in_order([handle.get_result(polling_interval_sec=POLL_SECONDS) for handle in handles])


def queued(count: int) -> int:
    return fan_out(increment, count)


def mapped(count: int) -> int:
    return fan_out(item, count)


def timers(count: int) -> int:
    for _ in range(count):
        DBOS.sleep(0.001)
    return count


def children(count: int) -> int:
    return count_in_order(list(map(item, range(count))))


def signals(count: int) -> int:
    return count_in_order([DBOS.recv("number") for _ in range(count)])


def waiting(total: int) -> None:
    DBOS.set_event("total", total)


def speak(count: int) -> None:
    emit(count)
    DBOS.close_stream("tokens")


BODIES: list[Any] = [sequence, process, models, records, text, echo, parallel, queued, mapped, timers]
BODIES += [children, signals, waiting, speak]
FUNCTIONS: dict[str, Any] = {body.__name__: DBOS.workflow()(body) for body in BODIES}
FUNCTIONS |= dict.fromkeys(("threads", "limited"), FUNCTIONS["sequence"])


class DBOSClient(Client):
    loop: asyncio.AbstractEventLoop
    # Only during a job that needs it, because its polls would slow down all other rows and systems.
    queue: Any = None

    async def begin(self) -> None:
        if limit := QUEUE_LIMITS.get(name := self.job.function):
            self.queue = DBOS.register_queue(name, global_concurrency=limit, polling_interval_sec=POLL_SECONDS)
            if name != "unserved":
                # DBOS takes up to a second to notice a new queue.
                self.queue.enqueue(item, 0).get_result(polling_interval_sec=POLL_SECONDS)

    async def end(self) -> None:
        if self.job.function in QUEUE_LIMITS:
            DBOS.delete_queue(self.job.function)

    async def run(self, function: str, value: Any) -> object:
        if function == "limited":
            return self.queue.enqueue(FUNCTIONS[function], value).get_result(polling_interval_sec=CALLER_POLL_SECONDS)
        return self.await_parallel(value) if function == "parallel" else FUNCTIONS[function](value)

    def await_parallel(self, count: int) -> object:
        async def call() -> object:
            return await FUNCTIONS["parallel"](count)

        return asyncio.run_coroutine_threadsafe(call(), self.loop).result()

    async def start(self, function: str, value: Any) -> Any:
        return self.queue.enqueue(item, value) if function == "unserved" else DBOS.start_workflow(FUNCTIONS[function], value)

    async def result(self, run: Any) -> object:
        return run.get_result()

    async def fetch_result(self, run: Any) -> object:
        return DBOS.get_result(run.workflow_id)

    async def signal(self, run: Any, number: int) -> None:
        DBOS.send(run.workflow_id, number, "number")

    async def query(self, run: Any) -> object:
        return DBOS.get_event(run.workflow_id, "total")

    async def stream(self, run: Any) -> list[str]:
        return list(DBOS.read_stream(run.workflow_id, "tokens"))

    async def page(self, size: int) -> list[Any]:
        return list(DBOS.list_workflows(limit=size, sort_desc=True, load_input=False, load_output=False))

    async def call(self, key: str) -> Any:
        return Counter.ref(key).add(1)

    async def read(self, key: str) -> object:
        return Counter.ref(key).state.get("count")


CLIENT = DBOSClient()


async def work() -> None:
    CLIENT.loop = asyncio.get_running_loop()
    await serve_jobs(CLIENT)


if __name__ == "__main__":
    DBOS(config={"name": "features", "system_database_url": f"postgresql://postgres@{ADDRESS}/{QUEUE}", "log_level": "ERROR"})
    DBOS.listen_queues([name for name in QUEUE_LIMITS if name != "unserved"])
    DBOS.launch()
    asyncio.run(work())
