"""What each kind of event does to a run."""

import functools
from collections.abc import Callable
from typing import Any

from .. import _values as values
from .._errors import Mismatch, RunFailed, StepFailed
from .._values import ending, error_of, recorded_rules
from .._wire import schema as pb
from .._wire.names import (
    DISCARD_PREFIX,
    JOIN_HEADER,
    MAP_NAME,
    PAUSE_SOURCE,
    PROGRESS_MEMO,
    SCHEDULED_TIME_ATTRIBUTE,
    START_HEADER,
    STATE_NAME,
    STREAM_SIGNAL,
    WAKE_SIGNAL,
)
from .context import Context
from .first_inputs import is_other_request
from .ids import well_formed
from .object_ids import is_call_id
from .objects.context import ObjectContext
from .operations import Activity, CancelRequest, Child, Step, Timer, recorded_id
from .order import Order
from .raised import step_error
from .run import Run
from .signals import Signal
from .state import Operation, changed
from .waits import main_line

_SERVER_ATTRIBUTES = ("Temporal", "Raftoral", "BuildIds", "BinaryChecksums")
_ID_IS_USED = pb.START_CHILD_WORKFLOW_EXECUTION_FAILED_CAUSE_WORKFLOW_ALREADY_EXISTS

# Gets the attributes and the id of an event.
Handler = Callable[[Run, Any, int], None]
HANDLERS: dict[int, tuple[str, Handler]] = {}
_StepEnd = pb.ActivityTaskFailedEventAttributes | pb.ActivityTaskTimedOutEventAttributes | pb.ActivityTaskCanceledEventAttributes


def _on(*names: str) -> Callable[[Handler], Handler]:
    def register(handler: Handler) -> Handler:
        HANDLERS.update({getattr(pb, f"EVENT_TYPE_{name.upper()}"): (f"{name}_event_attributes", handler) for name in names})
        return handler

    return register


def mismatch(run: Run, event_id: int, recorded: str) -> Mismatch:
    """A bug that has ended the function is raised instead."""
    if run.main.done():
        run.closing_command()
    doing = f"waits for {', '.join(list(run.unsent or run.open)[:5]) or 'a message'}{main_line(run)}"
    return changed(event_id, recorded, "has ended" if run.main.done() else doing)


def match(run: Run, operation_id: str, event_id: int, step_id: str | None = None) -> Any:
    operation = run.open.get(operation_id)
    if operation is None or operation.event_id:
        recorded = f"{operation_id} with the id {step_id!r}" if step_id else operation_id
        raise mismatch(run, event_id, recorded or "a command of another SDK")
    run.unsent.pop(operation_id, None)
    run.recorded[event_id], operation.event_id = operation, event_id
    return operation


def _inherit(run: Run, attributes: pb.SearchAttributes) -> None:
    for name, payload in attributes.indexed_fields.items():
        if payload.data in (b"", b"null"):
            run.attributes.pop(name, None)
        elif name == SCHEDULED_TIME_ATTRIBUTE or not name.startswith(_SERVER_ATTRIBUTES):
            run.attributes[name] = payload


@_on("workflow_execution_started")
def _started(run: Run, event: pb.WorkflowExecutionStartedEventAttributes, _: int) -> None:
    if not run.is_replaying:
        run.check_encoded(event.input, "the input", "cancel the run and start it with the codec")
    run.start(event, ObjectContext if run.holder else Context)
    if event.HasField("memo") and PROGRESS_MEMO in event.memo.fields:
        run.memo = pb.Memo(fields={PROGRESS_MEMO: event.memo.fields[PROGRESS_MEMO]})
    if event.HasField("search_attributes"):
        _inherit(run, event.search_attributes)


@_on("workflow_task_started")
def _task_started(run: Run, event: pb.WorkflowTaskStartedEventAttributes, _: int) -> None:
    run.is_long = event.suggest_continue_as_new


