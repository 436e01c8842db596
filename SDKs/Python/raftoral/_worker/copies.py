"""The copies of runs, which answer queries and supply the bodies of steps where a worker lacks the run itself."""

from collections.abc import Callable
from typing import NamedTuple

from .._errors import UsageError
from .._replay.follower import Follower, decided, fingerprint
from .._replay.history import feed
from .._replay.operations import Step
from .._replay.run import Run
from .._wire import schema as pb
from .cache import Entry
from .decisions import TaskOwner

# The workflow tasks on the first page of a history that is read backwards, and on further ones.
_FIRST_TASK_COUNT, _FURTHER_TASK_COUNT = 3, 64

# Gets a run or an error, from a plain callback.
Replayed = Callable[[Run, BaseException | None], None]


class Search(NamedTuple):
    activity_id: str
    find: Callable[[Run], Step | None]
    then: Callable[[Step | BaseException], None]

    def ends_in(self, run: Run) -> bool:
        if step := self.find(run):
            self.then(step)
        return step is not None


class _Reading(NamedTuple):
    events: list[pb.HistoryEvent]
    # Of the last one.
    fingerprint: bytes
    # These two include the events before. The third is of the later events, which are left out.
    byte_count: int
    large_byte_count: int
    undecided_byte_count: int


def _key(workflow_id: str) -> str:
    return f"copy {workflow_id}"


