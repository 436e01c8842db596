"""One run in a worker, from its start to the command that closes it."""

import asyncio
import contextvars
import functools
import json
import sys
import uuid
from collections.abc import Callable
from typing import Any

from .. import _values as values
from .._errors import UsageError, business_failure, quoting
from .._values import failure_of, key_attribute, stored_key
from .._values.attributes import scheduled_time
from .._wire import schema as pb
from .._wire.codec import SALT_HEADER, TRACE_HEADER
from .._wire.formats import FORMAT_HEADERS, has_format_header
from .._wire.messages import Duration, command, duration
from .._wire.names import DELAY_HEADER, HELD_HEADER, KEYS_HEADER, SEED_HEADER, SIGNALS_HEADER
from . import internals, results
from .branches import cancel_leftovers, has_wanted_work, waits_of
from .definitions import Host
from .draws import Draws
from .generators import Generators
from .ids import POSITIONAL_MARK, Places, seeded_base
from .inputs import begin_body
from .loop import IO_REMEDY, Task
from .maps.messages import MapState
from .objects.holder import Holder
from .operations import Timer
from .order import Order
from .past import Past
from .patches import Patches
from .signals import Signal, Signals
from .state import RunState
from .unawaited import Unawaited
from .updates import Updates
from .variables import of_function
from .wakeups import LostWakeups, Wakeup, describe

# Tells a child or a next run that release 0.5 has never derived keys from its own.
_NEW_KEYS_HEADER = "raftoral-new-keys"
# Code that answers each cancellation of a leftover task with a new task is left behind after so many rounds.
_CLEANUP_ROUND_COUNT = 1_000
# Test servers give each run this timeout of 10 years.
_ENDLESS_SECONDS = 315_360_000


class ContinueAsNew(BaseException):
    """Carries the arguments of the next run, their digest, and their key."""