@_on("workflow_task_completed")
def _task_completed(run: Run, event: pb.WorkflowTaskCompletedEventAttributes, _: int) -> None:
    complete_task(run)
    if event.HasField("sdk_metadata"):
        recorded_rules(event.sdk_metadata.lang_used_flags)


def complete_task(run: Run) -> None:
    run.seems_long = run.is_long
    run.has_recorded_rules = True


@_on("workflow_execution_signaled")
def _signaled(run: Run, event: pb.WorkflowExecutionSignaledEventAttributes, event_id: int) -> None:
    if (name := event.signal_name) == STATE_NAME and run.holder:
        return
    if name != STREAM_SIGNAL:
        run.message_id = event_id
    if name == WAKE_SIGNAL:
        run.wakeup_count += 1
        run.was_woken_from_outside = not run.is_replaying
    elif name == MAP_NAME:
        run.maps.receive(event.input)
    elif name.startswith(DISCARD_PREFIX):
        run.signals.discard(name)
    elif name != STREAM_SIGNAL:
        # A sender's own header of this name is blank.
        has_start = START_HEADER in (fields := event.header.fields) and bool(fields[START_HEADER].data)
        run.signals.add(run, name, Signal(event_id, event.input, has_start))


@_on("workflow_execution_cancel_requested")
def _cancel_requested(run: Run, _: pb.WorkflowExecutionCancelRequestedEventAttributes, __: int) -> None:
    if not run.is_cancel_requested:
        run.is_cancel_requested = True
        run.lost_wakeups = None
        run.signals.waive()
        run.call_soon(run.cancel_function)
        run.call_soon(run.updates.cancel)


@_on("activity_task_scheduled")
def _step_scheduled(run: Run, event: pb.ActivityTaskScheduledEventAttributes, event_id: int) -> None:
    # A step that this run has sent has its ticket.
    is_known = getattr(run.open.get(event.activity_id), "ticket", None)
    ticket = None if is_known or not (payloads := event.input.payloads) else payloads[0]
    step_id = recorded_id(ticket) if ticket else None
    step = match(run, event.activity_id, event_id, step_id)
    if ticket and isinstance(step, Step):
        step.adopt(ticket.data, step_id)


@_on("activity_task_completed")
def _step_completed(run: Run, event: pb.ActivityTaskCompletedEventAttributes, event_id: int) -> None:
    _check_result(run, event.scheduled_event_id, event.result)
    complete_step(run, event.scheduled_event_id, event.result, event_id)


def _check_result(run: Run, event_id: int, result: pb.Payloads) -> None:
    if not run.is_replaying and run.codec and (operation := run.recorded.get(event_id)):
        run.check_encoded(result, f"the result of {operation.id}", "give all senders the codec, and see docs/operating/paused-steps.md")


def complete_step(run: Run, scheduled_id: int, result: pb.Payloads, event_id: int) -> None:
    step = run.recorded.pop(scheduled_id)
    if isinstance(step, Step) and step.digest and len(result.payloads) > 1:
        run.order = run.order or Order()
        run.order.compare_result(step, event_id, result.payloads[1].data)
    step.end(result)


@_on("activity_task_failed", "activity_task_timed_out", "activity_task_canceled")
def _step_failed(run: Run, event: _StepEnd, _: int) -> None:
    step = run.recorded.pop(event.scheduled_event_id)
    info = {
        "scheduled_event_id": event.scheduled_event_id, "started_event_id": event.started_event_id, "activity_id": step.id,
        "activity_type": {"name": well_formed(step.name)}, "retry_state": getattr(event, "retry_state", 0),
    }  # fmt: skip
    cause = getattr(event, "failure", None) or ending("Cancelled", "the step was cancelled")
    if cause.source == PAUSE_SOURCE and run.rules.stalls_on_mistakes:
        run.refuse(
            f"{step.id} may have acted and should pause, which this server cannot do: {cause.message}. "
            "Fix that, and reset the workflow to before the step"
        )
    is_used_up = info["retry_state"] == pb.RETRY_STATE_MAXIMUM_ATTEMPTS_REACHED and not cause.application_failure_info.non_retryable
    if is_used_up and isinstance(step, Activity) and step.pauses and not (step.is_unwanted or run.is_replaying or run.limits.pauses_steps):
        problem = f"{step.id} has used up its attempts and should pause, which this server cannot do"
        remedy = "Fix that, and reset the workflow to before the step. To let the function get the failure, give the step on_max_attempts='fail'"
        run.refuse_by_limits(f"{problem}: {cause.message}. {remedy}", f"{problem}. {remedy}")
    failure = pb.Failure(message=f"step {step.id} failed", cause=cause, activity_failure_info=info)
    step.end(error=step_error(step, failure))


