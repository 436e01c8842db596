"""The kinds of operations: steps, activities, children and timers."""

import contextvars
import dataclasses
import functools
import inspect
import os
import random
from collections.abc import Callable
from datetime import UTC, datetime
from types import FunctionType
from typing import Any, NamedTuple

from .. import _values as values
from .._wire import schema as pb
from .._wire.codec import ARGUMENTS_KEY
from .._wire.messages import command, duration, field
from .._wire.names import (
    DEFAULT_ATTEMPTS,
    FAIL_ENTRY,
    OWN_TIMEOUT_ENTRY,
    PAUSE_ENTRY,
    READ_ONLY_ENTRY,
    STEP_ID_KEY,
    TICKET_ENCODING,
    UNDOES_KEY,
)
from .arguments import DIGEST_BYTE_COUNT, digest_of, qualified_name
from .ids import Place, well_formed
from .state import Operation, RunState, shortened

Call = tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]
_BINARY_LABEL = pb.Payload(metadata={"encoding": b"binary/plain"}).SerializeToString()
_Schedule = pb.ScheduleActivityTaskCommandAttributes
_COMMANDS = pb.RespondWorkflowTaskCompletedRequest.DESCRIPTOR.fields_by_name["commands"].number
_ATTRIBUTES = pb.Command.DESCRIPTOR.fields_by_name["schedule_activity_task_command_attributes"].number
_ID = _Schedule.DESCRIPTOR.fields_by_name["activity_id"].number
_TYPE_FIELD = pb.Command(command_type=pb.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK).SerializeToString()
_EAGER_FIELD = _Schedule(request_eager_execution=True).SerializeToString()
_TICKET_BYTE_COUNT = 8
TIMER_SECONDS_MIN = 0.001
# Servers shorten longer timers, each in its own way.
_TIMER_SECONDS_MAX = 50 * 365 * 86_400
_INPUT = _Schedule.DESCRIPTOR.fields_by_name["input"].number
_PAYLOADS = pb.Payloads.DESCRIPTOR.fields_by_name["payloads"].number
_METADATA, _DATA = (pb.Payload.DESCRIPTOR.fields_by_name[name].number for name in ("metadata", "data"))
_TICKET_LABEL = pb.Payload(metadata={"encoding": TICKET_ENCODING.encode()}).SerializeToString()
# The application may seed the shared generator.
_tickets = random.Random()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_tickets.seed)


class StepOptions(NamedTuple):
    attempts: int | None = None
    timeout: float = 600
    backoff: float = 1
    backoff_max: float = 100
    lease: float | None = None
    queue: str | None = None
    on_max_attempts: str | None = None
    read_only: bool = False


@functools.lru_cache(maxsize=1_000)
def _schedule(name: str, options: StepOptions, queue: str, lease: float, pauses: bool, can_pause: bool, is_timed_by_worker: bool) -> bytes:
    choices = [PAUSE_ENTRY if pauses else FAIL_ENTRY]
    if options.read_only:
        choices.append(READ_ONLY_ENTRY)
    retry = {
        "initial_interval": duration(options.backoff),
        "maximum_interval": duration(max(options.backoff, options.backoff_max)),
        # On a server that cannot pause, a step goes on trying instead. 0 is no limit.
        "maximum_attempts": options.attempts or (0 if pauses and not can_pause else DEFAULT_ATTEMPTS),
        "non_retryable_error_types": [*choices, OWN_TIMEOUT_ENTRY] if is_timed_by_worker else choices,
    }
    return _Schedule(
        task_queue={"name": options.queue or queue}, retry_policy=retry, activity_type={"name": well_formed(name)},
        start_to_close_timeout=duration(options.timeout), heartbeat_timeout=duration(options.lease or lease),
    ).SerializeToString()  # fmt: skip


def _metadata(name: str, value: bytes) -> bytes:
    """An entry of a map has its key and its value in the fields 1 and 2."""
    return field(_METADATA, field(1, name.encode()) + field(2, value))


# Most tickets differ only in these last bytes of their two fields.
_TICKET_HEAD = _TICKET_LABEL + field(_DATA, bytes(_TICKET_BYTE_COUNT))[:-_TICKET_BYTE_COUNT]
_DIGEST_HEAD = _metadata(ARGUMENTS_KEY, _BINARY_LABEL + field(_DATA, bytes(DIGEST_BYTE_COUNT)))[:-DIGEST_BYTE_COUNT]


def recorded_id(ticket: pb.Payload) -> str | None:
    metadata = ticket.metadata
    return metadata[STEP_ID_KEY].decode() if STEP_ID_KEY in metadata and metadata.get("encoding") == TICKET_ENCODING.encode() else None


async def now(time: datetime | None = None) -> str:
    """The body of `ctx.now`."""
    return (time or datetime.now(UTC)).isoformat()


