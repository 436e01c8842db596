"""The threads of steps that are plain functions. Unlike those of `ThreadPoolExecutor`, a stuck one lets the process exit."""

import asyncio
import collections
import contextlib
import contextvars
import functools
import queue
import sys
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from .._errors import log
from . import databases

# The wait before a thread that the system has refused is started again.
_RETRY_SECONDS = 5

# None ends the thread.
Jobs = queue.SimpleQueue[Callable[[], None] | None]
# What the current attempt holds while it uses a thread. Only attempts that begin with Django loaded have it.
permit: contextvars.ContextVar[contextlib.AbstractAsyncContextManager[None] | None] = contextvars.ContextVar("permit", default=None)


class _Endings:
    """Jobs that end together wake their event loop once. After that system call, a thread has to wait for the global lock."""

    def __init__(self) -> None:
        self.events: collections.deque[asyncio.Event] = collections.deque()
        self.is_due = False

    def add(self, loop: asyncio.AbstractEventLoop, event: asyncio.Event) -> None:
        """Any thread may call it. It adds before it reads the flag, and `tell` clears that before it takes, so no event is left."""
        self.events.append(event)
        if not self.is_due:
            self.is_due = True
            # The loop may have been closed.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(self.tell)

    def tell(self) -> None:
        self.is_due = False
        while self.events:
            self.events.popleft().set()


_endings: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Endings] = weakref.WeakKeyDictionary()


async def hand_over(jobs: Jobs, body: Callable[[], Any]) -> Any:
    """A thread cannot be aborted, so a cancellation waits for a body that has begun, whose outcome then counts."""
    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    endings = _endings.get(loop) or _endings.setdefault(loop, _Endings())
    outcome: list[Any] = [None, None]
    # Either the thread gets it, or a cancellation.
    claim = threading.Lock()

    def job() -> None:
        if not claim.acquire(blocking=False):
            return
        try:
            outcome[0] = body()
        except SystemExit as error:
            outcome[1] = RuntimeError(f"the step has called exit({error.code!r})").with_traceback(error.__traceback__)
        except BaseException as error:  # noqa: BLE001
            outcome[1] = error
        endings.add(loop, ended)

    jobs.put(job)
    try:
        await ended.wait()
    except asyncio.CancelledError:
        if claim.acquire(blocking=False):
            raise
        await ended.wait()
    if outcome[1] is not None:
        raise outcome[1]
    return outcome[0]


def _as_step(body: Callable[[], Any]) -> Any:
    if "asgiref.local" in sys.modules:
        # A `Local`, such as Django's language, hides its values from other threads until asgiref has moved them there.
        from asgiref.sync import _restore_context

        _restore_context(contextvars.copy_context())
    try:
        return body()
    finally:
        databases.close_all()


class Threads:
    def __init__(self, count_max: int) -> None:
        if count_max < 1:
            raise ValueError("`threads` must be greater than 0")
        self.room = asyncio.Semaphore(count_max)
        self.jobs = Jobs()
        self.count = self.busy_count = 0
        self.starts = Jobs()
        self.has_starter = self.is_closed = False

    async def run(self, body: Callable[[], Any]) -> Any:
        async with permit.get() or contextlib.nullcontext(), self.room:
            self.busy_count += 1
            if self.busy_count > self.count:
                self.count += 1
                self.start_soon(self.work)
            try:
                return await hand_over(self.jobs, functools.partial(contextvars.copy_context().run, _as_step, body))
            finally:
                self.busy_count -= 1

    def start_soon(self, work: Callable[[], None]) -> None:
        """A start waits for the new thread. Beside threads that compute, that would block the event loop for long."""
        if not self.has_starter:
            threading.Thread(target=self.start_threads, name="raftoral-starter", daemon=True).start()
            self.has_starter = True
        self.starts.put(work)

    def start_threads(self) -> None:
        while work := self.starts.get():
            self.start(work)

    def start(self, work: Callable[[], None]) -> None:
        while not self.is_closed:
            try:
                return threading.Thread(target=work, name="raftoral-step", daemon=True).start()
            except RuntimeError as error:
                log.warning("a step waits for a thread (%s): lower `threads`, or raise the system's limit", error)
                time.sleep(_RETRY_SECONDS)

    def work(self) -> None:
        while job := self.jobs.get():
            job()
            # Django and its libraries keep a tenant or a user on the thread, and only a new thread is free of them.
            if databases.is_django_loaded():
                return self.start(self.work)

    def close(self) -> None:
        self.is_closed = True
        self.starts.put(None)
        for _ in range(self.count):
            self.jobs.put(None)
