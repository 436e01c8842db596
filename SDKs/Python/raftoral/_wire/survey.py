"""Finds the large values that a replay needs."""

from collections.abc import Iterable

from . import schema as pb
from .references import REFERENCE_ENCODING
from .transfers import Found

# With more bytes in the store, a run is advised to continue as new. Replays depend on this number, so it must not change.
LONG_BYTE_COUNT = 256 << 20


def survey(events: Iterable[pb.HistoryEvent], earlier_byte_count: int = 0) -> Found:
    """Also adds the advice to the events, because the server sees only the size of the references."""
    found = Found()
    for event in events:
        if event.event_type == pb.EVENT_TYPE_WORKFLOW_TASK_STARTED:
            if earlier_byte_count + found.byte_count > LONG_BYTE_COUNT:
                event.workflow_task_started_event_attributes.suggest_continue_as_new = True
        elif REFERENCE_ENCODING in event.SerializeToString():
            if event.event_type == pb.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED:
                # No function reads the outcome of a schedule's former run, whose objects may be gone.
                event.workflow_execution_started_event_attributes.ClearField("last_completion_result")
                event.workflow_execution_started_event_attributes.ClearField("continued_failure")
            found.add(event)
    return found
