"""Apps and their functions."""

import asyncio
import contextlib
import contextvars
import functools
import signal
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Sequence
from datetime import timedelta
from typing import Any, Concatenate, Literal, NoReturn, ParamSpec, Protocol, TypeVar, Unpack, overload

from ._check.cluster import check_cluster
from ._client.blocking import BlockingClient, Caller
from ._client.client import Client
from ._client.functions import Startable, check_body, check_key
from ._client.handle import Handle
from ._client.limits import Limits
from ._client.lists import Page, RunInfo, Selection, Status
from ._client.objects import ObjectClass
from ._client.schedules import Overlap, ScheduleHandle, checked_overlap, set_schedule
from ._client.starts import pack_input, start
from ._errors import UsageError, stalling_as
from ._replay.context import Context
from ._replay.definitions import KeyFunction, StartOptions
from ._replay.loop import RunLoop
from ._replay.options import check_choice, checked_names
from ._values import Attributes, Serializer, register
from ._wire.messages import Duration, seconds
from ._wire.references import LARGE_LEASE_SECONDS, LEASE_SECONDS
from ._wire.settings import ConnectOptions, Settings, check_names
from ._worker.companions import accompanying
from ._worker.worker import ServeOptions, Worker, serving

P = ParamSpec("P")
R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)
S = TypeVar("S")
Body = Callable[Concatenate[Context, P], Coroutine[Any, Any, R]]
Address = str | Sequence[str] | None
# The blocks of `serve` and `connect` around the calling code, the innermost last.
_blocks: contextvars.ContextVar[tuple[tuple["App", Client], ...]] = contextvars.ContextVar("blocks", default=())


def _target(client: Client) -> object:
    return client.settings.namespace, frozenset(client.settings.addresses)


class Redirect(Caller, Protocol):
    """What an app needs to know of the test that serves it."""

    def takes(self, settings: Settings, has_address: bool) -> bool: ...
    def replaces(self, client: Client) -> bool: ...
    def guest(self) -> Client: ...
    def block(self, options: ServeOptions | None) -> contextlib.AbstractAsyncContextManager[None]: ...


class Function(Startable[P, R_co]):
    """A durable function, as `App.function` returns it."""

    _app: "App"

    def __repr__(self) -> str:
        return f"<Function {self.name} of {self._queue!r}>"

    def options(self, **options: Unpack[StartOptions]) -> "Function[P, R_co]":
        """Returns the function with options for `start` or `Context.child`: `buy.options(id="order-7").start(order)`."""
        check_names(options, StartOptions)
        if options.get("delay") is not None:
            # A time that has passed is due.
            options["delay"] = max(seconds(options["delay"]), 0)
        changed: Function[P, R_co] = self._copy_as(Function)
        changed._options = self._options | options
        return changed

    async def start(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R_co]:
        """Starts a run and returns its handle once it is stored. A repetition with the same id returns the first run.

        Raises `IdInUse` if the id stands for another function or input, or for a removed run.
        """
        return await start(self._app._connected(), self, pack_input(self, args, kwargs))

    def handle(self, id: str) -> Handle[R_co]:
        """Returns a handle for the run with this id, which any process may have started. Does not check that it exists."""
        return Handle(self, id)

    def list(self, *, status: Status | None = None, where: Attributes | None = None) -> AsyncGenerator[RunInfo, None]:
        """Yields the newest run of each id: open runs first, and the latest first. All attributes of `where` must match."""
        return Selection(self._app._connected(), self, status, where).all()

    async def page(self, *, status: Status | None = None, where: Attributes | None = None, size: int = 50, after: str | None = None) -> Page:
        """Returns up to `size` (1 to 1,000) runs of `list`, and the `after` of the next page, or None at the end."""
        return await Selection(self._app._connected(), self, status, where).page(size, after)

    async def count(self, *, status: Status | None = None, where: Attributes | None = None) -> int:
        """Counts the runs of `list`."""
        return await Selection(self._app._connected(), self, status, where).count()

    async def schedule(self, id: str, when: str | timedelta, /, *args: P.args, **kwargs: P.kwargs) -> ScheduleHandle:
        """Starts runs with these arguments by a cron expression or at an interval: `report.schedule("ada", "0 9 * * *", "ada")`.

        It replaces a schedule with this id, but keeps its pause. Raises `UsageError` if that belongs to another function, or if this
        function has no `overlap`.
        """
        return await set_schedule(self._app._connected(), self, id, when, pack_input(self, args, kwargs))

    def schedule_handle(self, id: str) -> ScheduleHandle:
        """Returns a handle for the schedule with this id. Does not check that it exists."""
        return ScheduleHandle(self, id)


