"""Turns the batches in a history into chunks. docs/internals/formats.md has the form of a batch.

The chunks of a run follow from its history alone, so a reader that resumes at a cursor gets the same ones. After a
restore or a promotion, other events get the ids of the lost ones. So a cursor also has the time of its event.
"""

import dataclasses
import json
import math
import re
from collections.abc import AsyncIterator
from typing import Any, Literal

from .. import _values as values
from .._errors import CallError, UsageError
from .._wire import schema as pb
from .._wire.names import BATCH_COUNT_MARK, REWOUND_REASON, STREAM_SIGNAL, SWIFT_QUEUE
from .client import Client
from .runs import next_run_id, successor

Kind = Literal["value", "restart", "truncated"]
# Its index within the event, its kind, its step and its value.
_Part = tuple[int, Kind, str, Any]
_STEP_ENDINGS = {f"activity_task_{name}_event_attributes" for name in ("completed", "failed", "timed_out", "canceled")}
# How often one reader starts again because the cluster has lost what it had read. Then it gets the error.
REWIND_COUNT_MAX = 10


@dataclasses.dataclass(frozen=True)
class Chunk:
    """`restart`: drop the step's earlier values, because it runs again. `truncated`: further ones are left out.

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
        # Those of them that are truncated, and whether a lost batch is the reason.
        self.truncated: dict[str, bool] = {}
        # The run that a reset has made, until its first workflow task. Before that, a repair adds the outcomes that it keeps.
        self.resetting = ""

    def restart(self, steps: set[str]) -> list[_Part]:
        dropped = sorted(steps & self.shown)
        self.shown -= steps
        for step in dropped:
            self.newest[step] = (*self.newest[step][:2], math.inf)
            self.truncated.pop(step, None)
        return [(index, "restart", step, None) for index, step in enumerate(dropped)]

    def truncate(self, step: str, is_lost: bool) -> list[_Part]:
        if step in self.truncated:
            return []
        self.truncated[step] = is_lost
        return [(1, "truncated", step, None)]

    def check_end(self, step: str, identity: str) -> list[_Part]:
        count = re.search(BATCH_COUNT_MARK + r"([0-9]{1,9})$", identity)
        if not count or self.resetting or step in self.shown and self.newest[step][2] >= int(count[1]):
            return []
        self.newest.setdefault(step, (0, 0, 0))
        self.shown.add(step)
        return self.truncate(step, is_lost=True)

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
            self.open.discard(step := self.steps.get(getattr(event, name).scheduled_event_id, ""))
            return self.check_end(step, event.activity_task_completed_event_attributes.identity)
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
        # Temporal's server also stores the batches of an attempt that has ended, and repeats them after a reset. A Swift step has
        # no event before its end, so the node checks its batches.
        if step not in self.open and "swift" not in batch or (former := self.newest.get(step)) and position <= former:
            return []
        parts = self.restart({step}) if former and former[:2] != position[:2] else []
        self.newest[step] = position
        self.shown.add(step)
        expected = former[2] + 1 if former and former[:2] == position[:2] else 1
        if added is None or position[2] > expected or step in self.truncated:
            return parts + self.truncate(step, is_lost=added is not None)
        parts.extend((index, "value", step, value) for index, value in enumerate(added, 1))
        return parts


async def _inherited(client: Client, execution: pb.WorkflowExecution) -> tuple[set[str], int]:
    """The steps whose outcomes a reset has kept, and the event with which the new run's own part begins."""
    reader = _Reader()
    async for page in client.pages(execution, wait_new_event=True):
        for event in page.events:
            # No event says where the reset of a Swift run begins, so it is read anew.
            if event.workflow_execution_started_event_attributes.task_queue.name == SWIFT_QUEUE:
                return set(), 0
            if reader.resetting == execution.run_id and event.event_type == pb.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED:
                return set(reader.steps.values()) - reader.open, event.event_id
            reader.read(event)
    return set(), 0