def _withdrawn(run: Run, operation: Operation | None, event_id: int) -> None:
    if operation and not operation.is_unwanted:
        raise mismatch(run, event_id, f"the cancellation of {operation.id}")
    if operation:
        run.unwanted.pop(operation.id, None)


@_on("activity_task_cancel_requested")
def _step_withdrawn(run: Run, event: pb.ActivityTaskCancelRequestedEventAttributes, event_id: int) -> None:
    _withdrawn(run, run.recorded.get(event.scheduled_event_id), event_id)


@_on("request_cancel_external_workflow_execution_initiated")
def _cancel_begun(run: Run, event: pb.RequestCancelExternalWorkflowExecutionInitiatedEventAttributes, event_id: int) -> None:
    if event.control.startswith(CancelRequest.PREFIX):
        match(run, event.control, event_id)
    else:
        _withdrawn(run, run.open.get(event.control), event_id)


@_on("external_workflow_execution_cancel_requested", "external_workflow_execution_signaled")
def _sent(run: Run, event: Any, _: int) -> None:
    if request := run.recorded.pop(event.initiated_event_id, None):
        request.end()


@_on("request_cancel_external_workflow_execution_failed")
def _cancel_failed(run: Run, event: pb.RequestCancelExternalWorkflowExecutionFailedEventAttributes, _: int) -> None:
    if not (request := run.recorded.pop(event.initiated_event_id, None)):
        return
    is_missing = event.cause == pb.CANCEL_EXTERNAL_WORKFLOW_EXECUTION_FAILED_CAUSE_EXTERNAL_WORKFLOW_EXECUTION_NOT_FOUND
    # A state may keep the id of a delayed call for longer than the server keeps the ended call.
    if is_missing and is_call_id(event.workflow_execution.workflow_id):
        request.end()
    else:
        message = f"'{event.workflow_execution.workflow_id}' has not got the request to cancel: {_refusal(event)}"
        request.end(error=error_of(StepFailed, request.id, ending("NotDelivered", message)))


@_on("timer_started")
def _timer_started(run: Run, event: pb.TimerStartedEventAttributes, event_id: int) -> None:
    if isinstance(timer := match(run, event.timer_id, event_id), Timer):
        timer.recorded_seconds += event.start_to_fire_timeout.seconds + event.start_to_fire_timeout.nanos / 1e9


@_on("timer_fired")
def _timer_fired(run: Run, event: pb.TimerFiredEventAttributes, _: int) -> None:
    timer = run.recorded.pop(event.started_event_id)
    run.signals.fire(run, timer.fire if isinstance(timer, Timer) else timer.end)


@_on("timer_canceled")
def _timer_withdrawn(run: Run, event: pb.TimerCanceledEventAttributes, event_id: int) -> None:
    _withdrawn(run, run.recorded[event.started_event_id], event_id)
    run.recorded.pop(event.started_event_id).end()


@_on("signal_external_workflow_execution_initiated")
def _signal_begun(run: Run, event: pb.SignalExternalWorkflowExecutionInitiatedEventAttributes, event_id: int) -> None:
    match(run, event.control, event_id)


def _refusal(event: Any) -> str:
    cause = event.DESCRIPTOR.fields_by_name["cause"].enum_type.values_by_number.get(event.cause)
    return str(cause.name.partition("CAUSE_")[2].lower().replace("_", " ")) if cause else f"cause {event.cause}"


