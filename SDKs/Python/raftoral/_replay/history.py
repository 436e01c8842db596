"""Gives a run its history, one event at a time, and lets the code run until it is blocked after each.

A live run takes the same path as a replay, so races have the same winner.
"""

import contextlib
import threading
from collections.abc import Sequence
from typing import Any

from .. import _values as values
from .._errors import Mismatch
from .._values import LENIENT, STRICT, recorded_rules
from .._wire import schema as pb
from .._wire.names import MAP_NAME, PIN_MARKER, SEEN_MARKER, UNFIT_MARKER, WAIT_MARKER, WAKE_SIGNAL
from .advice import advise
from .definitions import ClassDefinition
from .events import HANDLERS, mismatch
from .maps.batch import BATCH_FUNCTION
from .objects.holder import Holder
from .operations import Timer, recorded_id
from .order import Order
from .past import Past
from .run import Run
from .state import changed, marker
from .wakeups import Wakeup

_SCHEDULED = pb.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED
_STARTED = pb.EVENT_TYPE_WORKFLOW_TASK_STARTED
_COMPLETED = pb.EVENT_TYPE_WORKFLOW_TASK_COMPLETED
_FAILED = pb.EVENT_TYPE_WORKFLOW_TASK_FAILED
_RESET = pb.WORKFLOW_TASK_FAILED_CAUSE_RESET_WORKFLOW
_ACCEPTED = pb.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED
_SIGNALED = pb.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED
OPERATIONS = {
    pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED,
    pb.EVENT_TYPE_TIMER_STARTED,
    pb.EVENT_TYPE_START_CHILD_WORKFLOW_EXECUTION_INITIATED,
    pb.EVENT_TYPE_SIGNAL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED,
}
OWN_ENDS = {
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED,
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_FAILED,
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_CANCELED,
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_CONTINUED_AS_NEW,
}


def feed(run: Run, events: Sequence[pb.HistoryEvent], audit: "Audit | None" = None) -> "Audit | None":
    """Skips the events that the run has read already. Raises the error for which the run stalls.

    A replay returns its audit. With that, a later call continues the replay.
    """
    if run.mistake:
        raise run.mistake
    kinds = [event.event_type for event in events]
    # A workflow task has decided on all events before its completion.
    decided_count = len(kinds) - kinds[::-1].index(_COMPLETED) if _COMPLETED in kinds else 0
    if decided_count and (audit or not run.read_id):
        run.past = Past(events, run.places)
    if not run.read_id:
        audit = _look_ahead(run, events, kinds)
    elif audit:
        _learn_records(run, events, kinds, audit)
    first_id = events[0].event_id if events else 0
    read_count = max(run.read_id + 1 - first_id, 0)
    run.feeder, woken_id = threading.get_ident(), 0
    try:
        for index, kind in enumerate(kinds[read_count:], read_count):
            event_id = first_id + index
            if kind != _SCHEDULED and kind != _STARTED:
                run.read_id = event_id
                if kind == _FAILED and events[index].workflow_task_failed_event_attributes.cause == _RESET:
                    run.reset_count += 1
            if known := HANDLERS.get(kind):
                run.is_replaying = index < decided_count or kind == _ACCEPTED
                run.woken_by, run.last_action = event_id, ""
                if run.lost_wakeups:
                    run.lost_wakeups.before(run, event_id)
                known[1](run, getattr(events[index], known[0]), event_id)
                if run.ready:
                    woken_id = event_id
                    # A live update runs before its event exists.
                    if kind != _ACCEPTED:
                        run.event = events[index]
                    run.settle()
                    if run.lost_wakeups:
                        run.lost_wakeups.after(run, is_rival=kind in (pb.EVENT_TYPE_TIMER_FIRED, _SIGNALED))
                if audit:
                    audit.follow(kind, events[index])
        if audit:
            audit.end(is_closed=kinds[-1] in OWN_ENDS)
    except Mismatch as error:
        if run.past:
            advise(run, run.past, woken_id, error)
        raise
    finally:
        run.feeder = run.past = None
    run.is_replaying = False
    return audit


def has_unsent_records(run: Run) -> bool:
    return bool(run.draws.unsent or run.draws.is_dropped_unsent or run.signals.unsent)


def seen_marker(run: Run, held_count: int) -> pb.Command | None:
    """`held_count` is the number of operations that a limit keeps from this workflow task."""
    if not held_count and not has_unsent_records(run):
        return None
    seen: dict[str, Any] = {}
    run.draws.write_unsent(seen)
    if run.signals.unsent:
        seen["signals"], run.signals.unsent = run.signals.unsent, []
    if held_count and run.rules.checks_changes:
        seen["held"] = held_count
    if not seen:
        return None
    packed = values.pack(seen)
    run.host.check_payload(packed, "the record of drawn values and received signals")
    return marker(SEEN_MARKER, seen=packed)


def _look_ahead(run: Run, events: Sequence[pb.HistoryEvent], kinds: list[int]) -> "Audit | None":
    """The code runs before the events that record its rules, its markers and the ids of its steps."""
    name = events[0].workflow_execution_started_event_attributes.workflow_type.name
    found = BATCH_FUNCTION if name == MAP_NAME else run.host.function(name)
    if isinstance(found, ClassDefinition):
        run.holder = Holder(run.workflow_id, found, events, kinds.count(_COMPLETED))
        found = run.holder.method
    run.function = found
    if _COMPLETED not in kinds:
        run.rules = STRICT if run.function._is_strict else LENIENT
        return None
    run.rules = recorded_rules(events[kinds.index(_COMPLETED)].workflow_task_completed_event_attributes.sdk_metadata.lang_used_flags)
    run.order = Order() if run.rules.compares_arguments else None
    _learn_records(run, events, kinds, audit := Audit(run))
    return audit if run.rules.checks_replay else None


