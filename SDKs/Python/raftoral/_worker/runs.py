"""Finds the run for a workflow task, a query or an attempt: in the cache, or by a replay."""

import asyncio
import time
import uuid
import weakref
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from .. import _values as values
from .._errors import log
from .._replay import internals
from .._replay.operations import Step
from .._replay.room import Room
from .._replay.run import Run
from .._replay.wakeups import Wakeup
from .._wire import schema as pb
from .._wire.messages import duration
from .._wire.names import WAKE_SIGNAL
from .cache import CACHED_BYTE_COUNT, Cache, Entry
from .copies import Copies, Search
from .decisions import Completion, Decisions, RunWorker
from .large_values import LargeValues
from .points import Points
from .stalls import Stalls, tell
from .workflow_task import WorkflowTask, query_result

if TYPE_CHECKING:
    from .spans import Spans

# The wake-ups from outside that a run's history records. Each causes a replay, which may cause the next one.
WAKEUP_COUNT_MAX = 3
# The runs whose last wake-up a worker remembers, because its signal may be late or refused.
_WOKEN_COUNT_MAX = 1_000
# Workflow tasks that a worker has at a time. Each assumed one has an attempt, so the slots bound those.
TASK_COUNT_MAX = 500
# The queries that wait for the response to one workflow task. Further ones share a replay.
HELD_QUERY_COUNT_MAX = 100
# A caller in this process asks the cluster for a result once its run has been quiet for this long.
SHORTCUT_SECONDS = 0.2


