"""Gives a run the events of its history, one at a time, and lets the code run until it is blocked after each.

A live run takes the same path as a replay, so races have the same winner.
"""

import functools
from collections.abc import Callable, Sequence
from typing import Any

from .._errors import Mismatch, RunFailed, StepFailed
from .._wire import values
from .._wire.failures import Failure, ending, error_of, is_own_file
from .._wire.messages import Message, enum_value
from .context import Context
from .operations import Child, Operation, Step
from .run import Run

# The form of ids, markers and headers in histories. The first workflow task records it.
FORMAT = 1
STREAM_SIGNAL = "raftoral/stream"
_SCHEDULED, _STARTED, _COMPLETED = (
    enum_value(f"EVENT_TYPE_WORKFLOW_TASK_{name}") for name in ("SCHEDULED", "STARTED", "COMPLETED")
)
_MARKER, _ACCEPTED = enum_value("EVENT_TYPE_MARKER_RECORDED"), enum_value("EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED")
_REUSE_REMEDY = "a child can take a used id only after its run has ended, with the option reuse"
_SERVER_ATTRIBUTES = ("Temporal", "Raftoral", "BuildIds", "BinaryChecksums")

Handler = Callable[[Run, Message, int], None]
_HANDLERS: dict[int, tuple[str, Handler]] = {}


def feed(run: Run, events: Sequence[Message]) -> None:
    """Skips the events that the run has read already."""
    kinds = [event.event_type for event in events]
    # A workflow task has decided on all events before its completion.
    decided_count = len(kinds) - kinds[::-1].index(_COMPLETED) if _COMPLETED in kinds else 0
    if _MARKER in kinds:
        _read_patches(run, events)
    first_id = events[0].event_id if events else 0
    for index, kind in enumerate(kinds):
        if first_id + index <= run.read_id:
            continue
        if kind != _SCHEDULED and kind != _STARTED:
            run.read_id = first_id + index
        if known := _HANDLERS.get(kind):
            run.is_replaying = index < decided_count or kind == _ACCEPTED
            known[1](run, getattr(events[index], known[0]), first_id + index)
            if run.ready:
                # A live update runs before its event exists.
                if kind != _ACCEPTED:
                    run.event = events[index]
                run.settle()
    run.is_replaying = False


def _read_patches(run: Run, events: Sequence[Message]) -> None:
    for event in events:
        if "patch-data" in (details := event.marker_recorded_event_attributes.details):
            run.patches.setdefault(values.unpack(details["patch-data"])["id"], True)


def _on(*names: str) -> Callable[[Handler], Handler]:
    def register(handler: Handler) -> Handler:
        _HANDLERS.update({enum_value(f"EVENT_TYPE_{name.upper()}"): (f"{name}_event_attributes", handler) for name in names})
        return handler

    return register


def _position(run: Run) -> str:
    place = ""
    waiting: Any = run.main.get_coro()
    while frame := getattr(waiting, "cr_frame", None):
        if not is_own_file(frame.f_code.co_filename) and not frame.f_globals["__name__"].startswith("asyncio"):
            place = f" at {frame.f_code.co_filename}:{frame.f_lineno}"
        waiting = getattr(waiting, "cr_await", None)
    return place


def mismatch(run: Run, event_id: int, recorded: str) -> Mismatch:
    """Diagnosis and repairs read the beginning of the message. A bug that has ended the function is raised instead."""
    if run.main.done():
        run.closing_command()
    doing = f"waits for {', '.join(list(run.unsent or run.open)[:5]) or 'a message'}{_position(run)}"
    return Mismatch(
        f"[TMPRL1100] Event {event_id} records {recorded}, but the function {'has ended' if run.main.done() else doing}. "
        "If its steps have changed, restore the former code, or guard the change with ctx.patched"
    )


def _match(run: Run, operation_id: str, event_id: int) -> Any:
    operation = run.open.get(operation_id)
    if operation is None or operation.event_id:
        raise mismatch(run, event_id, operation_id or "a command of another SDK")
    run.unsent.pop(operation_id, None)
    run.recorded[event_id], operation.event_id = operation, event_id
    return operation


def _inherit(run: Run, attributes: Message) -> None:
    for name, payload in attributes.indexed_fields.items():
        if payload.data in (b"", b"null"):
            run.attributes.pop(name, None)
        elif not name.startswith(_SERVER_ATTRIBUTES):
            run.attributes[name] = payload


@_on("workflow_execution_started")
def _started(run: Run, event: Message, _: int) -> None:
    run.start(event, Context)
    if event.HasField("search_attributes"):
        _inherit(run, event.search_attributes)


@_on("workflow_task_started")
def _task_started(run: Run, event: Message, _: int) -> None:
    run.is_long = event.suggest_continue_as_new


@_on("workflow_task_completed")
def _task_completed(run: Run, event: Message, _: int) -> None:
    run.seems_long = run.is_long
    if event.HasField("sdk_metadata") and max(event.sdk_metadata.lang_used_flags, default=0) > FORMAT:
        run.refuse("a newer SDK has written this history: upgrade the package raftoral")


@_on("workflow_execution_signaled")
def _signaled(run: Run, event: Message, _: int) -> None:
    if (name := event.signal_name) != STREAM_SIGNAL:
        run.signals[name].append(event.input)
        for receiver in run.receivers.pop(name, ()):
            if not receiver.done():
                receiver.set_result(None)


@_on("workflow_execution_cancel_requested")
def _cancel_requested(run: Run, _: Message, __: int) -> None:
    if not run.is_cancel_requested:
        run.is_cancel_requested = True
        run.call_soon(run.main.cancel)
        run.call_soon(run.updates.cancel)