class _Position:
    """How far the caller has read."""

    def __init__(self, cursor: str) -> None:
        if not (found := re.fullmatch(r"([\w-]*):(\d+):(\d+)(?::(\d+))?(?:@(\d+))?", cursor)):
            raise UsageError(f"{cursor!r} is not a valid cursor: pass the cursor of a chunk from this stream")
        self.run_id, self.run_number = found[1], int(found[5] or 1)
        self.move(int(found[2]), float(found[3]), int(found[4]) if found[4] else None)

    def move(self, event_id: int, index: float = math.inf, time: int | None = None) -> None:
        self.event_id, self.index, self.time = event_id, index, time

    def at(self, event_id: int, time: int | None, parts: list[_Part]) -> list[Chunk]:
        suffix = f"@{self.run_number}" if self.run_number > 1 else ""
        head, tail = f"{self.run_id}:{event_id}:", suffix if time is None else f":{time}{suffix}"
        return [Chunk(kind, step + suffix, value, f"{head}{index}{tail}") for index, kind, step, value in parts]

    def chunks(self, event: pb.HistoryEvent, parts: list[_Part]) -> list[Chunk]:
        event_id = event.event_id
        if event_id < self.event_id or not parts and event_id != self.event_id:
            return []
        time = event.event_time.ToMilliseconds()
        if event_id == self.event_id and self.time not in (None, time):
            raise self.lost()
        return self.at(event_id, time, parts if event_id > self.event_id else [part for part in parts if part[0] > self.index])

    def rewind(self, shown: set[str]) -> list[Chunk]:
        """No history tells which of these chunks are still to come, so all cursors but the last fit no event."""
        self.move(0)
        parts: list[_Part] = [(0, "restart", step, None) for step in sorted(shown)]
        return self.at(1, 0, parts[:-1]) + self.at(0, None, parts[-1:])

    def lost(self) -> CallError:
        problem = f"a restore or a promotion has lost the cursor's part of the run {self.run_id}"
        return CallError("DATA_LOSS", f"{problem}: drop all values, and read the stream without `after`")


async def read_stream(client: Client, workflow_id: str, cursor: str) -> AsyncIterator[list[Chunk]]:
    """Yields the chunks of one event at a time."""
    position, rewind_count, incomplete = _Position(cursor), 0, ""
    if position.event_id or not position.run_id:
        info = (await client.describe(workflow_id, position.run_id)).workflow_execution_info
        position.run_id = info.execution.run_id
        if info.history_length < position.event_id:
            raise position.lost()
    while run_id := position.run_id:
        reader, event = _Reader(), pb.HistoryEvent()
        try:
            async for page in client.pages(pb.WorkflowExecution(workflow_id=workflow_id, run_id=run_id), wait_new_event=True):
                for event in page.events:
                    if chunks := position.chunks(event, reader.read(event)):
                        yield chunks
        except CallError as error:
            rewind_count += 1
            if error.reason != REWOUND_REASON or rewind_count > REWIND_COUNT_MAX:
                raise
            if event.event_id >= position.event_id:
                yield position.rewind(reader.shown)
            continue
        if event.event_id < position.event_id:
            raise position.lost()
        following, read_id = await successor(client, workflow_id, run_id, event), 0
        if following and not next_run_id(event):
            kept, read_id = await _inherited(client, pb.WorkflowExecution(workflow_id=workflow_id, run_id=following))
            yield position.chunks(event, reader.restart(reader.shown - kept))
        else:
            position.run_number += 1
            incomplete = incomplete or next((step for step, is_lost in reader.truncated.items() if is_lost), "")
        position.run_id = following
        position.move(read_id)
    # Only now, because a retry may replace the attempt, and the values of other steps must stay readable.
    if incomplete:
        raise CallError("DATA_LOSS", f"the history of {workflow_id!r} lacks values that {incomplete} has emitted: use the run's result")