class Runs:
    makes_forecasts = False
    spans: "Spans | None" = None
    # Opens further polls. It is set while a lack of room holds them back.
    refill: Callable[[], None] | None = None

    def __init__(
        self, worker: RunWorker, cached_count: int, run_class: type[Run] = Run, byte_count: int = CACHED_BYTE_COUNT, slot_count: int = 0
    ) -> None:
        internals.check()
        self.worker, self.cache = worker, Cache(cached_count, byte_count, slot_count)
        self.run_class = run_class
        self.large = LargeValues(worker.client)
        self.points = Points()
        self.stalls = Stalls(worker)
        if worker.client.settings.is_tracing:
            from . import spans

            self.spans = spans.Spans()
        self.tasks: dict[str, Decisions] = {}
        self.real_task_count = 0
        self.wakeups: dict[str, Wakeup] = {}
        self.rooms: weakref.WeakValueDictionary[str, Room] = weakref.WeakValueDictionary()
        self.copies = Copies(self)
        self.shortcuts: dict[str, tuple[asyncio.Future[pb.Payloads | None], float]] = {}
        pinned: dict[str, Any] = {"versioning_behavior": pb.VERSIONING_BEHAVIOR_PINNED} if worker.version else {}
        self.version_fields: bytes = Completion(**worker.version, **pinned).SerializeToString()
        self.plain_fields: bytes = Completion(**worker.sender).SerializeToString() + self.version_fields
        sticky = {"worker_task_queue": worker.sticky_queue, "schedule_to_start_timeout": duration(1)}
        self.sticky_fields: bytes = (
            self.plain_fields + Completion(sticky_attributes=sticky, return_new_workflow_task=True).SerializeToString()
        )

    def free_count(self) -> int:
        return TASK_COUNT_MAX - self.real_task_count - len(self.copies.queries) - len(self.copies.searches)

    def task_room(self) -> int:
        """How many polls may be open for the runs that it has. Only open tasks count, which end by themselves."""
        return min(self.free_count(), self.cache.poll_count(self.cache.task_byte_count))

    def run_room(self) -> int:
        """How many polls may be open for further runs."""
        cache = self.cache
        run_count = cache.working_count_max - len(cache.working.entries) - len(self.tasks)
        return min(self.free_count(), run_count, cache.poll_count(cache.task_byte_count + cache.working.byte_count))

    def entry_of(self, run_id: str) -> Entry | None:
        current = self.tasks.get(run_id)
        return current.entry if current else self.cache.entries.get(run_id)

    def new_run(self, execution: pb.WorkflowExecution) -> Run:
        run = self.run_class(self.worker, execution.workflow_id)
        run.has_store = self.worker.client.settings.store is not None
        run_id = execution.run_id
        # Our own server also counts the results of other copies and workers.
        if not self.worker.client.limits.pauses_steps:
            run.room = self.rooms.setdefault(run_id, run.room)
        run.report_wakeup = lambda *woken: self.worker.loop.call_soon_threadsafe(self.report_wakeup, run_id, *woken)
        if wakeup := self.wakeups.get(run_id):
            run.recall(wakeup)
        return run

    def report_wakeup(self, run_id: str, run: Run, wakeup: Wakeup) -> None:
        """Only a workflow task can fail, so a signal asks for one."""

        def signalled(_: object, error: BaseException | None) -> None:
            if error:
                log.warning(
                    "only this log shows that the run %r waits for a fix. To tell the cluster, a worker needs the role application: %s",
                    run.workflow_id, error,
                )  # fmt: skip

        self.wakeups[run_id] = wakeup
        if len(self.wakeups) > _WOKEN_COUNT_MAX:
            del self.wakeups[next(iter(self.wakeups))]
        assert run.mistake
        self.worker.report(run.workflow_id, run.mistake)
        if run.rules.records_seen and run.wakeup_count < WAKEUP_COUNT_MAX:
            request = pb.SignalWorkflowExecutionRequest(
                workflow_execution={"workflow_id": run.workflow_id, "run_id": run_id}, signal_name=WAKE_SIGNAL,
                identity=self.worker.client.identity, request_id=str(uuid.uuid4()), input=values.pack(wakeup),
            )  # fmt: skip
            self.after(self.worker.client.call(pb.SignalWorkflowExecution, request), signalled)

    def after(self, work: Coroutine[Any, Any, Any], then: Callable[[Any, BaseException | None], None]) -> None:
        """Continues in a plain callback, where the code of a run can execute."""

        def ended(task: asyncio.Task[Any]) -> None:
            if not task.cancelled():
                then(None if task.exception() else task.result(), task.exception())

        self.worker.channel.spawn(work).add_done_callback(ended, context=self.worker.channel.context.copy())

    def take_start(self, task: pb.PollWorkflowTaskQueueResponse, sent: float) -> asyncio.Future[pb.Payloads | None]:
        future = self.worker.loop.create_future()
        self.release(run_id := task.workflow_execution.run_id, None)
        self.shortcuts[run_id] = future, sent
        self.worker.loop.call_soon(self.take, task, sent, context=self.worker.channel.context.copy())
        return future

    def release(self, run_id: str, result: pb.Payloads | None) -> None:
        if (shortcut := self.shortcuts.pop(run_id, None)) and not shortcut[0].done():
            shortcut[0].set_result(result)

    def tick(self, now: float) -> None:
        self.cache.tick(now)
        self.large.expire(now)
        if self.spans:
            self.spans.expire(time.monotonic())
        for run_id in [run_id for run_id, (_, seen) in self.shortcuts.items() if now - seen > SHORTCUT_SECONDS]:
            self.release(run_id, None)

    def take(self, task: pb.PollWorkflowTaskQueueResponse, sent: float) -> None:
        """`sent` is no later than the beginning of the task's lease."""
        run_id, now = task.workflow_execution.run_id, self.worker.loop.time()
        if task.HasField("query"):
            return self.take_query(task)
        # The pace may have halved since the call began.
        if (delay := now - sent - self.worker.task_lease) > 0 and delay > 2 * self.worker.channel.pace.seconds(now):
            return None
        if current := self.tasks.get(run_id):
            # The next task can overtake the answer to a completion.
            current.next = task, sent
        else:
            self.begin_task(begun := WorkflowTask(self, task, run_id), now)
            begun.begin()

    def begin_task(self, task: Decisions, now: float) -> None:
        self.tasks[task.run_id] = task
        self.real_task_count += type(task) is WorkflowTask
        if shortcut := self.shortcuts.get(task.run_id):
            self.shortcuts[task.run_id] = shortcut[0], now

    def end_task(self, run_id: str) -> None:
        task = self.tasks.pop(run_id)
        self.real_task_count -= type(task) is WorkflowTask
        if task.next:
            self.take(*task.next)
        if self.refill:
            self.refill()

    def give_back(self) -> None:
        for current in self.tasks.values():
            if isinstance(current, WorkflowTask):
                self.stalls.give_back(current.next[0] if current.next else current.task)

    def close(self) -> None:
        for run_id in list(self.shortcuts):
            self.release(run_id, None)
        self.cache.count_max = 0
        for key in list(self.cache.entries):
            self.cache.evict(key)

    async def history(self, execution: pb.WorkflowExecution, token: bytes = b"") -> list[pb.HistoryEvent]:
        return [event async for page in self.worker.client.pages(execution, token) for event in page.events]

    def find_step(self, task: pb.PollActivityTaskQueueResponse, then: Callable[[Step | BaseException], None]) -> None:
        """A retry may reach any worker. One that lacks the step's closure gets it from a copy of the run."""

        def search(run: Run) -> Step | None:
            step = run.open.get(task.activity_id)
            if not isinstance(step, Step) or [step.ticket] != [one.data for one in task.input.payloads]:
                return None
            room = self.rooms.setdefault(run_id, run.room)
            room.learn(run.room.byte_count, is_exact=False)
            run.room = room
            return step.prepare(task)

        run_id, wanted = task.workflow_execution.run_id, Search(task.activity_id, search, then)
        if not ((entry := self.entry_of(run_id)) and wanted.ends_in(entry.run)):
            self.copies.find_step(task.workflow_execution.workflow_id, wanted)

    def find_queried(self, task: pb.PollWorkflowTaskQueueResponse, then: Callable[[Run | None], None]) -> None:
        """A query may see a later state than the server had for it, but only one that is stored."""
        run_id, started_id = task.workflow_execution.run_id, task.previous_started_event_id
        entry, current = self.cache.entries.get(run_id), self.tasks.get(run_id)
        if task.history.events:
            then(None)
        elif current and current.sent and started_id <= current.started_id and len(current.queries) < HELD_QUERY_COUNT_MAX:
            current.queries.append(then)
        else:
            then(entry.run if entry and entry.started_id == started_id else None)

    def take_query(self, task: pb.PollWorkflowTaskQueueResponse) -> None:
        async def load() -> None:
            await self.large.load_requests(task.workflow_execution.workflow_id, [await self.worker.channel.decode(task.query)])

        async def respond(run: Run, result: pb.WorkflowQueryResult) -> None:
            try:
                await self.large.offload(run.workflow_id, result)
            except Exception as error:  # noqa: BLE001
                result = query_result(run, task.query, error)
            request = pb.RespondQueryTaskCompletedRequest(
                task_token=task.task_token, completed_type=result.result_type, error_message=result.error_message,
                query_result=result.answer if result.HasField("answer") else None,
                failure=result.failure if result.HasField("failure") else None,
            )  # fmt: skip
            await tell(self.worker.client, pb.RespondQueryTaskCompleted, request)

        def answer(run: Run, error: BaseException | None) -> None:
            self.after(respond(run, query_result(run, task.query, error)), lambda *_: None)

        def decoded(_: object, error: BaseException | None) -> None:
            def found(cached: Run | None) -> None:
                if cached:
                    answer(cached, error)
                else:
                    names = task.workflow_execution
                    self.copies.replay_for_query(names.workflow_id, names.run_id, lambda run, failure: answer(run, error or failure))

            self.find_queried(task, found)

        self.after(load(), decoded)