class Activity(Operation):
    """An activity of a Temporal worker."""

    __slots__ = "input", "options"
    options: StepOptions
    input: pb.Payloads
    # A step with the option `undo`.
    is_bound = False
    # A compensation must not overtake its body, so its attempts end only with their bodies or their leases.
    is_in_saga = False

    @property
    def pauses(self) -> bool:
        return self.options.on_max_attempts == "pause" if self.options.on_max_attempts else self.run.function._pauses

    def scheduling(self, fields: bytes, lease: float, is_timed_by_worker: bool = False) -> bytes:
        """Its command with these further attributes, as an encoded field of a completion."""
        run = self.run
        # A step with a fairness key is never eager, so only those in other queues get one.
        if run.flow_key and self.options.queue:
            fields += _Schedule(priority={"fairness_key": run.flow_key}).SerializeToString()
        if run.header:
            fields += _Schedule(header=run.header).SerializeToString()
        constant = _schedule(self.name, self.options, run.queue, lease, self.pauses, run.limits.pauses_steps, is_timed_by_worker)
        return field(_COMMANDS, _TYPE_FIELD + field(_ATTRIBUTES, field(_ID, self.id.encode()) + constant + fields))

    def write(self, completion: pb.RespondWorkflowTaskCompletedRequest) -> None:
        completion.MergeFromString(self.scheduling(_Schedule(input=self.input).SerializeToString(), 0))

    def withdrawal(self) -> pb.Command:
        return command("request_cancel_activity_task", scheduled_event_id=self.event_id)


