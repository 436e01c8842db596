"""Checks the open runs, the states and the schedules of an app, straight from the cluster. It only reads."""

import asyncio
import contextlib
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from datetime import timedelta
from typing import Any, Protocol, TypeVar

from .._client.client import Client
from .._client.functions import Target
from .._client.objects import ObjectClass
from .._client.schedules import declared_schedule
from .._errors import CallError, UsageError, ignoring
from .._replay import internals
from .._replay.definitions import Definition
from .._replay.inputs import read_input
from .._replay.run import Run
from .._values.attributes import conditions
from .._wire import schema as pb
from .._wire.transfers import survey
from .report import Finding, Report, describe
from .verdicts import ENDS, Code, LaterMismatch, Replayer

# The histories or states that are in memory at a time.
CONCURRENCY = 8
_PAGE_ITEM_COUNT = 1_000
_PROGRESS_SECONDS = 2
T = TypeVar("T")


class _App(Code, Protocol):
    _build: str | None
    _schedules: dict[str, str | timedelta]

    @property
    def _functions(self) -> Mapping[str, Target]: ...
    @property
    def _objects(self) -> Mapping[str, ObjectClass[Any]]: ...


def _open_runs(app: _App) -> str:
    """Runs that are pinned to another build never meet this code."""
    unpinned = ["TemporalWorkflowVersioningBehavior IS NULL", "TemporalWorkflowVersioningBehavior != 'Pinned'"]
    own = conditions({"TemporalWorkerDeploymentVersion": f"{app.queue}:{app._build}"}) if app._build else []
    return f"{conditions({'TaskQueue': app.queue})[0]} AND CloseTime IS NULL AND ({' OR '.join(unpinned + own)})"


