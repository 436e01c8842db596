"""The events that a run expects after a workflow task, if the result of one step is all that happens to it.

The server takes decisions only if its history has as many events as the forecast: docs/internals/formats.md, "Finishing a step".
"""

import threading
from typing import Any

from .._wire import schema as pb
from .events import HANDLERS, complete_step, complete_task, match
from .operations import Step
from .run import Run

# Each becomes one event, for which a cached run has no handler.
_NOTES = {
    pb.COMMAND_TYPE_RECORD_MARKER,
    pb.COMMAND_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
    pb.COMMAND_TYPE_MODIFY_WORKFLOW_PROPERTIES,
}
# The type, the attributes and the id of an event.
_Event = tuple[int, Any, int]


class Forecast:
    has_woken_code = False

    def __init__(self, step: Step, events: list[_Event] | None, last_id: int) -> None:
        """`events` are those of the commands, or None if the step has the only command."""
        self.step, self.events = step, events
        # The event of the last command. The step's start and result follow, and then the next task is scheduled and started.
        self.last_id = last_id
        self.started_id = last_id + 4

    def is_met_by(self, events: list[pb.HistoryEvent]) -> bool:
        return events[-1].event_id == self.started_id and events[-3].event_type == pb.EVENT_TYPE_ACTIVITY_TASK_COMPLETED

    def assume(self, run: Run, result: pb.Payloads) -> None:
        """Does what `feed` would do with these events. Raises the error for which the run would stall."""
        run.is_assuming = True
        run.has_read_clock = False
        run.feeder = threading.get_ident()
        try:
            complete_task(run)
            if self.events is None:
                match(run, self.step.id, self.last_id)
            else:
                for kind, attributes, event_id in self.events:
                    HANDLERS[kind][1](run, attributes, event_id)
            # The code would have run at the time of one of those events.
            run.needs_real_task = bool(run.ready)
            run.read_id = run.woken_by = self.last_id + 2
            run.last_action = ""
            complete_step(run, self.step.event_id, result, run.read_id)
            if run.ready:
                self.has_woken_code = True
                run.settle()
        finally:
            run.feeder = None

    def confirm(self, run: Run, response: pb.FinishStepResponse) -> None:
        """Adds what only the server knows of the assumed events."""
        run.is_assuming = False
        run.is_long = response.suggest_continue_as_new
        if self.has_woken_code:
            run.event = response.event_milliseconds
            if run.has_read_clock:
                run.clock()


def forecast_after(run: Run, sent: pb.RespondWorkflowTaskCompletedRequest | Step, started_id: int) -> Forecast | None:
    """None unless the task has scheduled one step, which is all the work that the run has open."""
    if run.unsent or run.unwanted or run.updates.begun or run.lost_wakeups or run.has_recorded_work():
        return None
    if isinstance(sent, Step):
        return Forecast(sent, None, started_id + 2)
    step, event_id = None, started_id + 1
    events: list[_Event] = []
    for command in sent.commands[:]:
        kind = command.command_type
        event_id += 1
        # The attributes of these two commands have the fields that the handlers of their events read.
        if kind == pb.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK and not step:
            scheduled = command.schedule_activity_task_command_attributes
            step = run.open.get(scheduled.activity_id)
            events.append((pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED, scheduled, event_id))
        elif kind == pb.COMMAND_TYPE_START_TIMER:
            events.append((pb.EVENT_TYPE_TIMER_STARTED, command.start_timer_command_attributes, event_id))
        elif kind == pb.COMMAND_TYPE_CANCEL_TIMER:
            timer = run.open[command.cancel_timer_command_attributes.timer_id]
            events.append((pb.EVENT_TYPE_TIMER_CANCELED, pb.TimerCanceledEventAttributes(started_event_id=timer.event_id), event_id))
        elif kind not in _NOTES:
            return None
    return Forecast(step, events, event_id) if isinstance(step, Step) else None
