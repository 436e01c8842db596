"""The threads of steps that are plain functions. Unlike those of `ThreadPoolExecutor`, a stuck one lets the process exit."""

import asyncio
import contextlib
import contextvars
import queue
import threading
from collections.abc import Callable
from typing import Any


class Threads:
    def __init__(self, count_max: int) -> None:
        if count_max < 1:
            raise ValueError("give `threads` a number above 0")
        self.room, self.loop = asyncio.Semaphore(count_max), asyncio.get_running_loop()
        self.jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self.count = self.busy_count = 0

    async def run(self, body: Callable[[], Any], on_begin: Callable[[], None]) -> Any:
        """A thread cannot be aborted, so after `on_begin` a cancellation waits for the body, whose outcome then counts."""
        context, ended = contextvars.copy_context(), asyncio.Event()
        outcome: list[Any] = [None, None]

        def job() -> None:
            try:
                outcome[0] = context.run(body)
            except SystemExit as error:
                outcome[1] = RuntimeError(f"the step has called exit({error.code!r})").with_traceback(error.__traceback__)
            except BaseException as error:  # noqa: BLE001
                outcome[1] = error
            # The loop may have been closed.
            with contextlib.suppress(RuntimeError):
                self.loop.call_soon_threadsafe(ended.set)

        async with self.room:
            self.busy_count += 1
            if self.busy_count > self.count:
                self.count += 1
                threading.Thread(target=self.work, name="raftoral-step", daemon=True).start()
            on_begin()
            self.jobs.put(job)
            try:
                await ended.wait()
            except asyncio.CancelledError:
                await ended.wait()
            finally:
                self.busy_count -= 1
        if outcome[1] is not None:
            raise outcome[1]
        return outcome[0]

    def work(self) -> None:
        while job := self.jobs.get():
            job()

    def close(self) -> None:
        for _ in range(self.count):
            self.jobs.put(None)
