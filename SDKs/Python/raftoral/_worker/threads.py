"""The threads of steps that are plain functions. Unlike those of `ThreadPoolExecutor`, a stuck one lets the process exit."""

import asyncio
import contextlib
import contextvars
import queue
import threading
import time
from collections.abc import Callable
from typing import Any

from .._errors import log
from . import databases

# The wait before a thread that the system has refused is started again.
_RETRY_SECONDS = 5


class Threads:
    def __init__(self, count_max: int) -> None:
        if count_max < 1:
            raise ValueError("`threads` must be greater than 0")
        self.room, self.loop = asyncio.Semaphore(count_max), asyncio.get_running_loop()
        self.jobs: queue.SimpleQueue[Callable[[], bool] | None] = queue.SimpleQueue()
        self.count = self.busy_count = 0
        self.starts: queue.SimpleQueue[bool] = queue.SimpleQueue()
        self.is_closed = False
        self.queries = databases.AsyncQueries()

    async def run(self, body: Callable[[], Any]) -> Any:
        """A thread cannot be aborted, so a cancellation waits for a body that has begun, whose outcome then counts."""
        context, ended = contextvars.copy_context(), asyncio.Event()
        outcome: list[Any] = [None, None]
        # Either the thread gets it, or a cancellation.
        claim = threading.Lock()

        def job() -> bool:
            """Returns whether the thread keeps a connection to a database."""
            if not claim.acquire(blocking=False):
                return databases.close_old()
            try:
                outcome[0] = context.run(body)
            except SystemExit as error:
                outcome[1] = RuntimeError(f"the step has called exit({error.code!r})").with_traceback(error.__traceback__)
            except BaseException as error:  # noqa: BLE001
                outcome[1] = error
            has_connection = databases.close_old()
            # The loop may have been closed.
            with contextlib.suppress(RuntimeError):
                self.loop.call_soon_threadsafe(ended.set)
            return has_connection

        async with self.room:
            if not self.count:
                threading.Thread(target=self.start_threads, name="raftoral-starter", daemon=True).start()
            self.busy_count += 1
            if self.busy_count > self.count:
                self.count += 1
                self.starts.put(True)
            self.jobs.put(job)
            try:
                await ended.wait()
            except asyncio.CancelledError:
                if claim.acquire(blocking=False):
                    raise
                await ended.wait()
            finally:
                self.busy_count -= 1
        if outcome[1] is not None:
            raise outcome[1]
        return outcome[0]

    def start_threads(self) -> None:
        """A start waits for the new thread. Beside threads that compute, that would block the event loop for long."""
        while self.starts.get() and not self.is_closed:
            try:
                threading.Thread(target=self.work, name="raftoral-step", daemon=True).start()
            except RuntimeError as error:
                log.warning("a step waits for a thread (%s): lower `threads`, or raise the system's limit", error)
                time.sleep(_RETRY_SECONDS)
                self.starts.put(True)

    def work(self) -> None:
        has_connection = False
        while True:
            try:
                job = self.jobs.get(timeout=databases.IDLE_SECONDS if has_connection else None)
            except queue.Empty:
                databases.close_all()
                job = self.jobs.get()
            if not job:
                return databases.close_all()
            if has_connection:
                databases.close_old()
            has_connection = job()

    def close(self) -> None:
        self.is_closed = True
        self.starts.put(False)
        for _ in range(self.count):
            self.jobs.put(None)
