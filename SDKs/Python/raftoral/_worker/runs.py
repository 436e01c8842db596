"""Finds the run for a workflow task, a query or an attempt: in the cache, or by a replay."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from .._errors import UsageError
from .._replay.events import feed
from .._replay.operations import Step
from .._replay.run import Run
from .._wire.messages import Message, duration, enum_value
from .cache import Cache, Entry
from .turn import COMPLETE, Turn, query_result

if TYPE_CHECKING:
    from .worker import Worker

# Workflow tasks that a worker has at a time.
TURN_COUNT_MAX = 500
# A caller in this process asks the cluster for a result once its run has been quiet for this long.
SHORTCUT_SECONDS = 0.2

# Gets a run or an error, from a plain callback.
Replayed = Callable[[Run, BaseException | None], None]


class Runs:
    def __init__(self, worker: "Worker", cached_count: int) -> None:
        self.worker, self.cache = worker, Cache(cached_count)
        self.turns: dict[str, Turn] = {}
        self.tasks = self.turns
        # Those who wait for the next replay of a run, while one is under way.
        self.replays: dict[tuple[str, str], list[Replayed]] = {}
        self.shortcuts: dict[str, tuple[asyncio.Future[Message], float]] = {}
        pinned = {"versioning_behavior": enum_value("VERSIONING_BEHAVIOR_PINNED")} if worker.version else {}
        self.plain_fields: bytes = COMPLETE.request(**worker.sender, **worker.version, **pinned).SerializeToString()
        sticky = {"worker_task_queue": worker.sticky_queue, "schedule_to_start_timeout": duration(1)}
        self.sticky_fields: bytes = (
            self.plain_fields + COMPLETE.request(sticky_attributes=sticky, return_new_workflow_task=True).SerializeToString()
        )

    def free_count(self) -> int:
        return TURN_COUNT_MAX - len(self.turns) - len(self.replays)

    def after(self, work: Coroutine[Any, Any, Any], then: Callable[[Any, BaseException | None], None]) -> None:
        """Continues in a plain callback, where the code of a run can execute."""

        def ended(task: asyncio.Task[Any]) -> None:
            if not task.cancelled():
                then(None if task.exception() else task.result(), task.exception())

        self.worker.channel.spawn(work).add_done_callback(ended)

    def take_start(self, task: Message, sent: float) -> asyncio.Future[Message]:
        future = self.worker.loop.create_future()
        self.release(task.workflow_execution.run_id, None)
        self.shortcuts[task.workflow_execution.run_id] = future, sent
        self.worker.loop.call_soon(self.take, task, sent)
        return future

    def release(self, run_id: str, result: Message) -> None:
        if (shortcut := self.shortcuts.pop(run_id, None)) and not shortcut[0].done():
            shortcut[0].set_result(result)

    def tick(self, now: float) -> None:
        for run_id in [run_id for run_id, (_, seen) in self.shortcuts.items() if now - seen > SHORTCUT_SECONDS]:
            self.release(run_id, None)

    def take(self, task: Message, sent: float) -> None:
        """`sent` is no later than the beginning of the task's lease."""
        run_id, now = task.workflow_execution.run_id, self.worker.loop.time()
        if task.HasField("query"):
            return self.take_query(task)
        if now - sent > self.worker.lease:
            return None
        if shortcut := self.shortcuts.get(run_id):
            self.shortcuts[run_id] = shortcut[0], now
        if turn := self.turns.get(run_id):
            # The next task can overtake the answer to a completion.
            turn.next = task, sent
        else:
            self.turns[run_id] = turn = Turn(self, task, run_id)
            turn.begin()

    def close(self) -> None:
        for run_id in list(self.shortcuts):
            self.release(run_id, None)
        self.cache.count_max = 0
        for key in list(self.cache.entries):
            self.cache.evict(key)

    async def history(self, execution: Message, token: bytes = b"") -> list[Message]:
        return [event async for page in self.worker.client.pages(execution, token) for event in page.events]

    def replay(self, workflow_id: str, run_id: str, then: Replayed) -> None:
        """Makes a copy of the run from a history that is read after this call. Callers share it."""
        if (waiting := self.replays.get((workflow_id, run_id))) is None:
            self.begin_replay(workflow_id, run_id, [then])
        else:
            waiting.append(then)

    def begin_replay(self, workflow_id: str, run_id: str, callers: list[Replayed]) -> None:
        def loaded(events: list[Message], error: BaseException | None) -> None:
            copy = Run(self.worker, workflow_id)
            copy.is_copy = True
            try:
                if not error:
                    feed(copy, events)
            except Exception as mistake:  # noqa: BLE001
                error = mistake
            for caller in callers:
                caller(copy, error)
            if error or not any(isinstance(one, Step) for one in copy.recorded.values()):
                copy.evict()
            else:
                self.cache.put(f"copy {workflow_id}", Entry(copy, sum(event.ByteSize() for event in events)))
            if later := self.replays.pop((workflow_id, run_id)):
                self.begin_replay(workflow_id, run_id, later)

        self.replays[workflow_id, run_id] = []
        self.after(self.history({"workflow_id": workflow_id, "run_id": run_id}), loaded)

    def find_step(self, task: Message, then: Callable[[Step | BaseException], None]) -> None:
        """A retry may reach any worker. One that lacks the step's closure gets it by a replay."""

        def search(run: Run) -> Step | None:
            step = run.open.get(task.activity_id)
            return step if isinstance(step, Step) and [step.ticket] == [one.data for one in task.input.payloads] else None

        def replayed(run: Run, error: BaseException | None) -> None:
            then(
                search(run)
                or error
                or UsageError(f"{task.activity_id} is no open step: give Temporal's activities another queue")
            )

        workflow_id, run_id = task.workflow_execution.workflow_id, task.workflow_execution.run_id
        turn = self.turns.get(run_id)
        for entry in turn.entry if turn else self.cache.entries.get(run_id), self.cache.entries.get(f"copy {workflow_id}"):
            if entry and (step := search(entry.run)):
                return then(step)
        # After a repair the task names the former run, but its step is open in the current one.
        self.replay(workflow_id, "", replayed)

    def take_query(self, task: Message) -> None:
        async def send(result: dict[str, Any]) -> None:
            fields = {"query_result": result.get("answer"), "error_message": result.get("error_message")}
            await self.worker.client.ask(
                "RespondQueryTaskCompleted", task_token=task.task_token, completed_type=result["result_type"], **fields
            )

        def answer(run: Run, error: BaseException | None) -> None:
            self.after(send(query_result(run, task.query, error)), lambda *_: None)

        def decoded(_: object, error: BaseException | None) -> None:
            entry, events = self.cache.entries.get(task.workflow_execution.run_id), task.history.events
            if entry and not events and entry.started_id == task.previous_started_event_id:
                answer(entry.run, error)
            else:
                names = task.workflow_execution
                self.replay(names.workflow_id, names.run_id, lambda run, failure: answer(run, error or failure))

        self.after(self.worker.channel.decode(task.query), decoded)