class Run(RunState):
    __slots__ = (
        "attributes",
        "chosen_calls",
        "draws",
        "event",
        "generators",
        "lost_wakeups",
        "message_id",
        "order",
        "pin_event_ids",
        "places",
        "queries",
        "read_id",
        "sagas",
        "signals",
        "unawaited",
        "updates",
    )  # fmt: skip
    # The last one that has woken the code. Of a forecast one, the server tells only the time in milliseconds.
    event: pb.HistoryEvent | int
    latest_time = 0.0
    # The id by which its parent knows it, also after a reset.
    first_run_id = ""
    parent: pb.WorkflowExecution | None = None
    # The trace of its start.
    start_header: pb.Header | None = None
    is_cancel_requested = has_timeout = False
    # The cancellation has come while its return waited for open work.
    is_return_cancelled = False
    # Its last events are a forecast, which the server has yet to confirm.
    is_assuming = has_read_clock = False
    # In this workflow task, the code has read something that no forecast has.
    needs_real_task = False
    # Whether a completed workflow task has recorded its rules.
    has_recorded_rules = False
    # The signal whose timeout is about to begin.
    timed_signal: str | None = None
    shown_wait = ""
    # The waits of the tasks that its return has cancelled.
    cancelled_waits: tuple[str, ...] = ()
    # A worker has reported a wake-up from outside, and no event has woken the code since then.
    was_woken_from_outside = False
    wakeup_count = 0
    result_hint: Any = Any
    # Only a replay has it.
    past: Past | None = None
    # Only the call of an object has it.
    holder: Holder | None = None
    # The ids of the objects that it holds, or an ancestor that waits for it.
    held_objects: tuple[str, ...] = ()
    report_wakeup: Callable[["Run", Wakeup], object] | None = None

    def __init__(self, host: Host, workflow_id: str) -> None:
        super().__init__(host, workflow_id)
        self.places = Places()
        self.unawaited = Unawaited()
        # The last event that it has read, apart from those of a workflow task that the server may discard.
        self.read_id = 0
        # The last event that has brought a signal or an update.
        self.message_id = 0
        self.lost_wakeups: LostWakeups | None = None
        # Only a strict run has it, once it has something to compare.
        self.order: Order | None = None
        self.generators = Generators(self)
        self.draws = Draws()
        self.signals = Signals()
        self.updates = Updates(self)
        self.queries: dict[str, tuple[Callable[..., Any], contextvars.Context]] = {}
        # Those whose block or compensations have not ended, with their tasks.
        self.sagas: dict[object, Task] = {}
        # The search attributes that the next run inherits.
        self.attributes: dict[str, pb.Payload] = {}
        # By the chosen id of an object's call: whether it was first a "child" or an "undo", its method, and its input's digest.
        self.chosen_calls: dict[str, tuple[str, str, str]] = {}
        self.pin_event_ids: dict[str, int] = {}

    @functools.cached_property
    def patches(self) -> Patches:
        return Patches()

    @functools.cached_property
    def kept_names(self) -> dict[tuple[str, ...], str]:
        """The name that the run keeps for a renamed step, child or map, by its kind and all its names."""
        return {}

    @functools.cached_property
    def maps(self) -> MapState:
        return MapState()

    def start(self, started: pb.WorkflowExecutionStartedEventAttributes, make_context: Callable[["Run"], object]) -> None:
        self.original_id, self.queue = started.original_execution_run_id, started.task_queue.name
        self.first_run_id = self.original_id
        if started.HasField("parent_workflow_execution"):
            # A part of a message would keep the whole history in memory.
            self.parent = pb.WorkflowExecution.FromString(started.parent_workflow_execution.SerializeToString())
        for name in filter(started.HasField, ("workflow_execution_timeout", "workflow_run_timeout")):
            self.has_timeout |= 0 < (timeout := getattr(started, name)).seconds + timeout.nanos / 1e9 < _ENDLESS_SECONDS
        if started.HasField("search_attributes"):
            self.flow_key = stored_key(started.search_attributes)
            self.scheduled_time = scheduled_time(started.search_attributes)
        if started.HasField("header") and (fields := started.header.fields):
            if TRACE_HEADER in fields:
                self.start_header = pb.Header(fields={TRACE_HEADER: fields[TRACE_HEADER]})
                # A worker that traces has set that of the run's own span.
                self.header = self.header or self.start_header
            # A retry, a cron schedule and a copied start repeat the headers of another run.
            is_fresh = started.initiator in (0, pb.CONTINUE_AS_NEW_INITIATOR_WORKFLOW)
            is_own = is_fresh and (started.continued_execution_run_id or started.parent_initiated_event_id)
            self.may_have_old_keys = _NEW_KEYS_HEADER not in fields if is_own else not has_format_header(fields)
            is_first = not (started.continued_execution_run_id or self.parent)
            seed = self.rules.has_seeds and SEED_HEADER in fields and fields[SEED_HEADER].data and values.take(fields[SEED_HEADER])
            self.has_positional_keys = seed == POSITIONAL_MARK
            if seed and is_first and not self.has_positional_keys:
                parts = [(one.metadata.get("encoding"), one.data) for one in started.input.payloads]
                self.derive_base = functools.partial(seeded_base, seed, f"{started.workflow_type.name}\n{self.workflow_id}", parts)
            elif SALT_HEADER in fields and self.rules.has_full_codec and not self.has_positional_keys:
                self.original_id = str(uuid.uuid5(uuid.UUID(self.original_id), values.take(fields[SALT_HEADER])))
            if is_own and KEYS_HEADER in fields:
                self.original_id = values.take(fields[KEYS_HEADER])
            if is_own and HELD_HEADER in fields:
                self.held_objects = tuple(values.take(fields[HELD_HEADER]))
            if is_own and SIGNALS_HEADER in fields:
                carried = pb.Payloads.FromString(fields[SIGNALS_HEADER].data).payloads
                for number, (name, payload) in enumerate(zip(json.loads(carried[0].data), carried[1:], strict=True), 1):
                    self.signals.add(self, name, Signal(-number, pb.Payloads(payloads=[payload])))
        function, variables = self.function, of_function(self.rules, self.host.variables)
        try:
            self.result_hint = function._hint_for(self.rules)
        except UsageError:
            # Its callers may name the type themselves.
            if self.rules.checks_usage:
                raise
        if holder := self.holder:
            self.held_objects += (holder.object_id,)
            self.latest_time = holder.granted_time
            self.main = self.begin_task(variables.run(holder.begin, self, make_context(self), started.input), None, variables)
            return
        self.main = self.begin_task(variables.run(begin_body, self, self.rules, make_context(self), started.input), None, variables)

    def settle(self) -> None:
        self.was_woken_from_outside = False
        if holder := self.holder:
            # A change from outside would be stored only while the run stays cached. The task's retry replays the run without it.
            if self.has_foreign_change():
                self.refuse(f"a step or a query has changed {holder.type.what}, which is discarded: return the value, and store it in the method")
            holder.set_seal(is_open=True)
        begin, finalize = sys.get_asyncgen_hooks()
        if self.rules.closes_generators:
            sys.set_asyncgen_hooks(self.generators.begin, self.generators.finalize)
        try:
            RunState.settle(self)
            while self.signals.held and self.signals.release(self):
                RunState.settle(self)
            for _ in range(_CLEANUP_ROUND_COUNT) if self.tasks and self.main.done() or self.generators.begun else ():
                if not (self.main.done() and self.begin_cleanup()):
                    break
                RunState.settle(self)
        finally:
            sys.set_asyncgen_hooks(begin, finalize)
        if not self.is_evicted and (complaint := self.unawaited.find_dropped(self.is_failing)):
            self.stall(complaint)
        if self.signals.crowded_names and not self.is_evicted and not self.main.done():
            self.signals.check_open_waits(self)
        if holder:
            holder.set_seal(is_open=self.is_evicted or self.is_over())

    def note_reader(self, body: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        if self.holder:
            self.holder.note_reader(body, [*args, *kwargs.values()])

    def has_foreign_change(self) -> bool:
        return self.holder is not None and not self.is_evicted and self.holder.is_seal_broken()

    def has_returned(self) -> bool:
        """Whether the function has ended without a failure, so that the run waits for what it has left behind."""
        if not self.rules.has_safe_ends or self.is_evicted or not self.main.done() or self.main.cancelled():
            return False
        return isinstance(self.main.exception(), ContinueAsNew | None)

    def is_failing(self) -> bool:
        is_undoing = bool(self.sagas) and any(getattr(saga, "undoing", None) for saga in self.sagas)
        return self.is_cancel_requested or is_undoing or self.main.done() and not self.has_returned()

    def leftovers(self) -> list[Task]:
        own = {*self.generators.closers, *self.updates.begun.values()}
        return [task for task in self.tasks if task not in own]

    def cancel_function(self) -> None:
        if not self.main.cancel() and self.has_returned():
            self.is_return_cancelled = cancel_leftovers(self.leftovers(), spares_working=False)

    def begin_cleanup(self) -> bool:
        """A branch that the function leaves behind within a saga compensates before the run ends."""
        if self.tasks and self.has_returned():
            is_working = has_wanted_work(self)
            self.cancelled_waits += waits_of(self.leftovers())
            if (has_cancelled := cancel_leftovers(self.leftovers(), spares_working=is_working)) or is_working:
                return has_cancelled
        if self.updates.are_working():
            return False
        cancelled = [task for task in self.sagas.values() if not task.is_unwanted and task.cancel()]
        return bool(cancelled) or self.generators.close_abandoned()

    def refuse_wakeup(self) -> None:
        if not (self.mistake or self.is_evicted):
            super().refuse_wakeup()
            if self.report_wakeup:
                self.report_wakeup(self, describe(self, self.read_id))

    def recall(self, wakeup: Wakeup) -> None:
        self.lost_wakeups = self.lost_wakeups or LostWakeups()
        self.lost_wakeups.ahead.append(wakeup)

    def header_for(self, name: str, is_own: bool, is_awaited: bool = True, delay: Duration | None = None) -> pb.Header:
        """For a child or the next run. If a reset or a restore starts that again under this name, it has the same keys."""
        header = pb.Header(fields=self.header.fields if self.header else {})
        values.put(self.key(name), header.fields[KEYS_HEADER])
        if not self.may_have_old_keys:
            values.put(None, header.fields[_NEW_KEYS_HEADER])
        for format_header in FORMAT_HEADERS if is_own else ():
            values.put(None, header.fields[format_header])
        if is_awaited and self.held_objects:
            values.put(self.held_objects, header.fields[HELD_HEADER])
        if delay is not None:
            span = duration(delay)
            values.put(span["seconds"] * 1_000 + span["nanos"] // 1_000_000, header.fields[DELAY_HEADER])
        return header

    def is_repeating(self) -> bool:
        """For code that silences its own effects. These cannot be held back, so they stay silent until the real task."""
        self.needs_real_task = True
        return self.is_replaying or self.is_evicted or self.is_copy or self.is_assuming

    def time(self) -> float:
        self.needs_real_task = True
        return self.clock()

    def clock(self) -> float:
        if isinstance(self.event, int):
            seconds, nanos = divmod(self.event * 1_000_000, 1_000_000_000)
        else:
            seconds, nanos = self.event.event_time.seconds, self.event.event_time.nanos
        now = max(self.latest_time, seconds + nanos / 1e9)
        if self.is_assuming:
            self.has_read_clock = True
        elif not self.is_read_only:
            self.latest_time = now
        return now

    def call_later(
        self, delay: float, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> Timer:
        """Timers are counted by their purposes, so that changed code cannot take that of a sleep for a timeout."""
        self.check_access()
        is_sleep = internals.ends_sleep(callback)
        if is_sleep or not self.rules.names_timers:
            purpose = title = "sleep"
        elif self.timed_signal is None:
            purpose = title = "timeout"
        else:
            purpose, title = f"receive {self.timed_signal}", f"signal '{self.timed_signal}'"
        timer = Timer(self, purpose, delay)
        # No code gets the timer of a sleep, so none can read when it is due.
        timer.due = (self.clock() if is_sleep else self.time()) + delay
        timer.callback = functools.partial(callback, *args)
        timer.context = context or contextvars.copy_context()
        if self.rules.names_timers:
            timer.summary = title + internals.calling_line()
        if is_sleep:
            args[0].is_wait = True
            args[0].wait_title = timer.summary or title
        return timer

    def call_at(
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> Timer:
        return self.call_later(when - self.time(), callback, *args, context=context)

    def answer(self, query: pb.WorkflowQuery) -> pb.Payloads:
        if (name := query.query_type) not in self.queries:
            raise UsageError(f"the function has no query '{name}' now, but {sorted(self.queries)}")
        handler, variables = self.queries[name]
        self.check_encoded(query.query_args, f"the input of the query {name}")
        arguments = self.rules.unpack_arguments(values.Parameters(handler), query.query_args, f"the input of the query {name}")
        result = self.rules.pack_all([self.inspect(variables, handler, *arguments)], f"the answer to the query {name}")
        self.host.check_payload(result, "the answer")
        return result

    def is_over(self) -> bool:
        """False while the function or a saga runs, or its return, an update or the cleanup of a generator waits for open work."""
        if not self.main.done() or self.sagas or self.open and self.has_returned() and has_wanted_work(self):
            return False
        return not (self.updates.are_working() or self.generators.closers and self.open)

    def closing_command(self) -> pb.Command | None:
        """None until the run is over. Raises the function's bug."""
        if not self.main.done():
            return None
        try:
            closing = pb.Command()
            closing.command_type = pb.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION
            result = closing.complete_workflow_execution_command_attributes.result
            what = f"the result of {self.function.name}"
            results.put(self.rules, self.main.result(), result.payloads.add(), self.result_hint, what)
            self.host.check_payload(result, "the result")
        except asyncio.CancelledError as error:
            if not self.is_cancel_requested:
                raise UsageError("the function has awaited a task that it had cancelled: catch that CancelledError") from error
            closing = command("cancel_workflow_execution")
        except ContinueAsNew as again:
            closing = self.continuation(*again.args)
        except BaseException as error:
            if isinstance(error, RuntimeError) and "a different" in str(error) and "loop" in str(error):
                raise UsageError(IO_REMEDY).with_traceback(error.__traceback__) from error
            if not (failed := business_failure(error)):
                raise
            closing = command("fail_workflow_execution", failure=failure_of(failed, self.rules, has_store=self.has_store))
        if not self.is_over():
            return None
        if self.unawaited.kept and (complaint := self.unawaited.find_kept()):
            raise complaint
        for task in self.failed_tasks if self.has_returned() and not self.is_cancel_requested else ():
            if not task.was_awaited and internals.has_unread_error(task):
                remedy = "a task has failed, and nothing has awaited it: await the task, or catch the error within it"
                raise quoting(UsageError(f"{remedy}. It raised {task.exception()!r}"), remedy) from task.exception()
        return command("cancel_workflow_execution") if self.is_return_cancelled else closing

    def continuation(self, arguments: pb.Payloads, digest: str, key: str | None = None) -> pb.Command:
        # A request to cancel does not pass to the next run.
        if self.is_cancel_requested:
            return command("cancel_workflow_execution")
        step_count = sum(self.places.counts.values())
        # Our node carries the signals that have events. The others have come in this header, so they fit into it.
        unread = [(name, one.packed) for name, one in self.signals.unread() if one.id < 0 or not self.limits.passes_signals]
        header = self.header_for(f"next {step_count} {digest}", True)
        # The next run is a sibling of this one, or a loop would nest its spans without end.
        if self.start_header:
            header.MergeFrom(self.start_header)
        elif self.header:
            del header.fields[TRACE_HEADER]
        if unread:
            carried = values.pack([name for name, _ in unread])
            carried.payloads.extend((packed if packed.payloads else values.pack(None)).payloads[0] for _, packed in unread)
            self.host.check_payload(carried, "the list of unread signals")
            values.put(carried.SerializeToString(), header.fields[SIGNALS_HEADER])
        fields = self.attributes | key_attribute(self.flow_key if key is None else key)
        attributes = {"indexed_fields": fields} if fields else None
        # A run that has begun under a former name continues under today's.
        renamed = {"name": self.function.name} if self.function._former_names else None
        return command(
            "continue_as_new_workflow_execution", input=arguments, header=header, search_attributes=attributes, memo=self.memo,
            workflow_type=renamed,
        )  # fmt: skip

    def evict(self) -> None:
        self.is_eviction_due = bool(self.hold_count)
        if self.is_eviction_due or self.is_evicted:
            return
        self.signals.held.clear()
        super().evict()
        # Without these cycles, most of the run is freed before the garbage collector looks.
        self.open.clear()
        self.recorded.clear()
        if not self.tasks and hasattr(self, "main"):
            del self.main, self.generators, self.updates
