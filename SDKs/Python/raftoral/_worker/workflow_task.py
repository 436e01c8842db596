"""One workflow task: its events go to the run, and the commands that the history lacks go back."""

import copy
import functools

from .._errors import CallError, Mismatch, UsageError
from .._replay.formats import flags_of
from .._replay.history import feed, seen_marker
from .._replay.operations import Activity, Step
from .._replay.run import Run
from .._replay.state import Operation
from .._replay.waits import STACK_QUERY, check_waits, stack_trace, wait_marker
from .._wire import schema as pb
from .._wire import values
from .._wire.codec import payloads_of
from .._wire.failures import new_failure
from .._wire.references import REFERENCE_ENCODING
from .._wire.rules import Rules
from .cache import Entry
from .map_results import is_small, lack_of_room, sends_results
from .owners import TaskOwner

# The steps, children and sent signals that a run has open. Further ones wait in the worker.
OPEN_WORK_COUNT_MAX = 1_000
# The inputs that one workflow task sends. Further ones follow in the next.
INPUT_BYTE_COUNT_MAX = 1 << 20
# A run stops at this part of its history's limits, because the server would terminate it at the end.
HISTORY_SHARE_MAX = 0.95
# The answer to a completion brings tasks, so it must outlast the first slow commit.
_COMPLETION_SECONDS = 30
# Our server gives a repeated call the same attempts. So that call comes within their lease, and also after an outage.
_REPEAT_SECONDS_MIN, _REPEAT_SECONDS_MAX = 2, 600
_EVENTS_OF_STEP = 6
_REFUSALS = "PERMISSION_DENIED", "OUT_OF_RANGE"
Completion = pb.RespondWorkflowTaskCompletedRequest


@functools.cache
def _first_fields(rules: Rules) -> bytes:
    return Completion(sdk_metadata={"sdk_name": "raftoral-python", "lang_used_flags": flags_of(rules)}).SerializeToString()


def query_result(run: Run, query: pb.WorkflowQuery, error: BaseException | None = None) -> pb.WorkflowQueryResult:
    if not error:
        try:
            asks_for_stack = query.query_type == STACK_QUERY and STACK_QUERY not in run.queries
            answer = values.pack(stack_trace(run)) if asks_for_stack else run.answer(query)
            return pb.WorkflowQueryResult(result_type=pb.QUERY_RESULT_TYPE_ANSWERED, answer=answer)
        except Exception as raised:  # noqa: BLE001
            error = raised
    message = f"{type(error).__name__}: {new_failure(error).message}"
    return pb.WorkflowQueryResult(result_type=pb.QUERY_RESULT_TYPE_FAILED, error_message=message)


