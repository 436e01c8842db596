"""The client for programs without an event loop. It runs one in a thread of its own."""

import asyncio
import contextlib
import os
import threading
from collections.abc import Awaitable, Callable, Iterator
from datetime import timedelta
from typing import Any, Generic, ParamSpec, Protocol, Self, TypeVar

from .._replay.internals import running_loop
from .._replay.loop import IO_REMEDY, RunLoop
from .._values import Attributes
from .._wire.loops import LoopThread, start_loop
from .._wire.messages import Duration, seconds
from .client import Client
from .descriptions import RunDescription
from .functions import Startable, Target, refuse_method
from .handle import Handle
from .lists import PAGE_RUN_COUNT_MAX, Page, RunInfo, Selection, Status
from .objects import ObjectClass
from .schedules import ScheduleHandle, set_schedule
from .starts import pack_input, start
from .streams import Chunk

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")
Connector = Callable[[], contextlib.AbstractAsyncContextManager[Client]]


class Caller(Protocol):
    """A connection, and a way to call it from another thread."""

    @property
    def client(self) -> Client: ...
    def run(self, work: Awaitable[T], timeout: float | None = None) -> T: ...


class _Thread:
    """The event loop and the connection of one process."""

    def __init__(self, connect: Connector, loop: LoopThread) -> None:
        self.loop, self.stack = loop, contextlib.AsyncExitStack()
        try:
            self.client = self.run(self.enter(connect))
        except BaseException:
            self.close()
            raise

    def run(self, work: Awaitable[T], timeout: float | None = None) -> T:
        return self.loop.run(asyncio.wait_for(work, timeout))

    async def enter(self, connect: Connector) -> Client:
        return await self.stack.enter_async_context(connect())

    async def disconnect(self) -> None:
        try:
            await self.stack.aclose()
        finally:
            # The calls of other threads get their errors first.
            if others := asyncio.all_tasks() - {asyncio.current_task()}:
                await asyncio.wait(others, timeout=1)

    def close(self) -> None:
        try:
            self.run(self.disconnect())
        finally:
            self.loop.close()