class _Decorator(Protocol):
    def __call__(self, body: Body[P, R], /) -> Function[P, R]: ...


class App:
    """The functions of one task queue. All processes that serve a queue must have the same functions.

    `build` pins each run to the build that began it. After `lease`, another worker takes over from one that has died.
    Its default is 10 s. With a `store`, the workflow tasks of functions then get 60 s.

    `on_max_attempts` says what a step does that has used up its attempts, unless it has that option itself: "pause", the default,
    waits for an operator, and "fail" raises `StepFailed`.

    `strict=False` accepts two risks: values that lose a part when they are stored, and repeated steps without ids, whose keys then
    go by position. A run keeps the choice with which it began.
    """

    def __init__(
        self,
        queue: str,
        *,
        build: str | None = None,
        lease: Duration | None = None,
        on_max_attempts: Literal["pause", "fail"] | None = None,
        strict: bool = True,
    ) -> None:
        self._has_default_lease = lease is None
        lease = LEASE_SECONDS if lease is None else lease
        if not queue or not 1 <= seconds(lease) <= 120:
            raise ValueError("an app needs the name of a queue, and a lease from 1 to 120 s")
        check_choice(on_max_attempts)
        self.queue, self._build, self._lease = queue, build, seconds(lease)
        # That of the workflow tasks of functions. Calls of objects keep `_lease`, because they hold a key.
        self._task_lease = self._lease
        self._on_max_attempts: str = on_max_attempts or "pause"
        self._is_strict = strict
        # By their names and their former names.
        self._functions: dict[str, Function[..., Any]] = {}
        self._objects: dict[str, ObjectClass[Any]] = {}
        self._schedules: dict[str, str | timedelta] = {}
        self._step_queues: list[str] = []
        self._limits = Limits(queue)
        self._clients: list[Client] = []
        self._tests: list[Redirect] = []

    @overload
    def function(self, body: Body[P, R], /) -> Function[P, R]: ...
    @overload
    def function(
        self, /, *, name: str | None = None, schedule: str | timedelta | None = None, key: KeyFunction | None = None,
        limit: int | None = None, limit_per_key: int | None = None, overlap: Overlap | None = None, former_names: Sequence[str] = (),
    ) -> _Decorator: ...  # fmt: skip
    def function(
        self, body: Any = None, /, *, name: str | None = None, schedule: str | timedelta | None = None,
        key: KeyFunction | None = None, limit: int | None = None, limit_per_key: int | None = None, overlap: str | None = None,
        former_names: Sequence[str] = (),
    ) -> Any:  # fmt: skip
        """Makes an `async def` durable. `schedule` is a cron expression or an interval, for a function without arguments.

        A function with any schedule needs `overlap`, for the times of an outage and those while its previous run is open: with "wait"
        each gets its run, with "once" the latest one does, and with "skip" none.
        At most `limit` runs execute at a time across all workers, and `limit_per_key` for each key. The others wait in the cluster.
        `key` gets the arguments of a start: `@app.function(key=lambda job: job.tenant, limit=50, limit_per_key=2)`.

        After a rename, it also serves the runs, callers and schedules of its `former_names`. Its `schedule` stays under the first
        of them, and its limits count for each name.
        """
        if body is None:
            options: dict[str, Any] = {"key": key, "limit": limit, "limit_per_key": limit_per_key, "overlap": overlap}
            return functools.partial(self.function, name=name, former_names=former_names, schedule=schedule, **options)
        name = name or body.__name__
        check_body(name, body)
        function: Function[..., Any] = Function(self, name, body, self.queue)
        function._former_names = checked_names(former_names)
        for one in function._names:
            if one in self._objects:
                raise UsageError(f"the app '{self.queue}' has a class of objects '{one}': give the function another name=")
            if one in self._functions or function._names.count(one) > 1:
                raise UsageError(f"the app '{self.queue}' has two functions '{one}': give one of them name=, or remove a former name")
        if key is not None:
            check_key(function, key)
        elif limit_per_key is not None:
            raise UsageError(f"{name} has limit_per_key, so it needs a key, such as key=lambda job: job.tenant")
        function._key = key
        function._overlap = checked_overlap(name, overlap)
        if schedule is not None:
            function._parameters.signature.bind()
        if limit or limit_per_key:
            function._has_limit = True
            self._check_unserved(f"the limit of {name}")
        for one in function._names:
            self._limits.add(one, "", limit=limit, limit_per_key=limit_per_key)
            self._functions[one] = function
        if schedule is not None:
            self._schedules[name] = schedule
        return function

    @overload
    def remote(
        self, name: str, *, queue: str, type: type[R], key: KeyFunction | None = None, overlap: Overlap | None = None,
        former_names: Sequence[str] = (),
    ) -> Function[..., R]: ...  # fmt: skip
    @overload
    def remote(
        self, name: str, *, queue: str, type: Any = Any, key: KeyFunction | None = None, overlap: Overlap | None = None,
        former_names: Sequence[str] = (),
    ) -> Function[..., Any]: ...  # fmt: skip
    def remote(
        self, name: str, *, queue: str, type: Any = Any, key: KeyFunction | None = None, overlap: Overlap | None = None,
        former_names: Sequence[str] = (),
    ) -> Function[..., Any]:  # fmt: skip
        """Declares a function or a Temporal workflow that another app runs. `type` is its result type, and `key` its key.

        `overlap` is that of the schedules that this process creates for it.
        """
        function: Function[..., Any] = Function(self, name, lambda _, *arguments: None, queue)
        function._is_remote = True
        function._remote_hint, function._former_names = type, checked_names(former_names)
        function._overlap = checked_overlap(name, overlap)
        if key is not None:
            check_key(function, key)
        function._key = key
        return function

    def object(self, name: str, state: type[S]) -> ObjectClass[S]:
        """Declares a class of objects: `accounts = app.object("Account", Balance)`. `state()` is the state of a new key.

        The name has up to 128 bytes and no "/". It identifies the states in the whole namespace, so never change it.
        """
        if name in self._functions or name in self._objects:
            raise UsageError(f"the app '{self.queue}' already has a function or a class of objects '{name}': choose another name")
        # A worker would fail the calls of the methods that are not declared yet.
        self._check_unserved(f"the class {name}")
        self._objects[name] = ObjectClass(self, name, state)
        return self._objects[name]

    @overload
    def remote_object(self, name: str, *, queue: str, type: type[S]) -> ObjectClass[S]: ...
    @overload
    def remote_object(self, name: str, *, queue: str, type: Any = Any) -> ObjectClass[Any]: ...
    def remote_object(self, name: str, *, queue: str, type: Any = Any) -> ObjectClass[Any]:
        """Declares a class of objects that another app runs. Without the `type` of its state, a new key reads as None."""
        return ObjectClass(self, name, type, queue)

    def serializer(
        self, cls: type[S], *, dump: Callable[[S], Any], load: Callable[[Any, type[S]], S], name: str | None = None,
        equal: Callable[[S, S], bool] | None = None,
    ) -> None:  # fmt: skip
        """Makes `cls` and its subclasses storable in this process: `app.serializer(Money, dump=str, load=lambda text, cls: cls(text))`.

        `dump` gives any storable value, and `load` gets it back with the class to make. Both must be pure. A value is refused unless it
        comes back equal, which `equal` decides if it is given. `name` is stored with each value, and defaults to that of the class.
        Raises `UsageError` if the class or the name has another serializer.
        """
        register(Serializer(cls.__name__ if name is None else name, cls, dump, load, equal))

    def step_queue(
        self, name: str, *, limit: int | None = None, limit_per_key: int | None = None, rate: float | None = None,
        rate_per_key: float | None = None,
    ) -> str:  # fmt: skip
        """Declares a queue that the app's workers serve, and returns its name for `ctx.options(queue=...)`.

        Across all workers, at most `limit` attempts run at a time, and `rate` begin per second. The options for each key count
        by the key of a step's run: `model = app.step_queue("model", limit=20, rate_per_key=0.5)`.
        """
        if not name or not isinstance(name, str) or name in (self.queue, *self._step_queues):
            raise UsageError(f"a step queue of the app '{self.queue}' has the name {name!r}: give it a name of its own")
        self._check_unserved(f"the step queue '{name}'")
        self._limits.add("", name, limit=limit, limit_per_key=limit_per_key, rate=rate, rate_per_key=rate_per_key)
        self._step_queues.append(name)
        return name

    async def apply_limits(self) -> None:
        """Sets the declared limits and rates at once, as overrides that later deploys leave alone. Needs the role `operator`."""
        await self._limits.apply(self._connected())

    @property
    def _has_code(self) -> bool:
        return bool(self._functions or self._objects)

    def _check_unserved(self, what: str) -> None:
        if any(client.worker for client in self._clients):
            raise UsageError(f"{what} is declared while the app '{self.queue}' serves: import its module before serving")

    @contextlib.asynccontextmanager
    async def connect(self, address: Address = None, **options: Unpack[ConnectOptions]) -> AsyncIterator[None]:
        """Lets this event loop start runs and use handles, without executing anything."""
        check_names(options, ConnectOptions)
        if test := self._test(settings := Settings(address, options), address):
            async with test.block(None):
                yield
            return
        async with self._open(Client(settings)) as client, accompanying(self, client, False):
            yield

    def connect_blocking(self, address: Address = None, **options: Unpack[ConnectOptions]) -> BlockingClient:
        """Like `connect`, for a program without an event loop."""
        check_names(options, ConnectOptions)
        settings = Settings(address, options)
        client = BlockingClient(lambda: self._open(Client(settings)))
        client._find_test = lambda: self._test(settings, address)
        return client

    @contextlib.asynccontextmanager
    async def serve(self, address: Address = None, **options: Unpack[ServeOptions]) -> AsyncIterator[None]:
        """Connects, and executes the functions until the block ends. Running steps then get `grace` to finish."""
        check_names(options, ServeOptions)
        if test := self._test(settings := Settings(address, options), address):
            async with test.block(options):
                yield
            return
        async with self._open(Client(settings)) as client, serving(lambda: Worker(self, client, options)), accompanying(self, client, True):
            yield

    def run(self, address: Address = None, **options: Unpack[ServeOptions]) -> None:
        """Serves until SIGINT or SIGTERM, for a process that does nothing else."""

        async def main() -> None:
            stop = asyncio.Event()
            async with self.serve(address, **options):
                # On Windows, `asyncio.run` cancels this task after Ctrl-C.
                with contextlib.suppress(NotImplementedError):
                    for number in signal.SIGINT, signal.SIGTERM:
                        asyncio.get_running_loop().add_signal_handler(number, stop.set)
                await stop.wait()

        asyncio.run(main())

    def check(self, address: Address = None, **options: Unpack[ServeOptions]) -> NoReturn:
        """Tries this code on the open runs, the objects' states and the schedules, prints what would stall, and exits. It changes nothing.

        It takes the options of `run`. The exit code is 0 if nothing would stall, 3 if something would, 4 if runs would stall only
        once a name repeats, and 1 if it could not check everything. Changed waits and missing classes are only listed.
        """
        check_names(options, ServeOptions)

        async def main() -> int:
            return await check_cluster(self, Client(Settings(address, {**options, "lazy": False})), options.get("queues", ()))

        sys.exit(asyncio.run(main()))

    @contextlib.asynccontextmanager
    async def _open(self, client: Client) -> AsyncIterator[Client]:
        if client.settings.store and self._has_default_lease:
            self._task_lease = LARGE_LEASE_SECONDS
        self._clients.append(client)
        _blocks.set((*_blocks.get(), (self, client)))
        # Steps begin in the channel's context.
        client.channel.context.run(_blocks.set, _blocks.get())
        try:
            await client.open()
            yield client
        finally:
            self._clients.remove(client)
            # A fixture or a lifespan may leave the block in another context, where a token would not work.
            _blocks.set(tuple(block for block in _blocks.get() if block[1] is not client))
            client.channel.close()
            await asyncio.sleep(0)

    def _test(self, settings: Settings, address: Address) -> Redirect | None:
        """The test whose server takes the place of this cluster."""
        return next((test for test in self._tests[-1:] if test.takes(settings, bool(address))), None)

    def _connected(self) -> Client:
        """The client of the enclosing block. Code outside all blocks, such as a request's handler, gets the one that serves."""
        loop = asyncio.get_running_loop()
        clients = [client for client in self._clients if client.channel.loop is loop]
        if self._tests:
            clients = [client for client in clients if not self._tests[-1].replaces(client)]
        for app, own in reversed(_blocks.get()):
            if app is self and own.channel.loop is loop:
                if own in clients:
                    return own
                # A task that has outlived its block must not reach another namespace.
                clients = [client for client in clients if _target(client) == _target(own)]
                break
        clients = [client for client in clients if client.worker] or clients
        if len(clients) > 1 and len(set(map(_target, clients))) > 1:
            raise UsageError(
                f"the app '{self.queue}' is connected to several namespaces or clusters: "
                "do this within the `async with app.connect(...)` of the one that you mean"
            )
        if clients:
            return clients[-1]
        if self._tests and not isinstance(loop, RunLoop):
            return self._tests[-1].guest()
        for client in self._clients:
            client.check_caller()
        raise UsageError(f"the app '{self.queue}' is not connected: do this within `async with app.serve()` or `app.connect()`")

    def _function(self, name: str) -> Function[..., Any] | ObjectClass[Any]:
        if not (found := self._functions.get(name) or self._objects.get(name)):
            error = UsageError(f"the app '{self.queue}' has no function '{name}': all workers of a queue need the same functions. After a rename, give the function former_names=[{name!r}]")
            raise stalling_as(error, "UnknownFunction")
        return found
