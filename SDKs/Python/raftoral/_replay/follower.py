"""Advances a copy of a run by the events that its history has gained, where that gives what a replay would.

A replay looks ahead through the whole history, and a follower only through the new events. So it gives up on whatever could
change how earlier events are read, and its caller replays the run.
"""

import hashlib
from collections.abc import Sequence

from .._wire import schema as pb
from .._wire.names import SEEN_MARKER, WAIT_MARKER, WAKE_SIGNAL
from .history import OPERATIONS, OWN_ENDS, Audit, feed, has_unsent_records
from .operations import Step, recorded_id
from .run import Run

# The events of a completed workflow task that a replay looks ahead to, or counts.
_DECISIONS = {
    *OPERATIONS,
    *OWN_ENDS,
    pb.EVENT_TYPE_WORKFLOW_TASK_COMPLETED,
    pb.EVENT_TYPE_MARKER_RECORDED,
    pb.EVENT_TYPE_REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED,
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED,
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_COMPLETED,
}


def decided(events: list[pb.HistoryEvent]) -> list[pb.HistoryEvent]:
    """On later events, the code of a copy would make its own decisions, which the history may never get."""
    count = len(events)
    while count and events[count - 1].event_type not in _DECISIONS:
        count -= 1
    return events[:count]


def fingerprint(event: pb.HistoryEvent) -> bytes:
    """Another run of the workflow id, or the same one after a restore, has other events with the same ids."""
    return hashlib.sha256(event.SerializeToString(deterministic=True)).digest()


class Follower:
    def __init__(self, run: Run, audit: Audit, last: bytes) -> None:
        """`last` is the fingerprint of the last event that the copy has read."""
        self.run, self.audit, self.last = run, audit, last

    def is_exact(self) -> bool:
        """Whether the history records all that the copy's code has decided."""
        run = self.run
        if run.notes or has_unsent_records(run) or run.draws.dropped or run.signals.unfit_ids or run.lost_wakeups:
            return False
        return not isinstance(run.event, int) and run.event.event_id < self.audit.completed_id

    def advance(self, events: Sequence[pb.HistoryEvent], last: bytes) -> bool:
        """Takes the decided events after its last one. If it returns False or raises, the copy is of no further use."""
        held_ids = {one.place.step_id for one in self.run.unsent.values() if isinstance(one, Step)} - {None}
        if any(self.changes_past(event, held_ids) for event in events):
            return False
        feed(self.run, events, self.audit)
        self.last = last
        return self.is_exact()

    def changes_past(self, event: pb.HistoryEvent, held_ids: set[str | None]) -> bool:
        match event.event_type:
            case pb.EVENT_TYPE_MARKER_RECORDED:
                return event.marker_recorded_event_attributes.marker_name not in (SEEN_MARKER, WAIT_MARKER)
            case pb.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED:
                return event.workflow_execution_signaled_event_attributes.signal_name == WAKE_SIGNAL
            case pb.EVENT_TYPE_WORKFLOW_TASK_FAILED:
                return event.workflow_task_failed_event_attributes.cause == pb.WORKFLOW_TASK_FAILED_CAUSE_RESET_WORKFLOW
            case pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED:
                # A step that a limit has held back has taken its place without a record. It must not get the key of another item.
                scheduled = event.activity_task_scheduled_event_attributes
                step_id = recorded_id(scheduled.input.payloads[0]) if scheduled.input.payloads else None
                step = self.run.open.get(scheduled.activity_id)
                return step.place.step_id != step_id if isinstance(step, Step) else step_id in held_ids
        return False
