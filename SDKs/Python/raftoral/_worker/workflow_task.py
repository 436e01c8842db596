"""One workflow task: its events go to the run, and the commands that the history lacks go back."""

import copy
import functools
import time

from .. import _values as values
from .._errors import CallError
from .._replay.history import feed
from .._replay.run import Run
from .._replay.waits import STACK_QUERY, stack_trace
from .._values import Rules, new_failure
from .._wire import schema as pb
from .._wire.codec import move_texts, payloads_of, readable_text
from .._wire.messages import check_size, field
from .._wire.references import REFERENCE_ENCODING
from .cache import Entry
from .decisions import COMPLETION_SECONDS, Completion, Decisions, TaskOwner, repeat_seconds
from .map_results import lack_of_room

# A completion with eager attempts is repeated through an outage of this length.
_REPEAT_SECONDS_MAX = 600
_REFUSALS = "PERMISSION_DENIED", "OUT_OF_RANGE"
_TOKEN = Completion.DESCRIPTOR.fields_by_name["task_token"].number


@functools.cache
def _first_fields(rules: Rules) -> bytes:
    return Completion(sdk_metadata={"sdk_name": "raftoral-python", "lang_used_flags": rules.flags}).SerializeToString()


def query_result(run: Run, query: pb.WorkflowQuery, error: BaseException | None = None) -> pb.WorkflowQueryResult:
    if not error:
        try:
            asks_for_stack = query.query_type == STACK_QUERY and STACK_QUERY not in run.queries
            answer = values.pack(stack_trace(run)) if asks_for_stack else run.answer(query)
            return pb.WorkflowQueryResult(result_type=pb.QUERY_RESULT_TYPE_ANSWERED, answer=answer)
        except Exception as raised:  # noqa: BLE001
            error = raised
    message = f"{type(error).__name__}: {new_failure(error).message}"
    failure = move_texts(pb.Failure(message=message), f"{type(error).__name__}: {readable_text(error)}") if run.codec else None
    return pb.WorkflowQueryResult(result_type=pb.QUERY_RESULT_TYPE_FAILED, error_message=failure.message if failure else message, failure=failure)