class _Check:
    def __init__(self, app: _App, client: Client, queues: Collection[str]) -> None:
        self.app, self.client = app, client
        self.replayer, self.report = Replayer(app, client, queues), Report()
        self.replayer.on_changed_wait = self.note_changed_wait
        self.run_count = self.state_count = self.schedule_count = self.listed_count = 0
        self.shown = time.monotonic()

    async def everything(self) -> None:
        self.check_declarations()
        query = _open_runs(self.app)
        self.listed_count = (await self.client.call(pb.CountWorkflowExecutions, pb.CountWorkflowExecutionsRequest(query=query))).count
        await self.each(self.runs(query), self.check_run)
        await self.each(self.keys(), self.check_state)
        await self.each(self.schedules(), self.check_schedule)
        await self.find_missing_classes()

    async def runs(self, query: str) -> AsyncIterator[Sequence[pb.WorkflowExecutionInfo]]:
        request = pb.ListWorkflowExecutionsRequest(query=query, page_size=_PAGE_ITEM_COUNT)
        while True:
            page = await self.client.call(pb.ListWorkflowExecutions, request)
            yield page.executions
            if not page.next_page_token:
                return
            request.next_page_token = page.next_page_token

    async def keys(self) -> AsyncIterator[list[tuple[ObjectClass[Any], str]]]:
        for objects in self.app._objects.values():
            async for page in objects._pages(self.client, ""):
                yield [(objects, key) for key in page]

    async def schedules(self) -> AsyncIterator[list[str]]:
        request = pb.ListSchedulesRequest(namespace=self.client.settings.namespace, maximum_page_size=_PAGE_ITEM_COUNT)
        while True:
            # The memos stay encoded, because other apps may have other codecs.
            page = await self.client.channel.exchange(pb.ListSchedules, request)
            yield [one.schedule_id for one in page.schedules]
            if not page.next_page_token:
                return
            request.next_page_token = page.next_page_token

    async def each(self, pages: AsyncIterator[Sequence[T]], check: Callable[[T], Awaitable[None]]) -> None:
        async def take_turns() -> None:
            for item in items:
                await check(item)
                if time.monotonic() - self.shown >= _PROGRESS_SECONDS:
                    self.shown = time.monotonic()
                    print(f"{self.run_count} of {self.listed_count} runs, {self.state_count} states", file=sys.stderr, flush=True)

        async for page in pages:
            items = iter(page)
            try:
                async with asyncio.TaskGroup() as group:
                    for _ in range(CONCURRENCY):
                        group.create_task(take_turns())
            except ExceptionGroup as errors:
                raise errors.exceptions[0] from None

    def note_unread(self, subject: str, name: str, error: Exception) -> None:
        """Without the cluster or the store, each further item would wait in vain."""
        if isinstance(error, CallError) and error.code in ("UNAVAILABLE", "DEADLINE_EXCEEDED"):
            raise error
        self.report.add(Finding.UNCHECKED, subject, name, error)

    def note_changed_wait(self, run: Run, change: str) -> None:
        self.report.add(Finding.CHANGES_WAIT, f"runs of {run.function.name}", run.workflow_id, change)

    async def check_run(self, listed: pb.WorkflowExecutionInfo) -> None:
        client, workflow_id, subject = self.client, listed.execution.workflow_id, f"runs of {listed.type.name}"
        try:
            events = await self.history(workflow_id)
            await client.channel.transfers.fetch(survey(events), client.settings.timeout)
        except Exception as error:  # noqa: BLE001
            return self.note_unread(subject, workflow_id, error)
        if not events:
            return None
        if stall := await self.verdict(workflow_id, events):
            self.report.add(Finding.STALLS_LATER if isinstance(stall, LaterMismatch) else Finding.STALLS, subject, workflow_id, stall)
        self.run_count += 1

    def verdict(self, workflow_id: str, events: list[pb.HistoryEvent]) -> asyncio.Future[BaseException | None]:
        """The code of a run can execute only in a plain callback."""

        def replay() -> None:
            if not future.cancelled():
                future.set_result(self.replayer.verdict(workflow_id, events))

        future: asyncio.Future[BaseException | None] = self.client.channel.loop.create_future()
        self.client.channel.loop.call_soon(replay)
        return future

    async def history(self, workflow_id: str) -> list[pb.HistoryEvent]:
        """That of the id's newest run, which may have continued the listed one. It is empty if that has ended meanwhile."""
        try:
            events = [event async for page in self.client.pages(pb.WorkflowExecution(workflow_id=workflow_id)) for event in page.events]
            await self.follow_moves(workflow_id, events)
        except CallError as error:
            if error.code != "NOT_FOUND":
                raise
            return []
        is_own = events[0].workflow_execution_started_event_attributes.task_queue.name == self.app.queue
        return events if is_own and events[-1].event_type not in ENDS else []

    async def follow_moves(self, workflow_id: str, events: list[pb.HistoryEvent]) -> None:
        """Gives the events of open steps their present queues, because no event records that an operator has moved one."""
        steps = {step.activity_id: step for event in events if (step := event.activity_task_scheduled_event_attributes).activity_id}
        for pending in (await self.client.describe(workflow_id)).pending_activities if steps else ():
            if pending.activity_id in steps:
                steps[pending.activity_id].task_queue.name = pending.activity_options.task_queue.name

    async def check_state(self, item: tuple[ObjectClass[Any], str]) -> None:
        objects, key = item
        subject = f"states of {objects.name}"
        try:
            stored = await objects._fetch(self.client, key)
        except Exception as error:  # noqa: BLE001
            return self.note_unread(subject, key, error)
        try:
            objects._state.read(stored)
        except Exception as error:  # noqa: BLE001
            self.report.add(Finding.STALLS, subject, key, error)
        self.state_count += 1

    def check_declarations(self) -> None:
        """No worker starts with a declaration that is refused."""
        for name, when in self.app._schedules.items():
            try:
                declared_schedule(self.app._functions[name], when)
            except UsageError as error:
                self.report.add(Finding.STALLS, f"schedules of {name}", f"{self.app.queue}/{name}", error)

    async def check_schedule(self, id: str) -> None:
        """A paused schedule counts, too."""
        request = pb.DescribeScheduleRequest(namespace=self.client.settings.namespace, schedule_id=id)
        try:
            action = pb.NewWorkflowExecutionInfo()
            with ignoring("NOT_FOUND"):
                action = (await self.client.channel.exchange(pb.DescribeSchedule, request)).schedule.action.start_workflow
            if action.task_queue.name != self.app.queue:
                return None
            arguments = await self.client.decoded(action.input)
        except Exception as error:  # noqa: BLE001
            return self.note_unread("schedules", id, error)
        try:
            if isinstance(function := self.app._function(action.workflow_type.name), Definition):
                read_input(function, function._rules, arguments)
        except Exception as error:  # noqa: BLE001
            self.report.add(Finding.STALLS, f"schedules of {action.workflow_type.name}", id, error)
        self.schedule_count += 1

    async def find_missing_classes(self) -> None:
        """The list has the keys of a class together."""
        request, name, is_missing = pb.ListObjectsRequest(page_size=_PAGE_ITEM_COUNT), "", False
        reason = "No call of this code reaches these states. If you have renamed the class, give app.object its former name"
        while self.client.limits.has_objects:
            page = await self.client.call(pb.ListObjects, request)
            for one in page.objects:
                if one.object_class != name:
                    name = one.object_class
                    is_missing = name not in self.app._objects and await self.may_have_served(name)
                if is_missing:
                    self.report.add(Finding.LACKS_CLASS, f"states of {name}", one.key, reason)
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token

    async def may_have_served(self, class_name: str) -> bool:
        """A state does not say which app has stored it, but a call of its class does. All calls may have expired."""
        request = pb.ListWorkflowExecutionsRequest(namespace=self.client.settings.namespace, page_size=1)
        request.query = conditions({"WorkflowType": class_name})[0]
        while True:
            page = await self.client.channel.exchange(pb.ListWorkflowExecutions, request)
            if page.executions or not page.next_page_token:
                return all(call.task_queue == self.app.queue for call in page.executions)
            request.next_page_token = page.next_page_token


async def check_cluster(app: _App, client: Client, queues: Collection[str]) -> int:
    """Opens and closes the client, prints the report, and returns the exit code."""
    internals.check()
    check, settings = _Check(app, client, queues), client.settings
    place = f"'{app.queue}' in the namespace '{settings.namespace}' at {settings.addresses[0][0]}:{settings.addresses[0][1]}"
    ending = None
    with contextlib.closing(client.channel):
        try:
            await client.open()
            await check.everything()
        except Exception as error:  # noqa: BLE001
            ending = f"The check of {place} could not finish, after {check.run_count} runs and {check.state_count} states: {describe(error)}"
    report = check.report
    schedules = f", and {check.schedule_count} schedules" if check.schedule_count else ""
    checked = f"Checked {check.run_count} runs and {check.state_count} states of {place}{schedules}: {report.summary()}."
    print(*report.paragraphs(), ending or checked, sep="\n")
    return Finding.UNCHECKED.value[0] if ending and not report.counts[Finding.STALLS] else report.exit_code