@_on("signal_external_workflow_execution_failed")
def _signal_failed(run: Run, event: pb.SignalExternalWorkflowExecutionFailedEventAttributes, _: int) -> None:
    failure = ending("NotDelivered", f"'{event.workflow_execution.workflow_id}' has not got the signal: {_refusal(event)}")
    signal = run.recorded.pop(event.initiated_event_id)
    signal.end(error=error_of(StepFailed, signal.id, failure))


@_on("start_child_workflow_execution_initiated")
def _child_begun(run: Run, event: pb.StartChildWorkflowExecutionInitiatedEventAttributes, event_id: int) -> None:
    match(run, event.control, event_id).note_record(event.workflow_id, event.header)


@_on("child_workflow_execution_started")
def _child_started(run: Run, event: pb.ChildWorkflowExecutionStartedEventAttributes, _: int) -> None:
    if not isinstance(child := run.recorded.get(event.initiated_event_id), Child):
        return
    if child.compared_input is not None and is_other_request(event.header, child.compared_input):
        refusal = pb.StartChildWorkflowExecutionFailedEventAttributes(
            cause=_ID_IS_USED, workflow_type=event.workflow_type, initiated_event_id=event.initiated_event_id
        )
        return _child_failed("NotStarted", run, refusal, 0)
    child.is_joined = JOIN_HEADER in event.header.fields and values.take(event.header.fields[JOIN_HEADER]) == "joined"
    child.note_start(event.workflow_execution.run_id)
    if child.is_awaited:
        child.leave()
    else:
        run.recorded.pop(event.initiated_event_id).end()


@_on("child_workflow_execution_completed")
def _child_completed(run: Run, event: pb.ChildWorkflowExecutionCompletedEventAttributes, _: int) -> None:
    _check_result(run, event.initiated_event_id, event.result)
    if child := run.recorded.pop(event.initiated_event_id, None):
        child.end(event.result)


def _start_refusal(child: Child, event: pb.StartChildWorkflowExecutionFailedEventAttributes) -> str:
    if event.cause == _ID_IS_USED:
        return f"{_refusal(event)}: {child.used_id_remedy}"
    return _refusal(event) if event.cause else "too many runs wait for the one with its id, or no node or worker has its Swift workflow"


def _child_failed(kind: str, run: Run, event: Any, _: int) -> None:
    if not isinstance(child := run.recorded.pop(event.initiated_event_id, None), Child):
        return
    info = {
        "workflow_execution": getattr(event, "workflow_execution", None), "workflow_type": event.workflow_type,
        "initiated_event_id": event.initiated_event_id, "started_event_id": getattr(event, "started_event_id", 0),
    }  # fmt: skip
    cause = event.failure if kind == "Failed" else ending(kind, _start_refusal(child, event) if kind == "NotStarted" else "the child has no result")
    failure = pb.Failure(message=f"child {child.workflow_id} failed", cause=cause, child_workflow_execution_failure_info=info)
    error = error_of(RunFailed, child.workflow_id, failure, run.rules)
    if kind == "NotStarted":
        child.note_refusal(error, event.cause == _ID_IS_USED)
    else:
        child.end(error=error)


for _name, _kind in {"failed": "Failed", "canceled": "Cancelled", "timed_out": "TimedOut", "terminated": "Terminated"}.items():
    _on(f"child_workflow_execution_{_name}")(functools.partial(_child_failed, _kind))
_on("start_child_workflow_execution_failed")(functools.partial(_child_failed, "NotStarted"))
_on("workflow_execution_update_admitted")(lambda run, event, event_id: run.updates.admit(event.request, event_id))
_on("workflow_execution_update_accepted")(
    lambda run, event, _: run.updates.replay(event.protocol_instance_id, event.accepted_request)
)
_on("workflow_execution_update_completed")(lambda run, event, _: run.updates.forget(event.meta.update_id))
