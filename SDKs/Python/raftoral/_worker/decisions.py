"""The commands that a run's history lacks, and what follows once the server has them. The workflow task may be real or assumed."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from .._replay.definitions import Host
from .._replay.forecast import forecast_after
from .._replay.history import has_unsent_records, seen_marker
from .._replay.leftovers import Leftovers
from .._replay.objects.calls import ObjectCall
from .._replay.operations import Activity, Step
from .._replay.run import Run
from .._replay.state import Operation
from .._replay.waits import check_waits, wait_marker
from .._wire import schema as pb
from .._wire.channel import Channel
from .cache import Cache, Entry
from .large_values import LargeValues
from .map_results import is_small, sends_results
from .points import Points
from .polls import Poller
from .stalls import Stalls
from .steps import Steps

if TYPE_CHECKING:
    from .spans import Spans

# The steps, children and sent signals that a run has open. Further ones wait in the worker.
OPEN_WORK_COUNT_MAX = 1_000
# The inputs that one workflow task sends. Further ones follow in the next.
INPUT_BYTE_COUNT_MAX = 1 << 20
# A run stops at this part of its history's limits, because the server would terminate it at the end.
HISTORY_SHARE_MAX = 0.95
# Decisions share the call of a result if they have at most this size.
JOINED_BYTE_COUNT_MAX = 64 << 10
# The answer to a completion brings tasks, so it must outlast the first slow commit.
COMPLETION_SECONDS = 30.0
_REPEAT_SECONDS_MIN = 2
_EVENTS_OF_STEP = 6
Completion = pb.RespondWorkflowTaskCompletedRequest


class RunWorker(Host, Poller, Protocol):
    channel: Channel
    loop: asyncio.AbstractEventLoop
    sticky_queue: dict[str, Any]
    task_lease: float
    steps: Steps


class TaskOwner(Protocol):
    worker: RunWorker
    cache: Cache
    large: LargeValues
    points: Points
    stalls: Stalls
    spans: "Spans | None"
    makes_forecasts: bool
    version_fields: bytes
    plain_fields: bytes
    sticky_fields: bytes

    def new_run(self, execution: pb.WorkflowExecution) -> Run: ...
    def after(self, work: Coroutine[Any, Any, Any], then: Callable[[Any, BaseException | None], None]) -> None: ...
    async def history(self, execution: pb.WorkflowExecution, token: bytes = b"") -> list[pb.HistoryEvent]: ...
    def release(self, run_id: str, result: pb.Payloads | None) -> None: ...
    def end_task(self, run_id: str) -> None: ...


def repeat_seconds(lease: float) -> float:
    """Our server gives a repeated call the same attempts, so that call must come within their lease."""
    return min(COMPLETION_SECONDS, max(lease / 2, _REPEAT_SECONDS_MIN))


class Decisions:
    sent = 0.0
    # A new step with the option `undo`, unless the server is known to offer that.
    bound: Activity | None = None
    # A new call of an object, unless the server is known to have objects.
    calling: ObjectCall | None = None
    # Its first eager step gets the slot of the attempt whose result it travels with.
    inherits_slot = False
    # What its closing command leaves behind.
    leftovers: Leftovers | None = None

    def __init__(self, runs: TaskOwner, run_id: str, entry: Entry, started_id: int) -> None:
        self.runs, self.worker, self.run_id = runs, runs.worker, run_id
        self.entry, self.started_id = entry, started_id
        # What it counts as in the worker's budget, until its `end`.
        self.size = min(runs.cache.quarter, entry.size)
        runs.cache.task_byte_count += self.size
        self.next: tuple[pb.PollWorkflowTaskQueueResponse, float] | None = None
        self.closing: pb.Command | None = None
        # Of `usual_commands`, if these begin exactly one.
        self.only_step: Step | None = None
        self.eager: dict[str, Step] = {}
        self.withdrawn: list[Operation] = []
        # They wait for the server's response, and get the run if it has taken the commands.
        self.queries: list[Callable[[Run | None], None]] = []

    def usual_commands(self, run: Run) -> bytes | None:
        """Most tasks only begin steps, or go on waiting for their work. Their commands need no message and no preparation.

        Returns what `add_commands` would add, encoded. For any other task it returns None, and changes nothing.
        """
        client = self.worker.client
        if run.main.done() or run.notes or run.unwanted or run.order or run.has_store or client.settings.codec or has_unsent_records(run):
            return None
        if run.signals.unfit_ids and run.signals.find_stuck(run):
            return None
        if not run.unsent:
            return b"" if run.has_open_work() else None
        count = len(run.unsent)
        if count > OPEN_WORK_COUNT_MAX or run.has_recorded_work() or not client.limits.pauses_steps or not self.has_room(count, count - 1):
            return None
        steps, commands = [], []
        for operation in run.unsent.values():
            if not isinstance(operation, Step):
                return None
            steps.append(operation)
        for step in steps:
            self.reserve(step)
            del run.unsent[step.id]
            commands.append(step.encode())
        self.only_step = steps[0] if count == 1 else None
        return b"".join(commands)

    def add_commands(self, run: Run, completion: Completion) -> None:
        if run.holder and not run.is_over():
            run.holder.note_waiting(run)
        if run.notes:
            completion.commands.extend(run.notes)
            run.notes.clear()
        self.closing = run.closing_command()
        if self.closing:
            if run.holder:
                self.closing = run.holder.close(self.closing, completion, self.worker.client.limits.payload_bytes)
            self.withdrawn = list(run.open.values())
            self.leftovers = Leftovers(run, self.closing)
            last = [seen_marker(run, 0), self.leftovers.marker(), self.closing]
        else:
            check_waits(run)
            if run.order:
                run.order.check_unsent(run)
            if run.unsent or run.unwanted:
                self.add_operations(run, completion)
            last = [seen_marker(run, len(run.unsent)), wait_marker(run)]
        for command in last:
            if command:
                completion.commands.append(command)

    def add_operations(self, run: Run, completion: Completion) -> None:
        commands, byte_count = completion.commands, 0
        for operation in list(run.unwanted.values()) if run.unwanted else ():
            if withdrawal := operation.withdrawal():
                commands.append(withdrawal)
                self.withdrawn.append(run.unwanted.pop(operation.id))
        open_count = sum(one.is_work for one in run.recorded.values()) if run.recorded else 0
        step_count = sum(isinstance(one, Step) for one in run.recorded.values()) if open_count else 0
        can_pause = self.worker.client.limits.pauses_steps
        are_steps_held = False
        for operation in list(run.unsent.values()):
            is_step = isinstance(operation, Step)
            if is_step and are_steps_held or operation.is_work and open_count >= OPEN_WORK_COUNT_MAX:
                continue
            if byte_count > INPUT_BYTE_COUNT_MAX:
                completion.force_create_new_workflow_task = True
                break
            if not self.has_room(open_count + 1, step_count if is_step else 0):
                # A deadline must begin while steps wait for room.
                if is_step and step_count:
                    are_steps_held = True
                    continue
                # The open work usually needs less room than is set aside for it.
                if open_count:
                    break
                self.refuse_growth()
            open_count += operation.is_work
            step_count += is_step
            if isinstance(operation, Step):
                self.reserve(operation)
            if not can_pause and isinstance(operation, Activity) and operation.is_bound:
                self.bound = operation
            run.unsent.pop(operation.id).write(completion)
            if not is_step:
                byte_count += commands[-1].ByteSize()
                if isinstance(operation, ObjectCall) and not self.worker.client.limits.has_objects:
                    self.calling = operation

    def reserve(self, step: Step) -> None:
        if self.worker.steps.reserve(step, self.inherits_slot and not self.eager):
            self.eager[step.id] = step

    def has_room(self, open_count: int, other_step_count: int) -> bool:
        limits = self.worker.client.limits
        has_events = self.started_id + _EVENTS_OF_STEP * open_count <= HISTORY_SHARE_MAX * limits.history_events
        # The results of the other open steps may be as large as the largest so far.
        byte_count = self.entry.byte_count + other_step_count * self.entry.run.room.largest_byte_count
        return has_events and byte_count <= HISTORY_SHARE_MAX * limits.history_bytes

    def refuse_growth(self) -> None:
        self.entry.run.refuse_by_limits(
            f"the history has {self.started_id} events and {self.entry.byte_count} bytes, which is near its limit: raise the "
            "limit with 'raftoral namespace update --max-history-events' or '--max-history-bytes', and use ctx.continue_as_new"
        )

    def is_ready(self, completion: Completion) -> bool:
        is_large = self.entry.run.has_store and self.worker.channel.transfers.is_large(completion)
        return not (self.worker.client.settings.codec or self.bound or self.calling or is_large or self.needs_room_in_parent(completion))

    def needs_room_in_parent(self, completion: Completion) -> bool:
        run = self.entry.run
        return bool(run.parent) and sends_results(run, self.closing) and not is_small(self.worker.client, completion.ByteSize())

    def can_travel(self, completion: Completion | bytes, byte_count: int) -> bool:
        """Whether the call of a result can carry these commands."""
        return (isinstance(completion, bytes) or self.is_ready(completion)) and byte_count <= JOINED_BYTE_COUNT_MAX

    def note_sent(self, completion: Completion | bytes, byte_count: int) -> None:
        self.sent = self.worker.loop.time()
        entry, runs = self.entry, self.runs
        entry.forecast = None
        # A forecast keeps the commands in memory.
        is_light = byte_count <= JOINED_BYTE_COUNT_MAX and not entry.large_byte_count
        sent = self.only_step if isinstance(completion, bytes) else completion
        if sent and runs.makes_forecasts and not self.closing and is_light and runs.points.is_calm(self.run_id, entry.run):
            entry.forecast = forecast_after(entry.run, sent, self.started_id)

    def accept(self, attempts: Sequence[pb.PollActivityTaskQueueResponse], started_id: int) -> None:
        if self.runs.large.kept:
            self.runs.large.forget(self.entry.run.workflow_id)
        for task in attempts:
            step = self.eager.get(task.activity_id)
            self.worker.steps.take(task, self.sent, step and step.prepare(task))
        if self.withdrawn and (tickets := {one.ticket for one in self.withdrawn if isinstance(one, Step)}):
            self.worker.steps.withdraw(tickets)
        self.entry.started_id = started_id
        if self.runs.spans:
            self.runs.spans.note_stored(self.run_id, self.entry, self.closing)
        if self.leftovers:
            self.leftovers.report()
        while self.queries:
            self.queries.pop()(self.entry.run)
        if self.closing and self.closing.HasField("complete_workflow_execution_command_attributes"):
            self.runs.release(self.run_id, self.closing.complete_workflow_execution_command_attributes.result)
        self.end(keeps_run=not self.closing)

    def end(self, keeps_run: bool) -> None:
        self.worker.steps.release(self.eager.values())
        for query in self.queries:
            query(None)
        self.runs.cache.task_byte_count -= self.size
        if keeps_run:
            self.runs.cache.put(self.run_id, self.entry)
        else:
            self.entry.run.evict()
            self.runs.release(self.run_id, None)
        self.runs.end_task(self.run_id)
