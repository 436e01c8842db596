"""The runs that a worker keeps between their tasks, and the budget that they share with its open tasks.

Only runs at work keep a worker from taking more, and a run is at work for only a few seconds after its last task. So nothing that
a run waits for, be it a long step, a child or a key, can block the worker.
"""

import collections
import dataclasses
from typing import NamedTuple

from .._replay.follower import Follower
from .._replay.forecast import Forecast
from .._replay.operations import Step
from .._replay.run import Run

# The defaults of `cache` and `cache_bytes`.
CACHED_RUN_COUNT, CACHED_BYTE_COUNT = 1_000, 64 << 20
# A run is at work for this long after a task that leaves a step open.
WORK_SECONDS = 5
# The runs at work that fill a worker are this share of the largest of its `slots`, its `cache` and the minimum. If they took all slots,
# none would be left for polls, and each step would have to pass through the queue.
WORKING_SHARE, WORKING_RUN_COUNT_MIN = 0.9, 1_000
# So many bytes of large values count as one byte of history.
_LARGE_BYTES_PER_BYTE = 8
# In development, a run is replayed for each task up to this number of events, and then after each further quarter.
CLOSELY_REPLAYED_EVENT_COUNT_MAX = 600


class Lineage(NamedTuple):
    """What the next span of a run begins with."""

    name: str
    facts: dict[str, str]
    # The propagated context: of the run's first span if that is known, and otherwise of its start.
    parent: dict[str, str]
    is_parent_own: bool
    has_begun: bool


@dataclasses.dataclass(slots=True)
class Entry:
    run: Run
    byte_count: int = 0
    # Of the last workflow task that it has completed. A copy, which only supplies the bodies of steps, has none.
    started_id: int | None = None
    large_byte_count: int = 0
    forecast: Forecast | None = None
    lineage: Lineage | None = None
    # Of a copy that can advance.
    follower: Follower | None = None
    # While it is cached: its group, what it counts as there, and the end of its work.
    group: "_Group | None" = None
    size: int = 0
    works_until: float = 0
    # Of the first workflow task that it has completed. Only a cache that forces replays sets it.
    replayed_id: int = 0

    def is_replay_due(self) -> bool:
        if self.started_id is None:
            return False
        self.replayed_id = self.replayed_id or self.started_id
        return self.started_id <= CLOSELY_REPLAYED_EVENT_COUNT_MAX or 4 * self.started_id >= 5 * self.replayed_id


class _Group:
    def __init__(self) -> None:
        # The oldest is first.
        self.entries: collections.OrderedDict[str, Entry] = collections.OrderedDict()
        self.byte_count = 0


class Cache:
    """An eviction runs user code, so call `put`, `evict` and `tick` only from plain callbacks."""

    # It drops runs after their tasks, so that in development each run behaves as it would after a restart.
    forces_replays = False

    def __init__(self, count_max: int, byte_count_max: int, slot_count: int) -> None:
        self.count_max, self.byte_count_max = count_max, byte_count_max
        self.working_count_max = round(WORKING_SHARE * max(WORKING_RUN_COUNT_MIN, count_max, slot_count))
        # What the runs at work may have, and the idle ones keep in any case.
        self.half = (byte_count_max + 1) // 2
        # No single run at work counts as more, so none fills the worker.
        self.quarter = (byte_count_max + 3) // 4
        self.entries: dict[str, Entry] = {}
        # A held run would have been evicted, but an attempt keeps it in memory anyway.
        self.working, self.held, self.idle = _Group(), _Group(), _Group()
        # Of the open tasks, whose runs are not in `entries`.
        self.task_byte_count = 0
        # What a poll may bring: the largest of the recent tasks whose runs were not cached.
        self.polled_byte_count = 0
        # The time of the last tick.
        self.now = 0.0

    def take(self, key: str) -> Entry | None:
        if (entry := self.entries.pop(key, None)) and (group := entry.group):
            del group.entries[key]
            group.byte_count -= entry.size
        return entry

    def evict(self, key: str) -> None:
        if entry := self.take(key):
            entry.run.evict()

    def put(self, key: str, entry: Entry) -> None:
        if key in self.entries:
            self.evict(key)
        if self.count_max <= 0 or self.forces_replays and entry.is_replay_due():
            return entry.run.evict()
        group = self.idle
        # Steps of other queues do not count, because they may wait for other workers or for a limit.
        for operation in () if entry.run.is_copy else entry.run.open.values():
            if isinstance(operation, Step) and not operation.options.queue:
                group, entry.works_until = self.working, self.now + WORK_SECONDS
                break
        self._add(key, entry, group)
        if self.idle.entries:
            self._trim()

    def rest(self, key: str) -> None:
        """Ends a run's work with the next tick."""
        if entry := self.working.entries.get(key):
            entry.works_until = 0
            self.working.entries.move_to_end(key, last=False)

    def tick(self, now: float) -> None:
        self.now = now
        self.polled_byte_count = self.polled_byte_count * 7 // 8
        working = self.working.entries
        while working and working[key := next(iter(working))].works_until <= now:
            self._move(key, self.idle)
        for key in [key for key, entry in self.held.entries.items() if not entry.run.hold_count]:
            self._move(key, self.idle)
        self._trim()

    def poll_count(self, byte_count: int) -> int:
        """How many polls may be open beside runs at work with these bytes."""
        return -((byte_count - self.half) // max(self.polled_byte_count, 1))

    def _add(self, key: str, entry: Entry, group: _Group) -> None:
        size = entry.byte_count + entry.large_byte_count // _LARGE_BYTES_PER_BYTE
        entry.group, entry.size = group, self.quarter if size > self.quarter and group is self.working else size
        self.entries[key] = group.entries[key] = entry
        group.byte_count += entry.size

    def _move(self, key: str, group: _Group) -> None:
        if entry := self.take(key):
            self._add(key, entry, group)

    def _trim(self) -> None:
        idle = self.idle
        while True:
            left = self.byte_count_max - self.task_byte_count - self.working.byte_count - self.held.byte_count
            # A single history beyond the budget stays, or each of its tasks would need a replay.
            if len(idle.entries) <= (1 if idle.byte_count > left and idle.byte_count > self.half else self.count_max):
                return
            if idle.entries[key := next(iter(idle.entries))].run.hold_count:
                self._move(key, self.held)
            else:
                self.evict(key)