def _learn_records(run: Run, events: Sequence[pb.HistoryEvent], kinds: list[int], audit: "Audit") -> None:
    for event, kind in zip(events, kinds, strict=True):
        if kind == _SIGNALED and (signal := event.workflow_execution_signaled_event_attributes).signal_name == WAKE_SIGNAL:
            # Any client can send a signal of this name.
            with contextlib.suppress(TypeError, ValueError):
                event_id, names = values.unpack(signal.input)
                run.recall(Wakeup(int(event_id), list(map(str, names))))
        if kind == pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED and run.rules.has_step_ids:
            scheduled = event.activity_task_scheduled_event_attributes
            if (tickets := scheduled.input.payloads) and (step_id := recorded_id(tickets[0])):
                run.places.learn(scheduled.activity_id, step_id)
        if kind != pb.EVENT_TYPE_MARKER_RECORDED:
            continue
        attributes = event.marker_recorded_event_attributes
        name, details = attributes.marker_name, attributes.details
        if "patch-data" in details:
            run.patches.learn(values.unpack(details["patch-data"]), event.event_id)
        elif name == SEEN_MARKER:
            seen = values.unpack(details["seen"])
            run.draws.learn(seen, event.event_id)
            run.signals.learn(seen.get("signals", []), event.event_id)
            audit.held_counts[attributes.workflow_task_completed_event_id] = seen.get("held", 0)
        elif name == UNFIT_MARKER:
            run.signals.unfit_ids.add(values.unpack(details["signal"]))
        elif name == PIN_MARKER:
            run.pins[key := values.unpack(details["key"])] = details["value"].payloads[0]
            run.pin_event_ids[key] = event.event_id
        elif name == WAIT_MARKER and event.HasField("user_metadata"):
            run.shown_wait = values.take(event.user_metadata.summary)


class Audit:
    """Finds the changes of code that the ids of operations do not show."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.held_counts: dict[int, int] = {}
        # The last completed workflow task, and how many more commands today's code would have sent in it.
        self.completed_id = self.surplus_count = 0
        # What today's code begins in that task.
        self.begun: list[Any] = []
        # Unless waits may change their lengths: the timers of another length, with their recorded seconds.
        self.timers: dict[Timer, float] = {}
        # Those among them that the last completed workflow task has started.
        self.fresh_timers: list[Timer] = []

    def follow(self, kind: int, event: pb.HistoryEvent) -> None:
        run = self.run
        if kind == _COMPLETED:
            self.completed_id = event.event_id
            # The length of a timer no longer matters once the code has gone on after it.
            self.timers = {timer: span for timer, span in self.timers.items() if not (timer.done() or timer.is_unwanted)}
        if kind == _COMPLETED or kind == _ACCEPTED:
            self.begun = [one for one in run.unsent.values() if not one.is_part]
            self.surplus_count = len(self.begun) + run.is_over() - self.held_counts.get(self.completed_id, 0)
        elif kind == _STARTED:
            self.check_surplus()
        elif kind == pb.EVENT_TYPE_REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED:
            self.surplus_count -= event.event_id in run.recorded
        elif kind in OPERATIONS and not run.recorded[event.event_id].is_part:
            self.surplus_count -= 1
            if isinstance(timer := run.recorded[event.event_id], Timer):
                if not (run.rules.extends_waits or timer.lasts(timer.recorded_seconds)):
                    self.timers[timer] = timer.recorded_seconds
                    self.fresh_timers.append(timer)
            elif run.order:
                run.order.compare(run.recorded[event.event_id], event)

    def check_surplus(self) -> None:
        """Code that does more than the history has may have lost a wait, so that the next one has taken its outcome."""
        if self.surplus_count > 0 and self.run.rules.checks_changes:
            if not (new := [one for one in self.begun if not one.event_id]):
                raise mismatch(self.run, self.completed_id, "a workflow task after which the function waited")
            if self.run.main.done():
                self.run.closing_command()
            if isinstance(new[0], Timer):
                raise changed(self.completed_id, f"a workflow task without the timer {new[0].id!r}", "now has that timeout or sleep")
            raise changed(self.completed_id, f"a workflow task without {new[0].id}", "now begins it there")
        while self.fresh_timers:
            timer = self.fresh_timers.pop()
            # The recorded length is that of a timer which has found no record, or one of another length. So it is that timer's.
            for other in *self.run.unsent.values(), *self.timers:
                if isinstance(other, Timer) and other.name == timer.name and other.lasts(self.timers[timer]):
                    raise changed(timer.event_id, f"{timer.id} of {self.timers[timer]:g} s", "gives it to another wait")

    def end(self, is_closed: bool) -> None:
        run = self.run
        if not is_closed:
            self.check_surplus()
            if run.order:
                run.order.check_unsent(run)
            for timer, span in self.timers.items():
                run.doubt(changed(timer.event_id, f"{timer.id} of {span:g} s", f"asks for {timer.seconds:g} s"))
        run.patches.check(run)
        run.draws.check()
        run.signals.check(run)