class WorkflowTask(Decisions):
    def __init__(self, runs: TaskOwner, task: pb.PollWorkflowTaskQueueResponse, run_id: str) -> None:
        self.task = task
        self.events: list[pb.HistoryEvent] = task.history.events[:]
        self.first_id: int = self.events[0].event_id if self.events else 1
        # A whole history may be another one than the cache has seen, after a restore or a deletion.
        entry = runs.cache.take(run_id)
        if entry and not (entry.started_id == task.previous_started_event_id and 1 < self.first_id <= entry.run.read_id + 3):
            entry.run.evict()
            entry = None
        if not entry:
            entry = Entry(runs.new_run(task.workflow_execution), size=self.history_byte_count())
            runs.cache.polled_byte_count = max(runs.cache.polled_byte_count, min(entry.size, runs.cache.quarter))
        Decisions.__init__(self, runs, run_id, entry, task.started_event_id)

    def history_byte_count(self) -> int:
        """Only the last page tells it. The others are assumed to be like the first."""
        if not self.events:
            return 0
        if self.task.next_page_token:
            return self.task.ByteSize() * self.task.started_event_id // len(self.events)
        return self.events[-1].workflow_task_started_event_attributes.history_size_bytes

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
        task, run, began = self.task, self.entry.run, time.monotonic()
        run.needs_real_task = False
        try:
            first_id = self.first_id if self.entry.started_id else 1
            if len(events) != self.started_id - first_id + 1 or events[-1].event_id != self.started_id:
                raise RuntimeError("the history has a gap, as it can after a restore; the next attempt reads it again")
            self.entry.byte_count = events[-1].workflow_task_started_event_attributes.history_size_bytes
            if self.runs.spans:
                self.runs.spans.enter(self.run_id, self.entry, events)
            feed(run, events)
            run.room.learn(self.entry.byte_count, is_exact=not run.has_recorded_work())
            completion = self.completion(run)
        except KeyboardInterrupt:
            raise
        except BaseException as mistake:  # noqa: BLE001
            return self.fail(mistake)
        if (forecast := self.entry.forecast) and forecast.is_met_by(events) and not task.messages:
            point = self.runs.points.after(forecast.step)
            point.note_code(run, time.monotonic() - began)
            if not self.can_travel(completion, len(completion) if isinstance(completion, bytes) else completion.ByteSize()):
                point.back_off()
        if isinstance(completion, bytes) or self.is_ready(completion):
            self.send(completion, None)
        else:
            self.runs.after((self.prepare_results if self.needs_room_in_parent(completion) else self.prepare)(completion), self.send)

    def completion(self, run: Run) -> Completion | bytes:
        task, updates = self.task, run.updates
        fields = field(_TOKEN, task.task_token)
        if not run.has_recorded_rules:
            fields += _first_fields(run.rules)
        has_updates = task.messages or updates.admitted or updates.outcomes
        if not has_updates and not task.queries and (commands := self.usual_commands(run)) is not None:
            return fields + commands
        completion = Completion.FromString(fields)
        if has_updates:
            run.message_id = self.started_id
            run.updates.deliver(task.messages, completion)
        self.add_commands(run, completion)
        for name in task.queries:
            completion.query_results[name].CopyFrom(query_result(run, task.queries[name]))
        return completion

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
        if self.calling:
            await self.worker.client.require_objects(f"'{self.calling.callee.object_id}'", self.worker.lease)
        if self.bound:
            await self.worker.client.require_undo(self.bound.id, self.worker.lease)
        run = self.entry.run
        if run.has_store and run.rules.has_references:
            await self.runs.large.offload(run.workflow_id, completion, run.parent, moves_all)
        if not (self.worker.client.settings.codec or run.has_store):
            return completion
        # The server would fail the run for a payload that is too large.
        for payload in payloads_of(await self.worker.channel.encode(completion, run.rules.has_full_codec), []):
            check_size(payload, "an encoded value", self.worker.client.limits.payload_bytes - 16)
        for command in completion.commands if self.entry.run.has_store else ():
            check_size(command, "a command", self.worker.client.limits.payload_bytes)
        return completion

    def send(self, completion: Completion | bytes, error: BaseException | None) -> None:
        if error:
            return self.fail(error)
        # Encoded messages merge when they are joined.
        common = self.runs.sticky_fields if self.runs.cache.count_max and not self.worker.is_stopping else self.runs.plain_fields
        data = (completion if isinstance(completion, bytes) else completion.SerializeToString()) + common
        self.note_sent(completion, len(data))
        # The garbage collector would visit them while the call is under way.
        self.events.clear()
        timeout, patience = COMPLETION_SECONDS, self.worker.lease
        if self.eager and self.worker.client.limits.pauses_steps:
            timeout, patience = repeat_seconds(self.worker.lease), _REPEAT_SECONDS_MAX
        self.worker.channel.send(pb.RespondWorkflowTaskCompleted, data, self.answered, timeout, patience)

    def answered(self, error: CallError | None, answer: pb.RespondWorkflowTaskCompletedResponse) -> None:
        if error:
            if error.code in _REFUSALS:
                return self.fail(error)
            may_have_raced = self.closing is not None and not self.runs.stalls.repeats_refusal(self.run_id, self.task.attempt)
            if error.code == "INVALID_ARGUMENT" and not may_have_raced:
                self.worker.report(self.entry.run.workflow_id, error)
            return self.end(keeps_run=False)
        if not self.next and answer.HasField("workflow_task") and (task := answer.workflow_task).task_token:
            self.next = task, self.sent
        self.accept(answer.activity_tasks[:], answer.reset_history_event_id or self.started_id)

    def fail(self, error: BaseException) -> None:
        self.runs.stalls.report(self.task, error)
        self.worker.report(self.entry.run.workflow_id, error)
        self.end(keeps_run=False)
