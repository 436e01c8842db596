"""One app that serves its queue."""

import asyncio
import contextlib
import math
import uuid
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from datetime import timedelta
from typing import Any, Protocol

from .._client.client import Client
from .._client.declarations import Declarations
from .._client.functions import AppFacts, Target
from .._client.schedules import declared_schedule
from .._errors import CallError, UsageError, log
from .._replay.definitions import ClassDefinition, Definition
from .._replay.run import Run
from .._replay.variables import snapshot
from .._text import shell_words
from .._wire import schema as pb
from .._wire.channel import PASSING_CODES
from .._wire.formats import WORKER_KEY_SUFFIX
from .._wire.loops import are_threads_greenlets
from .._wire.messages import Duration, seconds
from .._wire.settings import ConnectOptions
from . import forks
from .cache import CACHED_BYTE_COUNT, CACHED_RUN_COUNT
from .execution import Middleware
from .finishes import Finishes
from .mistakes import WatchedRun
from .phases import ABORT_SECONDS
from .polls import Polls
from .presence import Presence
from .runs import Runs
from .steps import Steps
from .watchdog import Watchdog

TICK_SECONDS = 0.1
# How often a worker asks for the limits of its namespace.
LIMITS_SECONDS = 30
# How long a start waits for its schedules: before it polls, so that a refused app usually takes no work, and then while it serves.
_DECLARE_SECONDS_BEFORE, _DECLARE_SECONDS_AFTER = 0.5, 4.5
# The wait before the next try. After each refusal it doubles, up to the maximum.
RETRY_SECONDS_MIN, RETRY_SECONDS_MAX = 1, 30


class ServeOptions(ConnectOptions, total=False):
    """See docs/reference/options.md for the meaning and the default of each option."""

    queues: Sequence[str]
    only: Sequence[str]
    slots: int
    threads: int
    cache: int
    cache_bytes: int
    grace: Duration
    middleware: Sequence[Middleware]


class _App(AppFacts, Protocol):
    _build: str | None
    _step_queues: list[str]
    _schedules: dict[str, str | timedelta]

    @property
    def _objects(self) -> Mapping[str, ClassDefinition]: ...
    @property
    def _has_code(self) -> bool: ...
    def _function(self, name: str) -> Definition | ClassDefinition: ...


def _queues(app: _App, options: ServeOptions) -> list[str]:
    known = list(dict.fromkeys([app.queue, *app._step_queues, *options.get("queues", ())]))
    only = options.get("only", known)
    if isinstance(only, str) or not only or not set(only) <= set(known):
        raise ValueError(f"`only` is {only!r}, and must list some of the queues {known}: declare others with app.step_queue")
    return [name for name in known if name in only]


def _check_gevent(app: _App) -> None:
    """Steps that yield to gevent work. Native threads would break those, because its sockets belong to one thread."""
    if are_threads_greenlets():
        raise UsageError(
            f"gevent has patched this process, so the steps of '{app.queue}' share the thread of the event loop. There, a blocking call "
            "lets steps lose their leases and run again, and Django refuses queries: serve in a process without gevent, and connect here"
        )


async def warn_of_first_build(client: Client, queue: str, build: str) -> None:
    request = pb.DescribeTaskQueueRequest(task_queue={"name": queue}, task_queue_type=pb.TASK_QUEUE_TYPE_WORKFLOW)
    # The polls report what is wrong with the connection.
    with contextlib.suppress(CallError):
        routing = (await client.call(pb.DescribeTaskQueue, request)).versioning_info
        if not (routing.current_deployment_version.build_id or routing.ramping_deployment_version.build_id):
            words = shell_words(queue, "--build", build, "--namespace", client.settings.namespace)
            log.warning(
                "the app '%s' has no current build, so this worker gets no new runs until: raftoral deployment set-current %s",
                queue, words,
            )  # fmt: skip


