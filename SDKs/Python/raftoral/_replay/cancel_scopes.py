"""Makes the cancel scopes of anyio deterministic, and lets them rest.

A cancelled scope cancels its tasks in each iteration of the loop, until they have left it. A step ends only with an event, so
the run would never be blocked. The scope also visits its tasks in the order of their addresses, which no replay repeats.
"""

import collections

from .handles import Handle

# How often a scope repeats at once after an event. Later repetitions wait until the other callbacks have run.
_PROMPT_COUNT = 10
# After this many such repetitions without progress, the scopes rest until the next event.
_IDLE_COUNT = 5


class CancelScopes:
    def __init__(self, ready: collections.deque[Handle]) -> None:
        self.ready = ready
        self.counts: collections.Counter[object] = collections.Counter()
        self.resting: list[Handle] = []
        # The callbacks of the tasks that a scope has just cancelled, by the tasks' serials.
        self.wakeups: dict[int, list[Handle]] = {}
        self.idle_count = self.progress = 0

    def begin_event(self) -> None:
        self.counts.clear()
        self.idle_count = 0
        self.resume()

    def withhold(self, serial: int, ready_count: int) -> None:
        """Takes the callbacks behind the first `ready_count`, until the scope has visited all its tasks."""
        while len(self.ready) > ready_count:
            self.wakeups.setdefault(serial, []).insert(0, self.ready.pop())

    def repeat(self, callback: object, handle: Handle) -> None:
        for serial in sorted(self.wakeups):
            self.ready.extend(self.wakeups.pop(serial))
        self.counts[callback] += 1
        (self.ready if self.counts[callback] <= _PROMPT_COUNT else self.resting).append(handle)

    def resume(self) -> None:
        self.ready.extend(self.resting)
        self.resting.clear()

    def resume_unless_idle(self, progress: int) -> None:
        self.idle_count = self.idle_count + 1 if progress == self.progress else 0
        self.progress = progress
        if self.idle_count <= _IDLE_COUNT:
            self.resume()