@_on("activity_task_scheduled")
def _step_scheduled(run: Run, event: Message, event_id: int) -> None:
    step = _match(run, event.activity_id, event_id)
    if isinstance(step, Step) and not step.ticket and event.input.payloads:
        step.ticket = event.input.payloads[0].data


@_on("activity_task_completed")
def _step_completed(run: Run, event: Message, _: int) -> None:
    run.recorded.pop(event.scheduled_event_id).end(event.result)


@_on("activity_task_failed", "activity_task_timed_out", "activity_task_canceled")
def _step_failed(run: Run, event: Message, _: int) -> None:
    step = run.recorded.pop(event.scheduled_event_id)
    info = {
        "scheduled_event_id": event.scheduled_event_id, "started_event_id": event.started_event_id, "activity_id": step.id,
        "activity_type": {"name": step.name}, "retry_state": getattr(event, "retry_state", 0),
    }  # fmt: skip
    cause = getattr(event, "failure", None) or ending("Cancelled", "the step was cancelled")
    step.end(
        error=error_of(StepFailed, step.id, Failure(message=f"step {step.id} failed", cause=cause, activity_failure_info=info))
    )


def _withdrawn(run: Run, operation: Operation | None, event_id: int) -> None:
    if operation and not operation.is_unwanted:
        raise mismatch(run, event_id, f"the cancellation of {operation.id}")
    if operation:
        run.unwanted.pop(operation.id, None)


@_on("activity_task_cancel_requested")
def _step_withdrawn(run: Run, event: Message, event_id: int) -> None:
    _withdrawn(run, run.recorded.get(event.scheduled_event_id), event_id)


@_on("request_cancel_external_workflow_execution_initiated")
def _child_withdrawn(run: Run, event: Message, event_id: int) -> None:
    _withdrawn(run, run.open.get(event.control), event_id)


@_on("timer_started")
def _timer_started(run: Run, event: Message, event_id: int) -> None:
    _match(run, event.timer_id, event_id)


@_on("timer_fired")
def _timer_fired(run: Run, event: Message, _: int) -> None:
    run.recorded.pop(event.started_event_id).end()


@_on("timer_canceled")
def _timer_withdrawn(run: Run, event: Message, event_id: int) -> None:
    _withdrawn(run, run.recorded[event.started_event_id], event_id)
    _timer_fired(run, event, event_id)


@_on("signal_external_workflow_execution_initiated")
def _signal_begun(run: Run, event: Message, event_id: int) -> None:
    _match(run, event.control, event_id)


@_on("external_workflow_execution_signaled")
def _signal_sent(run: Run, event: Message, _: int) -> None:
    run.recorded.pop(event.initiated_event_id).end()


def _refusal(event: Message) -> str:
    cause = event.DESCRIPTOR.fields_by_name["cause"].enum_type.values_by_number.get(event.cause)
    return str(cause.name.partition("CAUSE_")[2].lower().replace("_", " ")) if cause else f"cause {event.cause}"


@_on("signal_external_workflow_execution_failed")
def _signal_failed(run: Run, event: Message, _: int) -> None:
    failure = ending("NotDelivered", f"'{event.workflow_execution.workflow_id}' has not got the signal: {_refusal(event)}")
    signal = run.recorded.pop(event.initiated_event_id)
    signal.end(error=error_of(StepFailed, signal.id, failure))


@_on("start_child_workflow_execution_initiated")
def _child_begun(run: Run, event: Message, event_id: int) -> None:
    _match(run, event.control, event_id).workflow_id = event.workflow_id


@_on("child_workflow_execution_started")
def _child_started(run: Run, event: Message, _: int) -> None:
    if isinstance(child := run.recorded.get(event.initiated_event_id), Child):
        child.is_started = True
        if not child.is_awaited:
            run.recorded.pop(event.initiated_event_id).end()


@_on("child_workflow_execution_completed")
def _child_completed(run: Run, event: Message, _: int) -> None:
    if child := run.recorded.pop(event.initiated_event_id, None):
        child.end(event.result)


def _child_failed(kind: str, run: Run, event: Message, _: int) -> None:
    if not isinstance(child := run.recorded.pop(event.initiated_event_id, None), Child):
        return
    info = {
        "workflow_execution": getattr(event, "workflow_execution", None), "workflow_type": event.workflow_type,
        "initiated_event_id": event.initiated_event_id, "started_event_id": getattr(event, "started_event_id", 0),
    }  # fmt: skip
    cause = (
        event.failure
        if kind == "Failed"
        else ending(kind, f"{_refusal(event)}: {_REUSE_REMEDY}" if kind == "NotStarted" else "the child has no result")
    )
    failure = Failure(message=f"child {child.workflow_id} failed", cause=cause, child_workflow_execution_failure_info=info)
    child.end(error=error_of(RunFailed, child.workflow_id, failure))


for _name, _kind in {"failed": "Failed", "canceled": "Cancelled", "timed_out": "TimedOut", "terminated": "Terminated"}.items():
    _on(f"child_workflow_execution_{_name}")(functools.partial(_child_failed, _kind))
_on("start_child_workflow_execution_failed")(functools.partial(_child_failed, "NotStarted"))
_on("workflow_execution_update_admitted")(lambda run, event, event_id: run.updates.admit(event.request, event_id))
_on("workflow_execution_update_accepted")(
    lambda run, event, _: run.updates.replay(event.protocol_instance_id, event.accepted_request)
)
_on("workflow_execution_update_completed")(lambda run, event, _: run.updates.forget(event.meta.update_id))