class Worker:
    observer: Callable[[Run, str, object], None] | None = None
    presence: Presence | None = None

    def __init__(self, app: _App, client: Client, options: ServeOptions, is_deployed: bool = True) -> None:
        """The worker of a test is not deployed: it has no build, declares no schedules, and sends no heartbeats."""
        if is_deployed:
            _check_gevent(app)
        self.is_deployed = is_deployed
        self.app, self.client, self.channel, self.loop = app, client, client.channel, client.channel.loop
        self.task_lease = app._task_lease
        self.lease, self.grace = app._lease, seconds(options.get("grace", 20))
        self.variables = snapshot(self.channel.context)
        instance = uuid.uuid4()
        self.key, self.is_stopping = f"{instance}{WORKER_KEY_SUFFIX}", False
        if isinstance(given := options.get("queues"), str):
            raise ValueError(f"the option `queues` is a string: pass a list of names, such as [{given!r}]")  # noqa: TRY004
        slots, cache_bytes = options.get("slots", 1_000), options.get("cache_bytes", CACHED_BYTE_COUNT)
        for name, number in ("slots", slots), ("cache_bytes", cache_bytes):
            if number < 1:
                raise ValueError(f"the option `{name}` is {number}, and must be at least 1")
        self.app_name, self.function = app.queue, app._function
        self.queues = _queues(app, options)
        self.sticky_queue: dict[str, Any] = {
            "name": f"{client.identity}-{instance}",
            "kind": pb.TASK_QUEUE_KIND_STICKY,
            "normal_name": app.queue,
        }
        # The fields that all requests of a worker have.
        self.sender: dict[str, Any] = {"namespace": client.settings.namespace, "identity": client.identity}
        self.version: dict[str, Any] = {}
        if app._build and is_deployed:
            mode = pb.WORKER_VERSIONING_MODE_VERSIONED
            self.version["deployment_options"] = {
                "deployment_name": app.queue,
                "build_id": app._build,
                "worker_versioning_mode": mode,
            }
        self.finds_mistakes = client.limits.finds_mistakes or not is_deployed
        self.runs = Runs(self, options.get("cache", CACHED_RUN_COUNT), WatchedRun if self.finds_mistakes else Run, cache_bytes, slots)
        self.runs.cache.forces_replays = self.finds_mistakes and "cache" not in options
        self.check_payload, self.take_start = client.check_payload, self.runs.take_start
        self.finishes = Finishes(self.runs)
        sizes = slots, options.get("threads")
        self.steps = Steps(self, self.runs.find_step, self.finishes.deliver, self.runs.cache.rest, *sizes, options.get("middleware", ()))
        # Stalled runs reach a certain worker through its sticky queue, so one without a cache polls that, too.
        queues = [{"name": app.queue}, self.sticky_queue] if app.queue in self.queues else []
        self.polls = [Polls(self, pb.PollWorkflowTaskQueue, queue, self.runs.take, self.poll) for queue in queues]

    def takes_start(self, function: Target) -> bool:
        """For one of the app's own functions. With builds, only the server knows which one is current."""
        return bool(self.polls) and not self.is_stopping and not self.version and self.runs.run_room() > 0

    def report(self, workflow_id: str, error: BaseException) -> None:
        log.error("the run %r waits for a fix: %r", workflow_id, error, exc_info=error)

    def report_pause(self, workflow_id: str, step_id: str, error: Exception) -> None:
        """A step is about to pause, because its last attempt has failed. The log already has the error, so only tests listen."""

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        if not self.app._has_code:
            raise UsageError(f"the app '{self.app.queue}' has no functions: import their modules first, or use connect")
        for name, objects in self.app._objects.items():
            if not objects._methods:
                raise UsageError(f"the class {name} has no methods, so all its calls would fail: import their modules first")
            await self.client.require_objects(name)
        # The worker of a test declares no schedule, but refuses the same mistakes.
        schedules = [declared_schedule(self.app._functions[name], when) for name, when in self.app._schedules.items()]
        await self.app._limits.declare(self.client)
        key = self.key if self.is_deployed else ""
        request = self.app._limits.request(identity=self.client.identity, worker_key=key, step_queues=self.app._step_queues)
        request.schedules.extend(schedules if self.is_deployed else ())
        declarations = Declarations(self.client, request)
        await declarations.wait(_DECLARE_SECONDS_BEFORE)
        keeper = self.steps.keeper
        self.watchdog = Watchdog(keeper.patience, lambda: keeper.is_crowded(len(self.steps.in_threads)), self.finishes.rescue.look)
        self.client.worker = self
        self.channel.spawn(self.follow_limits())
        if self.version and self.app._build:
            self.channel.spawn(warn_of_first_build(self.client, self.app.queue, self.app._build))
        if self.is_deployed:
            self.presence = Presence(self, self.app._build, self.app._functions, self.app._objects)
        forks.guard(self)
        self.tick()
        try:
            await declarations.wait(_DECLARE_SECONDS_AFTER)
            declarations.detach()
            yield
        finally:
            declarations.cancel()
            await self.stop()

    async def follow_limits(self) -> None:
        while True:
            await asyncio.sleep(LIMITS_SECONDS)
            await self.client.learn_limits()

    def tick(self) -> None:
        self.timer = self.loop.call_later(TICK_SECONDS, self.tick)
        self.watchdog.beat()
        self.steps.tick(self.loop.time())
        self.runs.tick(self.loop.time())
        self.poll()
        # Runs that never rest may be waiting for one in the queue, so a full worker still takes one task in each tick.
        if self.polls and not self.polls[0].open_count and self.runs.task_room() > 0:
            self.polls[0].open(1)
        if self.presence:
            self.presence.tick(self.loop.time())

    def poll(self) -> None:
        runs = self.runs
        runs.refill = None
        for polls, room in zip(self.polls, (runs.run_room, runs.task_room), strict=False):
            if polls.open_count < polls.wanted_count:
                polls.open(room() - polls.open_count)
                if polls.open_count < polls.wanted_count:
                    runs.refill = self.poll

    async def stop(self) -> None:
        """The server ends the polls. A poll that the worker cancelled could lose a task that is on its way."""
        self.is_stopping = True
        for queue in self.queues:
            request = pb.ShutdownWorkerRequest(
                sticky_task_queue=self.sticky_queue["name"], worker_instance_key=self.key, task_queue=queue, **self.sender,
                task_queue_types=[pb.TASK_QUEUE_TYPE_WORKFLOW, pb.TASK_QUEUE_TYPE_ACTIVITY],
            )  # fmt: skip
            self.channel.send(pb.ShutdownWorker, request.SerializeToString(), lambda *_: None, patience=0)
        try:
            if self.presence:
                self.presence.report()
            self.steps.give_back_unbegun()
            await self.drain(self.grace, self.is_busy)
            self.steps.abandon()
            await self.drain(ABORT_SECONDS + 1, self.is_busy)
            self.runs.give_back()
            await self.drain(1, lambda: self.runs.stalls.unsent_count > 0)
            timeout = self.client.settings.timeout
            # A process manager may kill the worker during this wait.
            for one in self.steps.unconfirmed():
                log.warning("the stopping worker waits up to %g s to deliver the %s of %s", timeout, one.news, str(one))
            await self.drain(timeout, self.steps.is_delivering)
            if self.presence:
                await self.presence.leave()
        finally:
            forks.unguard(self)
            self.timer.cancel()
            self.watchdog.stop()
            self.steps.close()
            if self.runs.spans:
                self.runs.spans.expire(math.inf)
            self.loop.call_soon(self.runs.close)

    def is_busy(self) -> bool:
        return bool(self.steps.attempts or self.runs.tasks)

    async def drain(self, span: float, is_busy: Callable[[], bool]) -> None:
        """It always outlasts the polls, which have deadlines. Temporal's server leaves them open, and they could bring a retry."""
        end = self.loop.time() + span
        polls: list[Polls[Any]] = [*self.polls, *self.steps.polls.values()]
        while any(one.open_count for one in polls) or self.loop.time() < end and is_busy():
            await asyncio.sleep(0.01)