class Step(Activity):
    """Its input is a random ticket, by which a worker knows that its closure is of the same history as the task."""

    __slots__ = (
        "call", "compensation", "digest", "former_name", "has_other_arguments", "hint", "is_clock", "is_eager", "needs_thread",
        "place", "ticket", "variables",
    )  # fmt: skip
    call: Call
    needs_thread: bool
    # The context variables of the code that has called it.
    variables: contextvars.Context
    # Of a bound step, also if it was cancelled too late.
    stored_result: pb.Payloads | None = None

    def __init__(self, run: RunState, place: Place, name: str, call: Call, former_name: str | None = None) -> None:
        Activity.__init__(self, run, place.text, name)
        self.former_name = former_name
        self.place = place
        self.hint: Any = Any
        self.ticket = self.digest = b""
        self.compensation: Compensation | None = None
        self.is_eager = self.is_clock = False
        # Its ticket has another digest, so its result must tell with which arguments it has acted.
        self.has_other_arguments = False
        self.set_call(call)
        # The digest is taken at once, because the arguments may change later. A step with an id may be recorded without it.
        if run.rules.compares_arguments and (place.step_id is None or run.is_replaying):
            body_name = f"\n{qualified_name(call[0])}" if run.rules.compares_bodies else ""
            if former_name:
                # The run keeps this name for the step, and so for a body that has the name of its step.
                body_name = body_name.removesuffix(name) + former_name if body_name.endswith((f"\n{name}", f".{name}")) else body_name
                name = former_name
            self.digest = digest_of(run.original_id + name + body_name, *call, run.rules.has_lenient_digests)

    @property
    def key(self) -> str | None:
        return self.place.key(self.run)

    def adopt(self, ticket: bytes, step_id: str | None) -> None:
        """A replay has found its record."""
        self.ticket = ticket
        self.place.adopt(step_id)

    def set_call(self, call: Call) -> None:
        self.call, body = call, call[0]
        self.run.note_reader(*call)
        is_async_def = type(body) is FunctionType and body.__code__.co_flags & inspect.CO_COROUTINE
        self.needs_thread = not (is_async_def or inspect.iscoroutinefunction(body))

    def prepare(self, task: pb.PollActivityTaskQueueResponse) -> "Step":
        """Gives `ctx.now` the clock of the server, which timers follow, and which tests can skip."""
        if self.is_clock and task.HasField("started_time"):
            time = datetime.fromtimestamp(task.started_time.seconds, UTC).replace(microsecond=task.started_time.nanos // 1_000)
            self.call = functools.update_wrapper(functools.partial(now, time), now), (), {}
        return self

    def end(self, result: pb.Payloads | None = None, error: BaseException | None = None) -> None:
        if self.is_bound:
            self.stored_result = result
        Activity.end(self, result, error)

    def write(self, completion: pb.RespondWorkflowTaskCompletedRequest) -> None:
        completion.MergeFromString(self.encode())

    def encode(self) -> bytes:
        """Draws its ticket, and returns its `scheduling`."""
        self.ticket = _tickets.getrandbits(8 * _TICKET_BYTE_COUNT).to_bytes(_TICKET_BYTE_COUNT)
        ticket = _TICKET_HEAD + self.ticket
        if self.place.step_id is not None:
            ticket += _metadata(STEP_ID_KEY, self.place.step_id.encode())
        elif self.digest:
            ticket += _DIGEST_HEAD + self.digest
        if self.compensation and self.compensation.undone:
            ticket += _metadata(UNDOES_KEY, self.compensation.undone.id.encode())
        fields = field(_INPUT, field(_PAYLOADS, ticket))
        if self.is_eager:
            fields += _EAGER_FIELD
        return self.scheduling(fields, self.run.host.lease, self.run.rules.has_own_timeouts or self.is_bound)


@dataclasses.dataclass(eq=False)
class Compensation:
    """A step that a saga begins if its block fails."""

    name: str
    place: Place
    call: Call
    options: StepOptions
    serial: int
    saga: object
    # The run keeps it in the place of `name`.
    former_name: str | None = None
    undone: Step | None = None
    # It is the option `undo` of that step, and gets its result.
    is_bound: bool = False
    # Something other than one step has followed it, so it is not known which key it undoes.
    is_unclear: bool = False
    # A timeout or a cancellation has come between the undo and its step.
    is_interrupted: bool = False
    variables: contextvars.Context = dataclasses.field(default_factory=contextvars.copy_context)


class CompensatingCall(NamedTuple):
    """The call of an object that a saga begins if its block fails."""

    serial: int
    begin: Callable[[], Operation]


class Child(Operation):
    workflow_id = ""
    is_awaited, is_started = True, False
    # Its `note_record` compares the arguments, so `Order` does not.
    checks_own_record = False
    # It has got the run that somebody else has started under its id.
    is_joined = False
    # Only one that has asked for the first input of its id keeps its own.
    compared_input: pb.Payloads | None = None
    used_id_remedy = (
        "another run has its id, or a removed one had it. Choose another id, get the outcome of the same request with the option join, "
        "or run the id again after its end with the option reuse"
    )

    def chosen_id(self, workflow_id: str) -> str:
        """The id without its generated part, which follows the occurrence."""
        return workflow_id.removesuffix(self.run.key(self.id))

    def note_record(self, workflow_id: str, header: pb.Header) -> None:
        self.workflow_id = workflow_id

    def note_start(self, run_id: str) -> None:
        self.is_started = True

    def note_refusal(self, error: BaseException, is_id_used: bool) -> None:
        self.end(error=error)

    def leave(self) -> None:
        """A parent never cancels a run that it has only joined. It stops waiting, and needs no command for that."""
        if self.is_joined and self.is_unwanted:
            self.run.recorded.pop(self.event_id, None)
            self.end()

    def cancel(self, msg: Any = None) -> bool:
        is_cancelled = super().cancel(msg)
        if not self.done():
            self.leave()
        return is_cancelled

    def withdrawal(self) -> pb.Command | None:
        if not self.is_started:
            return None
        return command(
            "request_cancel_external_workflow_execution", workflow_id=self.workflow_id, control=self.id, child_workflow_only=True
        )


class CancelRequest(Operation):
    """Its id names the other run, so changed code cannot take it for a request to a third."""

    PREFIX = "cancel "

    def __init__(self, run: RunState, workflow_id: str) -> None:
        super().__init__(run, well_formed(run.next_id(self.PREFIX + workflow_id)))
        self.command = command("request_cancel_external_workflow_execution", workflow_id=workflow_id, control=self.id)


class Timer(Operation):
    """It stands in for an `asyncio.TimerHandle`, and is cancelled at once.

    The history decides how long it runs. If it fires before the length that the code asks for, it starts again for the rest.
    """

    is_work = False
    due: float
    callback: Callable[[], object]
    context: contextvars.Context
    summary = ""
    # The sum of its recorded lengths.
    recorded_seconds = 0.0

    def __init__(self, run: RunState, purpose: str, delay: float) -> None:
        super().__init__(run, well_formed(run.next_id(purpose)), purpose)
        self.seconds = max(round(delay, 3), TIMER_SECONDS_MIN)

    def write(self, completion: pb.RespondWorkflowTaskCompletedRequest) -> None:
        rest = duration(round(self.seconds - self.recorded_seconds, 3))
        completion.commands.append(command("start_timer", timer_id=self.id, start_to_fire_timeout=rest))
        if self.summary:
            values.put(shortened(self.summary), completion.commands[-1].user_metadata.summary)

    def lasts(self, seconds: float) -> bool:
        return abs(min(seconds, _TIMER_SECONDS_MAX) - min(self.seconds, _TIMER_SECONDS_MAX)) < 0.0015

    def fire(self) -> None:
        """The first workflow task that completes after this event decides for all versions of the code.

        A pin records a longer wait, because something else may end that before its further timer is sent.
        """
        run, key = self.run, f"timer {self.event_id}"
        if run.rules.extends_waits and not self.is_unwanted:
            excess = round(1_000 * (min(self.seconds, _TIMER_SECONDS_MAX) - self.recorded_seconds))
            if excess > 1 and not run.is_replaying:
                run.pin(key, values.pack(excess).payloads[0])
            if (rest := run.pinned(key)) is not None:
                self.seconds = max(self.seconds, self.recorded_seconds + values.take(rest) / 1_000)
                self.event_id, run.unsent[self.id] = 0, self
                return
        self.end()

    def when(self) -> float:
        return self.due

    def cancelled(self) -> bool:
        return self.is_unwanted or super().cancelled()

    def withdrawal(self) -> pb.Command:
        return command("cancel_timer", timer_id=self.id)

    def end(self, result: pb.Payloads | None = None, error: BaseException | None = None) -> None:
        super().end()
        if not self.is_unwanted:
            self.run.call_soon(self.callback, context=self.context)