class BlockingClient:
    """A thread-safe client for synchronous code. It connects on first use, and again in a forked process."""

    def __init__(self, connect: Connector) -> None:
        self._connect = connect
        self._start_loop: Callable[[], LoopThread] = start_loop
        # A client in a module outlives the tests that use it, so each call looks for the current one.
        self._find_test: Callable[[], Caller | None] = lambda: None
        # By process id. A child keeps those of its parent, because closing them would disturb the parent's sockets.
        self._threads: dict[int, _Thread] = {}
        self._locks: dict[int, threading.Lock] = {}

    @property
    def _thread(self) -> Caller:
        if isinstance(loop := running_loop(), RunLoop):
            loop.refuse(IO_REMEDY)
        if test := self._find_test():
            return test
        with self._locks.setdefault(os.getpid(), threading.Lock()):
            if os.getpid() not in self._threads:
                self._threads[os.getpid()] = _Thread(self._connect, self._start_loop())
            return self._threads[os.getpid()]

    def start(self, function: Startable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> "BlockingHandle[R]":
        """The blocking form of `Function.start`."""
        thread = self._thread
        started = thread.run(start(thread.client, function, pack_input(function, args, kwargs)))
        return BlockingHandle(self, function, started.id, started._run_id)

    def handle(self, function: Startable[..., R], id: str) -> "BlockingHandle[R]":
        return BlockingHandle(self, function, function._callee.workflow_id(id) if function._callee else id, "")

    def read(self, objects: ObjectClass[T], key: str) -> T:
        """The blocking form of `ObjectClass.read`."""
        thread = self._thread
        return thread.run(objects._read(thread.client, key))

    def keys(self, objects: ObjectClass[Any], *, prefix: str = "") -> Iterator[str]:
        """The blocking form of `ObjectClass.keys`."""
        pages = objects._pages(self._thread.client, prefix)
        while (page := self._thread.run(anext(pages, None))) is not None:
            yield from page

    def list(self, function: Startable[..., Any], *, status: Status | None = None, where: Attributes | None = None) -> Iterator[RunInfo]:
        cursor = None
        while True:
            runs, cursor = self.page(function, status=status, where=where, size=PAGE_RUN_COUNT_MAX, after=cursor)
            yield from runs
            if not cursor:
                return

    def page(
        self, function: Startable[..., Any], *, status: Status | None = None, where: Attributes | None = None, size: int = 50,
        after: str | None = None,
    ) -> Page:  # fmt: skip
        thread = self._thread
        return thread.run(Selection(thread.client, function, status, where).page(size, after))

    def count(self, function: Startable[..., Any], *, status: Status | None = None, where: Attributes | None = None) -> int:
        thread = self._thread
        return thread.run(Selection(thread.client, function, status, where).count())

    def schedule(
        self, function: Startable[P, Any], id: str, when: str | timedelta, /, *args: P.args, **kwargs: P.kwargs
    ) -> "BlockingScheduleHandle":
        refuse_method(function, "scheduled", "schedule a function that makes the call")
        thread = self._thread
        thread.run(set_schedule(thread.client, function, id, when, pack_input(function, args, kwargs)))
        return self.schedule_handle(function, id)

    def schedule_handle(self, function: Startable[..., Any], id: str) -> "BlockingScheduleHandle":
        return BlockingScheduleHandle(self, function, id)

    def close(self) -> None:
        if thread := self._threads.pop(os.getpid(), None):
            thread.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class BlockingHandle(Generic[R]):
    """The methods of `Handle`, without `await`."""

    def __init__(self, client: BlockingClient, function: Startable[..., R], id: str, run_id: str) -> None:
        self.id, self._client, self._function, self._run_id = id, client, function, run_id

    @property
    def _handle(self) -> Handle[R]:
        return Handle(self._function, self.id, self._client._thread.client, self._run_id)

    def result(self, *, timeout: Duration | None = None) -> R:
        """Waits for the run's result. Raises `TimeoutError` after `timeout`, which does not stop the run."""
        return self._client._thread.run(self._handle.result(), None if timeout is None else seconds(timeout))

    def status(self) -> Status:
        return self._client._thread.run(self._handle.status())

    def progress(self) -> Any:
        return self._client._thread.run(self._handle.progress())

    def describe(self) -> RunDescription:
        return self._client._thread.run(self._handle.describe())

    def retry_step(self, pause: str, *, even_if_acted: bool = False) -> None:
        self._client._thread.run(self._handle.retry_step(pause, even_if_acted=even_if_acted))

    def complete_step(self, pause: str, result: object) -> None:
        self._client._thread.run(self._handle.complete_step(pause, result))

    def fail_step(self, pause: str, *, even_if_acted: bool = False) -> None:
        self._client._thread.run(self._handle.fail_step(pause, even_if_acted=even_if_acted))

    def signal(self, name: str, value: object = None, *, id: str | None = None) -> None:
        self._client._thread.run(self._handle.signal(name, value, id=id))

    def cancel(self) -> None:
        self._client._thread.run(self._handle.cancel())

    def terminate(self, reason: str = "") -> None:
        self._client._thread.run(self._handle.terminate(reason))

    def query(self, name: str, *args: object, type: Any = Any) -> Any:
        return self._client._thread.run(self._handle.query(name, *args, type=type))

    def update(self, name: str, *args: object, type: Any = Any, id: str | None = None) -> Any:
        return self._client._thread.run(self._handle.update(name, *args, type=type, id=id))

    def stream(self, *, after: str | None = None) -> Iterator[Chunk]:
        batches = self._handle._batches(after)
        while (chunks := self._client._thread.run(anext(batches, None))) is not None:
            yield from chunks


class BlockingScheduleHandle:
    """The methods of `ScheduleHandle`, without `await`."""

    def __init__(self, client: BlockingClient, function: Target, id: str) -> None:
        self.id, self._client, self._function = id, client, function

    @property
    def _handle(self) -> ScheduleHandle:
        return ScheduleHandle(self._function, self.id, self._client._thread.client)

    def pause(self) -> None:
        self._client._thread.run(self._handle.pause())

    def resume(self) -> None:
        self._client._thread.run(self._handle.resume())

    def trigger(self) -> None:
        self._client._thread.run(self._handle.trigger())

    def delete(self) -> None:
        self._client._thread.run(self._handle.delete())
