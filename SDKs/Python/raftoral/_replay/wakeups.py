"""Wake-ups from outside that a worker has refused.

No replay repeats one, so there the wait goes on, and a timeout would win against work that has ended in time. A replay therefore
finds that wait again, and lets nothing overtake it. Code that no longer has the wait continues.
"""

import asyncio
from collections.abc import Iterator
from typing import Any, NamedTuple

from . import internals
from .loop import WAKE_REMEDY
from .state import RunState

# The names of waits that a wake-up records.
_NAME_COUNT_MAX = 100


class Wakeup(NamedTuple):
    # The last event that the run had read.
    event_id: int
    wait_names: list[str]


def _waits(run: RunState) -> Iterator[tuple[str, asyncio.Future[Any]]]:
    """Those that are not the SDK's own. Their names have no lines, which any edit would change."""
    for task in list(run.tasks):
        frames, future = list(internals.waiting_frames(task)), internals.awaited_future(task)
        if not frames or future is None or isinstance(future, asyncio.Task) or internals.is_gathering(future):
            continue
        if internals.is_of_user(frames[-1]) or internals.primitive_of(frames[-1]) is not None:
            yield " ".join(frame.f_code.co_name for frame in frames[-2:]), future


def describe(run: RunState, event_id: int) -> Wakeup:
    """The callback of a thread never runs, so it may have been meant for any wait."""
    waits = list(_waits(run))
    names = {name for name, future in waits if future.done()} or {name for name, _ in waits}
    return Wakeup(event_id, sorted(names)[:_NAME_COUNT_MAX])


class LostWakeups:
    def __init__(self) -> None:
        self.ahead: list[Wakeup] = []
        self.waits: list[asyncio.Future[Any]] = []

    def before(self, run: RunState, event_id: int) -> None:
        if names := {name for one in self.ahead if one.event_id < event_id for name in one.wait_names}:
            self.waits += [future for name, future in _waits(run) if name in names]
            self.ahead = [one for one in self.ahead if one.event_id >= event_id]

    def after(self, run: RunState, is_rival: bool) -> None:
        """Follows an event that has woken the code. What a workflow task has decided stands."""
        if not run.is_replaying and any(one.cancelled() or is_rival and not one.done() for one in self.waits):
            run.refuse(WAKE_REMEDY)
        self.waits = [one for one in self.waits if not one.done()]
