"""A run's steps, and why it waits."""

import dataclasses
from typing import Any, Literal

from .._errors import CallError, StepFailed, ignoring
from .._values import error_of
from .._wire import schema as pb
from .._wire.codec import ENCODED_MESSAGE
from .answers import pause_of
from .client import Client
from .lists import RunInfo, info_of
from .timelines import TimelineEntry, timeline_of

StepStatus = Literal["waiting", "running", "paused", "in doubt", "completed", "failed", "cancelled", "abandoned"]
_ENDINGS: dict[str, StepStatus] = {
    "activity_task_completed_event_attributes": "completed",
    "activity_task_failed_event_attributes": "failed",
    "activity_task_timed_out_event_attributes": "failed",
    "activity_task_canceled_event_attributes": "cancelled",
}
_REASONS = {
    number: name.removeprefix("WAIT_REASON_").title().replace("_", "") for name, number in vars(pb).items() if name.startswith("WAIT_REASON_")
}


@dataclasses.dataclass(frozen=True, kw_only=True)
class StepInfo:
    """A step, with the number of its current or last attempt. `error` is its last failure, unless it has completed.

    "in doubt" is the pause of a step that must not run twice, and may have acted. "abandoned" means that the run has ended first.
    `pause` names the pause for `Handle.retry_step`, `complete_step` and `fail_step`, if the step waits for one of them.
    """

    id: str
    name: str
    status: StepStatus
    attempt: int
    error: str | None
    pause: str | None


@dataclasses.dataclass(frozen=True, kw_only=True)
class WaitInfo:
    """Why a run waits. `reason` is a word such as `Signal`, `StepPaused` or `NoWorker`, and `message` is for people.

    `is_stuck` says that the run, or a run on which it depends, needs attention.
    """

    reason: str
    message: str
    is_stuck: bool


@dataclasses.dataclass(frozen=True, kw_only=True)
class RunDescription(RunInfo):
    """`steps` and `timeline` begin at the last continue-as-new. `wait` is None if the run has ended.

    If the server cannot tell, `wait` is None and `timeline` is empty.
    """

    steps: list[StepInfo]
    timeline: list[TimelineEntry]
    wait: WaitInfo | None


async def describe(client: Client, described: pb.DescribeWorkflowExecutionResponse) -> RunDescription:
    run = described.workflow_execution_info
    is_open = not run.HasField("close_time")
    wait = await _wait(client, run.execution.run_id) if is_open else None
    steps = await _recorded_steps(client, run.execution, "waiting" if is_open else "abandoned")
    # The pauses are read last, so a wait for a paused step comes with that step.
    known = _pending_steps(described) if is_open else {}
    for step in (await _paused_steps(client, run.execution)).values() if is_open else ():
        # Only the last failure has a message that the codec has decoded.
        is_encoded = step.id in known and str(step.error).endswith(f": {ENCODED_MESSAGE}")
        known[step.id] = dataclasses.replace(step, error=known[step.id].error or step.error) if is_encoded else step
    steps = [known.get(step.id, step) if step.status == "waiting" else step for step in steps]
    # A paused step of a Swift run has no event yet.
    recorded = {step.id for step in steps}
    steps += [step for step in known.values() if step.pause and step.id not in recorded]
    return RunDescription(**vars(info_of(run)), steps=steps, timeline=await timeline_of(client, run.execution), wait=wait)


def _error(failure: pb.Failure) -> str | None:
    if not failure.ByteSize():
        return None
    error = error_of(StepFailed, "", failure)
    return f"{error.type}: {error.message}"


async def _recorded_steps(client: Client, execution: pb.WorkflowExecution, unended: StepStatus) -> list[StepInfo]:
    steps: dict[int, StepInfo] = {}
    async for event in client.channel.stored_events(execution):
        if event.event_type == pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED:
            new = event.activity_task_scheduled_event_attributes
            steps[event.event_id] = StepInfo(id=new.activity_id, name=new.activity_type.name, status=unended, attempt=1, error=None, pause=None)
        elif event.event_type == pb.EVENT_TYPE_ACTIVITY_TASK_STARTED:
            start = event.activity_task_started_event_attributes
            steps[start.scheduled_event_id] = dataclasses.replace(steps[start.scheduled_event_id], attempt=start.attempt)
        elif status := _ENDINGS.get(field := str(event.WhichOneof("attributes"))):
            end = getattr(event, field)
            error = _error(await client.channel.decode(end.failure)) if status == "failed" else None
            steps[end.scheduled_event_id] = dataclasses.replace(steps[end.scheduled_event_id], status=status, error=error)
    return list(steps.values())


def _pending_steps(described: pb.DescribeWorkflowExecutionResponse) -> dict[str, StepInfo]:
    """The history has nothing about the attempts of an open step."""
    idle = pb.PENDING_ACTIVITY_STATE_SCHEDULED, pb.PENDING_ACTIVITY_STATE_PAUSED
    return {
        one.activity_id: StepInfo(
            id=one.activity_id,
            name=one.activity_type.name,
            status="waiting" if one.state in idle else "running",
            attempt=one.attempt,
            error=_error(one.last_failure),
            pause=None,
        )
        for one in described.pending_activities
    }


async def _paused_steps(client: Client, execution: pb.WorkflowExecution) -> dict[str, StepInfo]:
    request = pb.GetPausedStepsRequest(workflow_id=execution.workflow_id, run_uuid=execution.run_id)
    try:
        paused = await client.call(pb.GetPausedSteps, request)
    except CallError as error:
        # Temporal's server lacks the call.
        if error.code != "UNIMPLEMENTED" or client.limits.pauses_steps:
            raise
        return {}
    return {
        one.activity_id: StepInfo(
            id=one.activity_id,
            name=one.activity_type,
            status="in doubt" if one.is_single_attempt else "paused",
            attempt=one.attempt_count,
            error=f"{one.cause}: {one.failure_message}",
            pause=pause_of(execution.run_id, one),
        )
        for one in paused.steps
    }


async def _wait(client: Client, run_id: str) -> WaitInfo | None:
    waits: Any = ()
    with ignoring("UNIMPLEMENTED"):
        waits = (await client.call(pb.GetWaits, pb.GetWaitsRequest(run_ids=[run_id], wants_whole_messages=True))).waits
    if not waits:
        return None
    wait = waits[0]
    parts = [wait.summary, wait.remedy] if wait.is_stuck else [f"It waits for {wait.summary}."]
    for cause in wait.stuck_children:
        name = cause.title + (cause.key and f" (through {cause.key})")
        parts += f"It depends on {name}, which is stuck:", cause.summary, cause.remedy
    is_stuck = wait.is_stuck or bool(wait.stuck_children)
    return WaitInfo(reason=_REASONS.get(wait.reason, "Unknown"), message=" ".join(filter(None, parts)), is_stuck=is_stuck)
