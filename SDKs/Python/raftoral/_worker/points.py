"""Learns where it is safe, and pays, to decide before a result is stored. A point is the code of a function after a step's name."""

import collections

from .._replay.operations import Step
from .._replay.run import Run

# The points, and the runs with a miss, that a worker remembers.
POINT_COUNT_MAX = MISSED_RUN_COUNT_MAX = 10_000
# Code that takes longer would keep a result waiting.
QUICK_SECONDS = 0.05
# The ordinary workflow tasks that must pass a point after a miss. Each miss doubles them, and each hit takes one off.
PENALTY_COUNT_MIN, PENALTY_COUNT_MAX = 8, 256
# After a miss or a message, a history must grow by so many events, and must double. So all replays cost as much as two.
CALM_EVENT_COUNT_MIN = 48


class Point:
    # The ordinary workflow tasks that have yet to pass it.
    wait_count = 1
    penalty_count = 0
    # Its code reads what only a real workflow task knows.
    is_barred = False

    def note_code(self, run: Run, seconds: float) -> None:
        """Follows each execution of its code, assumed or real."""
        self.is_barred |= run.needs_real_task
        if seconds > QUICK_SECONDS:
            self.back_off()
        elif self.wait_count:
            self.wait_count -= 1

    def note_hit(self) -> None:
        if self.penalty_count:
            self.penalty_count -= 1

    def back_off(self) -> None:
        # The runs that miss together, as in an outage, count once.
        if not self.wait_count:
            self.penalty_count = min(max(2 * self.penalty_count, PENALTY_COUNT_MIN), PENALTY_COUNT_MAX)
        self.wait_count = max(self.penalty_count, 1)


class Points:
    def __init__(self) -> None:
        # By a hash, because names have any length.
        self.points: collections.OrderedDict[int, Point] = collections.OrderedDict()
        # The event at which each run has missed last. The run itself is discarded then.
        self.missed_ids: collections.OrderedDict[str, int] = collections.OrderedDict()

    def after(self, step: Step) -> Point:
        if point := self.points.get(key := hash((step.run.function.name, step.name))):
            self.points.move_to_end(key)
            return point
        if len(self.points) >= POINT_COUNT_MAX:
            self.points.popitem(last=False)
        return self.points.setdefault(key, Point())

    def note_miss(self, run_id: str, event_id: int) -> None:
        self.missed_ids[run_id] = event_id
        if len(self.missed_ids) > MISSED_RUN_COUNT_MAX:
            self.missed_ids.popitem(last=False)

    def is_calm(self, run_id: str, run: Run) -> bool:
        last_id = max(run.message_id, self.missed_ids[run_id]) if run_id in self.missed_ids else run.message_id
        return not last_id or run.read_id - last_id >= CALM_EVENT_COUNT_MIN and run.read_id >= 2 * last_id
