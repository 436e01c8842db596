"""Turns the batches in a history into chunks. docs/internals/formats.md has the form of a batch.

The chunks of a run follow from its history alone, so a reader that resumes at a cursor gets the same ones.
"""

import dataclasses
import json
import math
import re
from collections.abc import AsyncIterator
from typing import Any, Literal

from .._errors import UsageError
from .._wire import schema as pb
from .._wire import values
from .._wire.names import STREAM_SIGNAL
from .client import Client
from .runs import next_run_id, successor

Kind = Literal["value", "restart", "truncated"]
# Its index within the event, its kind, its step and its value.
_Part = tuple[int, Kind, str, Any]
_STEP_ENDINGS = {f"activity_task_{name}_event_attributes" for name in ("completed", "failed", "timed_out", "canceled")}


@dataclasses.dataclass(frozen=True)
class Chunk:
    """`restart`: drop the step's earlier values, because it runs again. `truncated`: the history has no room for further ones.

    The ids of steps repeat after continue-as-new, so `step` ends with `@2` in the second run that a reader sees, and so on.
    """

    kind: Kind
    step: str
    value: Any
    cursor: str


class _Reader:
    """Reads the history of one run."""

    def __init__(self) -> None:
        # The steps by the events that have scheduled them, and those that have no outcome yet.
        self.steps: dict[int, str] = {}
        self.open: set[str] = set()
        # For each step, the beginning and the number of its newest attempt, and the last batch of that.
        self.newest: dict[str, tuple[int, int, float]] = {}
        # The steps whose values the caller has.
        self.shown: set[str] = set()
        # The run that a reset has made, until its first workflow task. Before that, a repair adds the outcomes that it keeps.
        self.resetting = ""

    def restart(self, steps: set[str]) -> list[_Part]:
        dropped = sorted(steps & self.shown)
        self.shown -= steps
        for step in dropped:
            self.newest[step] = (*self.newest[step][:2], math.inf)
        return [(index, "restart", step, None) for index, step in enumerate(dropped)]

    def read(self, event: pb.HistoryEvent) -> list[_Part]:
        if event.workflow_execution_signaled_event_attributes.signal_name == STREAM_SIGNAL:
            return self.read_batch(event.workflow_execution_signaled_event_attributes.input)
        if event.event_type == pb.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED:
            self.steps[event.event_id] = event.activity_task_scheduled_event_attributes.activity_id
            self.open.add(self.steps[event.event_id])
        elif event.event_type == pb.EVENT_TYPE_ACTIVITY_TASK_STARTED:
            # Only a step's last attempt has this event, and that may have emitted nothing.
            started = event.activity_task_started_event_attributes
            if (step := self.steps.get(started.scheduled_event_id, "")) in self.shown and self.newest[step][1] != started.attempt:
                return self.restart({step})
        elif (name := str(event.WhichOneof("attributes"))) in _STEP_ENDINGS:
            self.open.discard(self.steps.get(getattr(event, name).scheduled_event_id, ""))
        elif event.workflow_task_failed_event_attributes.cause == pb.WORKFLOW_TASK_FAILED_CAUSE_RESET_WORKFLOW:
            self.resetting = event.workflow_task_failed_event_attributes.new_run_id
        elif self.resetting and event.event_type == pb.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED:
            self.resetting = ""
            return self.restart(self.open)
        return []

    def read_batch(self, packed: pb.Payloads) -> list[_Part]:
        try:
            label, *content = packed.payloads
            batch = json.loads(label.data)
            step, position = str(batch["step"]), (int(batch["began"]), int(batch["attempt"]), int(batch["sequence"]))
            added = list(values.take(content[0])) if content else None
        except (ValueError, TypeError, KeyError, OverflowError):
            # Anyone who may signal the run can use this name.
            return []
        # Temporal's server also stores the batches of an attempt that has ended, and repeats them after a reset.
        if step not in self.open or (former := self.newest.get(step)) and position <= former:
            return []
        parts = self.restart({step}) if former and former[:2] != position[:2] else []
        self.newest[step] = position
        self.shown.add(step)
        if added is None:
            return [*parts, (1, "truncated", step, None)]
        parts.extend((index, "value", step, value) for index, value in enumerate(added, 1))
        return parts


async def _inherited(client: Client, execution: pb.WorkflowExecution) -> tuple[set[str], int]:
    """The steps whose outcomes a reset has kept, and the event with which the new run's own part begins."""
    reader = _Reader()
    async for page in client.pages(execution, wait_new_event=True):
        for event in page.events:
            if reader.resetting == execution.run_id and event.event_type == pb.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED:
                return set(reader.steps.values()) - reader.open, event.event_id
            reader.read(event)
    return set(), 0


async def read_stream(client: Client, workflow_id: str, cursor: str) -> AsyncIterator[Chunk]:
    def chunks(event_id: int, parts: list[_Part]) -> list[Chunk]:
        suffix = f"@{run_number}" if run_number > 1 else ""
        return [
            Chunk(kind, step + suffix, value, f"{run_id}:{event_id}:{index}{suffix}")
            for index, kind, step, value in parts
            if (event_id, index) > after
        ]

    if not (found := re.fullmatch(r"([\w-]*):(\d+):(\d+)(?:@(\d+))?", cursor)):
        raise UsageError(f"{cursor!r} is no cursor: give that of a chunk")
    run_id = found[1] or (await client.describe(workflow_id)).workflow_execution_info.execution.run_id
    after, run_number = (int(found[2]), float(found[3])), int(found[4] or 1)
    while run_id:
        reader = _Reader()
        async for page in client.pages(pb.WorkflowExecution(workflow_id=workflow_id, run_id=run_id), wait_new_event=True):
            for event in page.events:
                for chunk in chunks(event.event_id, reader.read(event)):
                    yield chunk
        following, read_id = await successor(client, workflow_id, run_id, event), 0
        if next_run_id(event):
            run_number += 1
        elif following:
            kept, read_id = await _inherited(client, pb.WorkflowExecution(workflow_id=workflow_id, run_id=following))
            for chunk in chunks(event.event_id, reader.restart(reader.shown - kept)):
                yield chunk
        run_id, after = following, (read_id, math.inf)
