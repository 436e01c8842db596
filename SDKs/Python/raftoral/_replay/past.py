"""The steps and children of a history by their names. A replay asks for them only at a patch with a step, a former name, or a stall."""

import collections
import functools
from collections.abc import Sequence
from typing import NamedTuple

from .._wire import schema as pb
from .ids import Places
from .operations import recorded_id


class RecordedStep(NamedTuple):
    event_id: int
    # With the prefix of its compensation or its update.
    name: str
    number: int
    step_id: str | None


class Past:
    """It lives only while a run reads these events."""

    def __init__(self, events: Sequence[pb.HistoryEvent], places: Places) -> None:
        self.events, self.places = events, places

    @functools.cached_property
    def steps(self) -> dict[tuple[str, str | None], list[RecordedStep]]:
        """By their names and ids, the oldest first."""
        found = collections.defaultdict(list)
        for event in self.events:
            if event.event_type == pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED:
                scheduled = event.activity_task_scheduled_event_attributes
                name, _, number = scheduled.activity_id.rpartition("#")
                if number.isdecimal():
                    step_id = recorded_id(scheduled.input.payloads[0]) if scheduled.input.payloads else None
                    found[name, step_id].append(RecordedStep(event.event_id, name, int(number), step_id))
        return dict(found)

    @functools.cached_property
    def _pending(self) -> dict[tuple[str, str | None], list[RecordedStep]]:
        return {key: steps[::-1] for key, steps in self.steps.items()}

    def first_unreached(self, name: str, step_id: str | None) -> RecordedStep | None:
        pending = self._pending.get((name, step_id), [])
        while pending and self.places.has_taken(name, pending[-1].number):
            pending.pop()
        return pending[-1] if pending else None

    @functools.cached_property
    def child_names(self) -> set[str]:
        """The ids of the operations that have started children, without their numbers."""
        kind = pb.EVENT_TYPE_START_CHILD_WORKFLOW_EXECUTION_INITIATED
        starts = (event.start_child_workflow_execution_initiated_event_attributes for event in self.events if event.event_type == kind)
        return {start.control.rpartition("-")[0] for start in starts}