class Copies:
    def __init__(self, runs: TaskOwner) -> None:
        self.runs, self.cache, self.worker = runs, runs.cache, runs.worker
        # While a history is being read: the queries and the attempts that have come since, and need a later one.
        self.queries: dict[tuple[str, str], list[Replayed]] = {}
        self.searches: dict[str, list[Search]] = {}

    def replay_for_query(self, workflow_id: str, run_id: str, then: Replayed) -> None:
        """Makes a copy from a history that is read after this call. Callers share it."""
        if (waiting := self.queries.get((workflow_id, run_id))) is None:
            self.begin_queries(workflow_id, run_id, [then])
        else:
            waiting.append(then)

    def begin_queries(self, workflow_id: str, run_id: str, callers: list[Replayed]) -> None:
        async def load() -> _Reading:
            events = await self.runs.history(pb.WorkflowExecution(workflow_id=workflow_id, run_id=run_id))
            await self.runs.large.load(workflow_id, events)
            return _Reading(events, b"", 0, 0, 0)

        def loaded(reading: _Reading, error: BaseException | None) -> None:
            entry, error = self.replay(workflow_id, reading, error)
            for caller in callers:
                caller(entry.run, error)
            entry.run.evict()
            if later := self.queries.pop((workflow_id, run_id)):
                self.begin_queries(workflow_id, run_id, later)

        self.queries[workflow_id, run_id] = []
        self.runs.after(load(), loaded)

    def replay(self, workflow_id: str, reading: _Reading, error: BaseException | None) -> tuple[Entry, BaseException | None]:
        entry = Entry(copy := Run(self.worker, workflow_id))
        copy.is_copy = True
        copy.has_store = self.worker.client.settings.store is not None
        try:
            if not error:
                audit = feed(copy, reading.events)
                self.note_read(entry, reading)
                if audit and (follower := Follower(copy, audit, reading.fingerprint)).is_exact():
                    entry.follower = follower
        except KeyboardInterrupt:
            raise
        except BaseException as mistake:  # noqa: BLE001
            error = mistake
        return entry, error

    def note_read(self, entry: Entry, reading: _Reading) -> None:
        entry.byte_count, entry.large_byte_count = reading.byte_count, reading.large_byte_count
        entry.run.room.learn(reading.byte_count + reading.undecided_byte_count, is_exact=False)

    def find_step(self, workflow_id: str, search: Search) -> None:
        """After a repair a task names the former run, but its step is open in the current one. So copies are of that."""
        if self.ends_in_cache(workflow_id, search):
            return
        if workflow_id in self.searches:
            self.searches[workflow_id].append(search)
        else:
            self.begin_searches(workflow_id, [search])

    def ends_in_cache(self, workflow_id: str, search: Search) -> bool:
        entry = self.cache.entries.get(_key(workflow_id))
        return entry is not None and search.ends_in(entry.run)

    def begin_searches(self, workflow_id: str, searches: list[Search]) -> None:
        self.searches[workflow_id] = []
        entry = self.cache.entries.get(_key(workflow_id))
        if entry and entry.follower and self.worker.client.is_raftoral:
            self.search_by_advance(workflow_id, entry, entry.follower, searches)
        else:
            self.search_by_replay(workflow_id, searches)

    def end_searches(self, workflow_id: str) -> None:
        if later := [one for one in self.searches.pop(workflow_id) if not self.ends_in_cache(workflow_id, one)]:
            self.begin_searches(workflow_id, later)

    def keep(self, entry: Entry) -> None:
        if any(isinstance(one, Step) for one in entry.run.recorded.values()):
            self.cache.put(_key(entry.run.workflow_id), entry)
        else:
            entry.run.evict()

    async def read(self, workflow_id: str, events: list[pb.HistoryEvent], byte_count: int = 0, large_byte_count: int = 0) -> _Reading:
        """The counts are of the events before these."""
        part = decided(events) or events
        sizes, last = [event.ByteSize() for event in events], fingerprint(part[-1])
        large_byte_count = await self.runs.large.load(workflow_id, part, large_byte_count)
        return _Reading(part, last, byte_count + sum(sizes[: len(part)]), large_byte_count, sum(sizes[len(part) :]))

    def search_by_replay(self, workflow_id: str, searches: list[Search]) -> None:
        async def load() -> _Reading:
            return await self.read(workflow_id, await self.runs.history(pb.WorkflowExecution(workflow_id=workflow_id)))

        def loaded(reading: _Reading, error: BaseException | None) -> None:
            entry, error = self.replay(workflow_id, reading, error)
            for one in searches:
                # The closure of code that does not fit may hold another value than the run has seen.
                if error and entry.run.rules.checks_replay or not one.ends_in(entry.run):
                    one.then(error or UsageError(f"{one.activity_id} is no open step: give Temporal's activities another queue"))
            if error:
                entry.run.evict()
            else:
                self.keep(entry)
            self.end_searches(workflow_id)

        self.runs.after(load(), loaded)

    def search_by_advance(self, workflow_id: str, entry: Entry, follower: Follower, searches: list[Search]) -> None:
        """It refuses no attempt. Whatever goes wrong, a replay has the last word."""

        async def load() -> _Reading | None:
            events = await self.events_from(workflow_id, entry.run.read_id)
            if not decided(events[1:]) or fingerprint(events[0]) != follower.last:
                return None
            return await self.read(workflow_id, events[1:], entry.byte_count, entry.large_byte_count)

        def loaded(reading: _Reading | None, _: BaseException | None) -> None:
            missed = searches
            if reading and self.cache.entries.get(_key(workflow_id)) is entry:
                self.cache.take(_key(workflow_id))
                if self.advance(follower, reading):
                    self.note_read(entry, reading)
                    missed = [one for one in searches if not one.ends_in(entry.run)]
                    self.keep(entry)
                else:
                    entry.run.evict()
            if missed:
                self.search_by_replay(workflow_id, missed)
            else:
                self.end_searches(workflow_id)

        self.runs.after(load(), loaded)

    def advance(self, follower: Follower, reading: _Reading) -> bool:
        try:
            return follower.advance(reading.events, reading.fingerprint)
        except KeyboardInterrupt:
            raise
        except BaseException:  # noqa: BLE001
            return False

    async def events_from(self, workflow_id: str, first_id: int) -> list[pb.HistoryEvent]:
        """Of the current run. A server can begin a page only at either end of a history."""
        request = pb.GetWorkflowExecutionHistoryReverseRequest(execution={"workflow_id": workflow_id}, maximum_page_size=_FIRST_TASK_COUNT)
        events: list[pb.HistoryEvent] = []
        while True:
            page = await self.worker.client.call(pb.GetWorkflowExecutionHistoryReverse, request)
            events += page.history.events
            if not page.next_page_token or events and events[-1].event_id <= first_id:
                return [event for event in reversed(events) if event.event_id >= first_id]
            request.next_page_token, request.maximum_page_size = page.next_page_token, _FURTHER_TASK_COUNT