@contextlib.asynccontextmanager
async def serving(make_worker: Callable[[], Worker]) -> AsyncIterator[None]:
    """Runs a worker during the block. With the option `lazy`, the block begins first."""
    worker = make_worker()
    async with contextlib.AsyncExitStack() as stack:
        # An app without functions is refused at once.
        if not worker.client.settings.is_lazy or not worker.app._has_code:
            await stack.enter_async_context(worker.running())
            yield
            return
        starter = worker.channel.spawn(_start(worker, make_worker, stack))
        try:
            yield
        finally:
            starter.cancel()
            await asyncio.wait([starter])


async def _start(first: Worker, make_worker: Callable[[], Worker], stack: contextlib.AsyncExitStack) -> None:
    pause, patience, queue = RETRY_SECONDS_MIN, 0.0, first.app.queue
    while True:
        try:
            await first.client.ready(patience)
            # A worker adapts to the server when it is made, and cannot run twice.
            await stack.enter_async_context(make_worker().running())
            log.info("the app '%s' serves", queue)
            return
        except Exception as error:  # noqa: BLE001
            if isinstance(error, CallError) and error.code in PASSING_CODES:
                log.warning("the app '%s' will serve once the cluster responds: %s", queue, error)
                pause = RETRY_SECONDS_MIN
            else:
                is_unexpected = not isinstance(error, CallError | UsageError)
                log.error("the app '%s' cannot serve, and will retry: %s", queue, error, exc_info=is_unexpected)
                pause = min(2 * pause, RETRY_SECONDS_MAX)
        patience = RETRY_SECONDS_MAX
        await asyncio.sleep(pause)
