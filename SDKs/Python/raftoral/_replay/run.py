"""The state of one run in a worker: its tasks, its open operations, and the commands that its history lacks."""

import asyncio
import collections
import contextvars
import functools
import hashlib
import json
import uuid
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol, cast

from .._errors import UsageError, business_failure
from .._wire import values
from .._wire.codec import KEYS_HEADER, SIGNALS_HEADER, TRACE_HEADER
from .._wire.failures import failure_of
from .._wire.messages import Message, Payloads, command, duration, enum_value, message_type
from .._wire.rules import FORMAT_1
from .ids import StepIDs
from .loop import IO_REMEDY, Future, RunLoop, Task, scopes
from .operations import Operation, Timer
from .updates import Updates

if TYPE_CHECKING:
    from .._app import Function
    from .saga import Saga

_Header = message_type("common.v1.Header")


def digest(arguments: Message) -> str:
    return hashlib.sha256(arguments.SerializeToString(deterministic=True)).hexdigest()


class Host(Protocol):
    """What a run needs of its worker."""

    lease: float
    # Hears the id and the arguments of each step and child, also in a replay.
    observer: Callable[["Run", str, object], None] | None

    def function(self, name: str) -> "Function[..., Any]": ...
    def check_payload(self, message: Message, what: str) -> None: ...


class ContinueAsNew(BaseException):
    """Carries the arguments of the next run."""