class WorkflowTask:
    next: tuple[pb.PollWorkflowTaskQueueResponse, float] | None = None
    closing: pb.Command | None = None
    sent = 0.0
    # A new step that chooses to pause or has the option `undo`, unless the server is known to offer these.
    pausing: Activity | None = None

    def __init__(self, runs: TaskOwner, task: pb.PollWorkflowTaskQueueResponse, run_id: str) -> None:
        self.runs, self.worker, self.task, self.run_id = runs, runs.worker, task, run_id
        self.events: list[pb.HistoryEvent] = task.history.events[:]
        self.eager: dict[str, Step] = {}
        self.withdrawn: list[Operation] = []
        self.first_id: int = self.events[0].event_id if self.events else 1
        # A whole history may be another one than the cache has seen, after a restore or a deletion.
        entry = runs.cache.take(run_id)
        if entry and not (entry.started_id == task.previous_started_event_id and 1 < self.first_id <= entry.run.read_id + 3):
            entry.run.evict()
            entry = None
        self.entry = entry or Entry(runs.new_run(task.workflow_execution))

    def begin(self) -> None:
        is_partial = self.task.next_page_token or self.entry.started_id is None and self.first_id > 1
        has_reference = self.worker.channel.has_seen_reference and REFERENCE_ENCODING in self.task.SerializeToString()
        if is_partial or has_reference or self.entry.large_byte_count or self.worker.client.settings.codec:
            self.runs.after(self.load(), self.decide)
        else:
            self.decide(self.events, None)

    async def load(self) -> list[pb.HistoryEvent]:
        task, events = await self.worker.channel.decode(self.task), self.events
        if task.next_page_token:
            events += await self.runs.history(task.workflow_execution, task.next_page_token)
        if self.entry.started_id is None and self.first_id > 1:
            # The task's own events may not be stored yet.
            events[:0] = (await self.runs.history(task.workflow_execution))[: self.first_id - 1]
        events = [event for event in events if event.event_id <= task.started_event_id]
        entry, large = self.entry, self.runs.large
        unread = (event for event in events if event.event_id > entry.run.read_id)
        entry.large_byte_count = await large.load(entry.run.workflow_id, unread, entry.large_byte_count)
        await large.load_requests(entry.run.workflow_id, [*task.messages, *task.queries.values()])
        return events

    def decide(self, events: list[pb.HistoryEvent], error: BaseException | None) -> None:
        if error:
            return self.fail(error)
        task, run = self.task, self.entry.run
        try:
            first_id = self.first_id if self.entry.started_id else 1
            if len(events) != task.started_event_id - first_id + 1 or events[-1].event_id != task.started_event_id:
                raise RuntimeError("the history has a gap, as it can after a restore; the next attempt reads it again")
            self.entry.byte_count = events[-1].workflow_task_started_event_attributes.history_size_bytes
            feed(run, events, self.renew)
            run = self.entry.run
            run.room.learn(
                self.entry.byte_count, is_exact=not run.recorded or not any(one.is_work for one in run.recorded.values())
            )
            completion = self.completion(run)
        except KeyboardInterrupt:
            raise
        except BaseException as mistake:  # noqa: BLE001
            return self.fail(mistake)
        if run.parent and sends_results(run, self.closing) and not is_small(self.worker.client, completion.ByteSize()):
            self.runs.after(self.prepare_results(completion), self.send)
        elif self.worker.client.settings.codec or self.pausing or run.has_store and self.worker.channel.transfers.is_large(completion):
            self.runs.after(self.prepare(completion), self.send)
        else:
            self.send(completion, None)

    def renew(self) -> Run:
        self.entry.run = self.runs.new_run(self.task.workflow_execution)
        return self.entry.run

    def completion(self, run: Run) -> Completion:
        task, completion = self.task, Completion()
        completion.task_token = task.task_token
        if not run.has_recorded_rules:
            completion.MergeFromString(_first_fields(run.rules))
        if task.messages or run.updates.admitted or run.updates.outcomes:
            run.updates.deliver(task.messages, completion)
        if run.notes:
            completion.commands.extend(run.notes)
            run.notes.clear()
        self.closing = run.closing_command()
        if self.closing:
            self.withdrawn = list(run.open.values())
            last = [seen_marker(run, 0), self.closing]
        else:
            check_waits(run)
            if run.order:
                run.order.check_unsent(run)
            self.add_operations(run, completion)
            last = [seen_marker(run, len(run.unsent)), wait_marker(run)]
        for command in last:
            if command:
                completion.commands.append(command)
        for name in task.queries:
            completion.query_results[name].CopyFrom(query_result(run, task.queries[name]))
        return completion

    def add_operations(self, run: Run, completion: Completion) -> None:
        commands, steps, byte_count = completion.commands, self.worker.steps, 0
        for operation in list(run.unwanted.values()):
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
            if isinstance(operation, Step) and steps.reserve(operation):
                self.eager[operation.id] = operation
            if not can_pause and isinstance(operation, Activity) and (operation.is_bound or operation.on_max_attempts == "pause"):
                self.pausing = operation
            run.unsent.pop(operation.id).write(completion)
            if not is_step:
                byte_count += commands[-1].ByteSize()

    def has_room(self, open_count: int, other_step_count: int) -> bool:
        limits = self.worker.client.limits
        has_events = self.task.started_event_id + _EVENTS_OF_STEP * open_count <= HISTORY_SHARE_MAX * limits.history_events
        # The results of the other open steps may be as large as the largest so far.
        byte_count = self.entry.byte_count + other_step_count * self.entry.run.room.largest_byte_count
        return has_events and byte_count <= HISTORY_SHARE_MAX * limits.history_bytes

    def refuse_growth(self) -> None:
        self.worker.channel.spawn(self.worker.client.learn_limits())
        raise UsageError(
            f"the history has {self.task.started_event_id} events and {self.entry.byte_count} bytes, which is near its limit: raise "
            "that with 'raftoral namespace update --max-history-events' or '--max-history-bytes', and use ctx.continue_as_new"
        )

    async def prepare_results(self, completion: Completion) -> Completion:
        client, run = self.worker.client, self.entry.run
        prepared = await self.prepare(copy.deepcopy(completion) if run.has_store else completion)
        error = await lack_of_room(client, run, prepared.ByteSize())
        if error and run.has_store:
            prepared = await self.prepare(completion, moves_all=True)
            error = await lack_of_room(client, run, prepared.ByteSize())
        if error:
            raise error
        return prepared

    async def prepare(self, completion: Completion, moves_all: bool = False) -> Completion:
        if self.pausing:
            await self.worker.client.require_pauses(f"the step {self.pausing.id}", self.worker.lease, self.pausing.is_bound)
        run = self.entry.run
        # A worker of release 0.5 may take over a run of format 1, and cannot read references.
        if run.has_store and run.rules.format > 1:
            await self.runs.large.offload(run.workflow_id, completion, run.parent, moves_all)
        return await self.encode(completion) if self.worker.client.settings.codec or run.has_store else completion

    async def encode(self, completion: Completion) -> Completion:
        # The server would fail the run for a payload that is too large.
        for payload in payloads_of(await self.worker.channel.encode_inline(completion), []):
            values.check_size(payload, "an encoded value", self.worker.client.limits.payload_bytes - 16)
        for command in completion.commands if self.entry.run.has_store else ():
            values.check_size(command, "a command", self.worker.client.limits.payload_bytes)
        return completion

    def send(self, completion: Completion, error: BaseException | None) -> None:
        if error:
            return self.fail(error)
        self.sent = self.worker.loop.time()
        # Encoded messages merge when they are joined.
        common = self.runs.sticky_fields if self.runs.cache.count_max and not self.worker.is_stopping else self.runs.plain_fields
        data = completion.SerializeToString() + common
        timeout, patience = float(_COMPLETION_SECONDS), self.worker.lease
        if self.eager and self.worker.client.limits.pauses_steps:
            timeout, patience = min(timeout, max(self.worker.lease / 2, _REPEAT_SECONDS_MIN)), _REPEAT_SECONDS_MAX
        self.worker.channel.send(pb.RespondWorkflowTaskCompleted, data, self.answered, timeout, patience)

    def answered(self, error: CallError | None, answer: pb.RespondWorkflowTaskCompletedResponse) -> None:
        if error:
            if error.code == "INVALID_ARGUMENT" and "UnhandledCommand" not in error.message or error.code in _REFUSALS:
                self.worker.report(self.entry.run.workflow_id, error)
            return self.end(keeps_run=False)
        if self.runs.large.kept:
            self.runs.large.forget(self.entry.run.workflow_id)
        for task in answer.activity_tasks:
            step = self.eager.get(task.activity_id)
            self.worker.steps.take(task, self.sent, step and step.prepare(task))
        if self.withdrawn and (tickets := {one.ticket for one in self.withdrawn if isinstance(one, Step)}):
            self.worker.steps.withdraw(tickets)
        if answer.workflow_task.task_token and not self.next:
            self.next = answer.workflow_task, self.sent
        self.entry.started_id = answer.reset_history_event_id or self.task.started_event_id
        if self.closing and self.closing.HasField("complete_workflow_execution_command_attributes"):
            self.runs.release(self.run_id, self.closing.complete_workflow_execution_command_attributes.result)
        self.end(keeps_run=not self.closing)

    def fail(self, error: BaseException) -> None:
        # The server repeats a failed task at once. Later attempts are left to time out, which paces them.
        if self.task.attempt <= 1:
            report = pb.RespondWorkflowTaskFailedRequest(
                task_token=self.task.task_token, identity=self.worker.client.identity, failure=new_failure(error),
                cause=pb.WORKFLOW_TASK_FAILED_CAUSE_WORKFLOW_WORKER_UNHANDLED_FAILURE,
            )  # fmt: skip
            if isinstance(error, Mismatch):
                report.cause = pb.WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR
            self.runs.after(self.worker.client.call(pb.RespondWorkflowTaskFailed, report), lambda *_: None)
        self.worker.report(self.entry.run.workflow_id, error)
        self.end(keeps_run=False)

    def end(self, keeps_run: bool) -> None:
        self.worker.steps.release(self.eager.values())
        if keeps_run:
            self.runs.cache.put(self.run_id, self.entry)
        else:
            self.entry.run.evict()
            self.runs.release(self.run_id, None)
        self.runs.end_task(self.run_id)
