"""Closes the async generators that a function abandons, at times that each replay repeats.

A generator is closed when the code drops its last reference, as after a `break`. One that only the garbage collector finds is
closed when the function ends.
"""

import asyncio
import contextvars
import dataclasses
import weakref
from collections.abc import Callable
from typing import Any

from .._errors import log
from .internals import running_loop
from .loop import Task
from .state import RunState


@dataclasses.dataclass
class _Begun:
    generator: Callable[[], Any]
    task: asyncio.Task[Any] | None
    variables: contextvars.Context


class Generators:
    def __init__(self, run: RunState) -> None:
        self.run = run
        # By their addresses, in the order of their first iteration.
        self.begun: dict[int, _Begun] = {}
        self.closers: set[Task] = set()

    def begin(self, generator: Any) -> None:
        self.begun.pop(id(generator), None)
        self.begun[id(generator)] = _Begun(weakref.ref(generator), asyncio.current_task(), contextvars.copy_context())

    def finalize(self, generator: Any) -> None:
        if self.run.is_abandoned or id(generator) not in self.begun:
            return
        if running_loop() is self.run and not self.run.is_read_only:
            self.close(generator)
        else:
            self.begun[id(generator)].generator = lambda: generator

    def close_abandoned(self) -> bool:
        """Returns whether there were any. A task that still runs may still use its generators."""
        count = len(self.closers)
        for begun in list(self.begun.values()):
            generator = begun.generator()
            if generator and generator.ag_frame and not generator.ag_running and (not begun.task or begun.task.done()):
                self.close(generator)
        return len(self.closers) > count

    def close(self, generator: Any) -> None:
        closer = self.run.create_task(self.run_cleanup(generator), context=self.begun.pop(id(generator)).variables)
        self.closers.add(closer)
        closer.add_done_callback(self.closers.discard)

    async def run_cleanup(self, generator: Any) -> None:
        try:
            await generator.aclose()
        except Exception:  # noqa: BLE001
            # As in asyncio, no code is left that could catch it.
            if not (self.run.is_replaying or self.run.is_copy or self.run.is_evicted):
                log.exception("the cleanup of %s in %r has failed", generator.__qualname__, self.run.workflow_id)