class Run(RunLoop):
    function: "Function[..., Any]"
    main: Task
    # Its keys derive from this: the run that resets and repairs have started from, or what its parent or predecessor has chosen.
    original_id: str
    queue: str
    # A copy only answers queries and supplies the bodies of steps.
    is_copy = False
    rules = FORMAT_1
    # The attempts that use its closures.
    hold_count = 0
    is_eviction_due = False
    # The size of its history, with the results that are on their way there.
    byte_count = 0

    def __init__(self, host: Host, workflow_id: str) -> None:
        super().__init__(workflow_id)
        self.host, self.workflow_id = host, workflow_id
        self.step_ids, self.updates = StepIDs(), Updates(self)
        self.counts: dict[str, int] = {}
        self.open: dict[str, Operation] = {}
        self.unsent: dict[str, Operation] = {}
        self.unwanted: dict[str, Operation] = {}
        self.recorded: dict[int, Operation] = {}
        # Commands that nothing waits for: patches and search attributes.
        self.notes: list[Message] = []
        self.signals: dict[str, collections.deque[Message]] = collections.defaultdict(collections.deque)
        self.receivers: dict[str, list[Future]] = collections.defaultdict(list)
        self.queries: dict[str, Callable[..., Any]] = {}
        self.patches: dict[str, bool] = {}
        # Those whose block or compensations have not ended, with their tasks.
        self.sagas: dict[object, Task] = {}
        self.header: Message = None
        # The last one that has woken the code.
        self.event: Message = None
        self.latest_time = 0.0
        self.is_replaying = self.is_cancel_requested = False
        # The server's advice to continue as new: in the last workflow task that has started, and as the code sees it.
        self.is_long = self.seems_long = False
        # The last event that it has read, apart from those of a workflow task that the server may discard.
        self.read_id = 0

    def start(self, started: Message, make_context: Callable[["Run"], object]) -> None:
        self.function = self.host.function(started.workflow_type.name)
        self.original_id, self.queue = started.original_execution_run_id, started.task_queue.name
        if fields := started.header.fields:
            if TRACE_HEADER in fields:
                self.header = _Header(fields={TRACE_HEADER: fields[TRACE_HEADER]})
            # A retry, a cron schedule and a copied start repeat the headers of another run.
            is_fresh = started.initiator in (0, enum_value("CONTINUE_AS_NEW_INITIATOR_WORKFLOW"))
            is_own = is_fresh and (started.continued_execution_run_id or started.parent_initiated_event_id)
            if is_own and KEYS_HEADER in fields:
                self.original_id = values.take(fields[KEYS_HEADER])
            if is_own and SIGNALS_HEADER in fields:
                carried = Payloads.FromString(fields[SIGNALS_HEADER].data).payloads
                for name, payload in zip(json.loads(carried[0].data), carried[1:], strict=True):
                    self.signals[name].append(Payloads(payloads=[payload]))
        body = self.function._body(make_context(self), *self.function._parameters.unpack(started.input))
        self.main = self.create_task(body, context=contextvars.Context())

    def settle(self) -> None:
        super().settle()
        # A branch that the function leaves behind within a saga compensates before the run ends.
        while self.sagas and self.main.done() and not self.updates.are_working():
            if not [task for task in self.sagas.values() if not task.is_unwanted and task.cancel()]:
                break
            super().settle()

    def open_saga(self) -> "Saga | None":
        """The innermost one around the calling code that has not ended."""
        return next((cast("Saga", scope) for scope in reversed(scopes.get()) if scope in self.sagas), None)

    def next_id(self, name: str) -> str:
        """For operations other than steps. Their ids have no `#`, so they clash with none."""
        count = self.counts[name] = self.counts.get(name, 0) + 1
        return f"{name}-{count}"

    def key(self, name: str) -> str:
        return str(uuid.uuid5(uuid.UUID(self.original_id), name))

    def header_for(self, name: str) -> Message:
        """For a child or the next run. If a reset or a restore starts that again under this name, it has the same keys."""
        header = _Header(fields=self.header.fields if self.header else {})
        values.put(self.key(name), header.fields[KEYS_HEADER])
        return header

    def drop(self, operation: Operation) -> None:
        self.open.pop(operation.id, None)
        self.unsent.pop(operation.id, None)
        self.unwanted.pop(operation.id, None)

    def time(self) -> float:
        now = max(self.latest_time, float(self.event.event_time.seconds + self.event.event_time.nanos / 1e9))
        if not self.is_read_only:
            self.latest_time = now
        return now

    def call_later(
        self, delay: float, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> Timer:
        self.check_access()
        timer = Timer(self, self.next_id("sleep"))
        timer.due, timer.callback = self.time() + delay, functools.partial(callback, *args)
        timer.context = context or contextvars.copy_context()
        timer.command = command("start_timer", timer_id=timer.id, start_to_fire_timeout=duration(max(round(delay, 3), 0.001)))
        return timer

    def call_at(
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> Timer:
        return self.call_later(when - self.time(), callback, *args, context=context)

    def answer(self, query: Message) -> Message:
        if not (handler := self.queries.get(query.query_type)):
            raise UsageError(f"the function has no query '{query.query_type}' now, but {sorted(self.queries)}")
        result = values.pack(self.inspect(handler, *values.Parameters(handler).unpack(query.query_args)))
        self.host.check_payload(result, "the answer")
        return result

    def closing_command(self) -> Message | None:
        """None while the function or a saga runs, or an update waits for its work. Raises the function's bug."""
        if not self.main.done():
            return None
        try:
            self.host.check_payload(result := values.pack(self.main.result()), "the result")
            closing = command("complete_workflow_execution", result=result)
        except asyncio.CancelledError as error:
            if not self.is_cancel_requested:
                raise UsageError("the function has awaited a task that it had cancelled: catch that CancelledError") from error
            closing = command("cancel_workflow_execution")
        except ContinueAsNew as again:
            closing = self.continuation(again.args[0])
        except BaseException as error:
            if isinstance(error, RuntimeError) and "a different" in str(error) and "loop" in str(error):
                raise UsageError(IO_REMEDY).with_traceback(error.__traceback__) from error
            if not (failed := business_failure(error)):
                raise
            closing = command("fail_workflow_execution", failure=failure_of(failed))
        return None if self.sagas or self.updates.are_working() else closing

    def continuation(self, arguments: Message) -> Message:
        # A request to cancel does not pass to the next run.
        if self.is_cancel_requested:
            return command("cancel_workflow_execution")
        step_count = sum(use.number for use in self.step_ids.last.values())
        header = self.header_for(f"next {step_count} {digest(arguments)}")
        if unread := [(name, packed) for name, queue in self.signals.items() for packed in queue]:
            carried = values.pack([name for name, _ in unread])
            carried.payloads.extend((packed if packed.payloads else values.pack(None)).payloads[0] for _, packed in unread)
            self.host.check_payload(carried, "the list of unread signals")
            values.put(carried.SerializeToString(), header.fields[SIGNALS_HEADER])
        attributes = {"indexed_fields": self.attributes} if self.attributes else None
        return command("continue_as_new_workflow_execution", input=arguments, header=header, search_attributes=attributes)

    @functools.cached_property
    def attributes(self) -> dict[str, Message]:
        """The search attributes that the next run inherits."""
        return {}

    def take_room(self, byte_count: int, history_byte_count_max: int) -> bool:
        """Sets room aside for a result, unless that would overrun the history."""
        if self.byte_count + byte_count > 0.95 * history_byte_count_max:
            return False
        self.byte_count += byte_count
        return True

    def hold(self) -> None:
        """Delays an eviction until `release`, because its `finally` blocks could change what an attempt reads."""
        self.hold_count += 1

    def release(self) -> None:
        self.hold_count -= 1
        if self.is_eviction_due and not self.hold_count:
            asyncio.get_running_loop().call_soon(self.evict)

    def evict(self) -> None:
        self.is_eviction_due = bool(self.hold_count)
        if self.is_eviction_due:
            return
        super().evict()
        # Without these cycles, most of the run is freed before the garbage collector looks.
        self.step_ids.last.clear()
        self.open.clear()
        self.recorded.clear()
        if not self.tasks and hasattr(self, "main"):
            del self.main, self.updates
