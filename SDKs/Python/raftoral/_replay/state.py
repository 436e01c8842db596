"""What all parts of a run share: its identity, its rules, its open operations, and the commands that its history lacks."""

import asyncio
import functools
import itertools
import uuid
from collections.abc import Callable
from datetime import datetime
from typing import Any, NoReturn, TypeVar, TypeVarTuple

from .. import _values as values
from .._errors import Mismatch, Unfit, UsageError, quoting
from .._values import FORMAT_1
from .._wire import schema as pb
from .._wire.codec import UNENCODED_KEY, Codec
from .._wire.messages import command
from .._wire.names import PIN_MARKER
from .._wire.worker_limits import WorkerLimits
from .definitions import Definition, Host
from .loop import Future, RunLoop, Task, scopes
from .room import Room

# What `describe` shows of a wait. Temporal's server allows 400 bytes.
SUMMARY_BYTE_COUNT_MAX = 300
# The replay of an export has no server to ask.
_ASSUMED_LIMITS = WorkerLimits(pauses_steps=True, compensates_timeouts=True, delays_children=True, passes_signals=True)
CHANGE_REMEDY = (
    "If its steps have changed, restore the former code, or guard the change with ctx.patched. Runs that have passed the change "
    "without a patch need the changed code, so serve both until one kind has ended"
)
UNORDERED_REMEDY = "Without a deploy, look for unordered or random code, also in libraries: a loop over a set, jitter, or the clock"
R = TypeVar("R")
Arguments = TypeVarTuple("Arguments")


def shortened(summary: str) -> str:
    summary = summary[:SUMMARY_BYTE_COUNT_MAX]
    while len(values.to_json(summary)) > SUMMARY_BYTE_COUNT_MAX:
        summary = summary[:-10]
    return summary


def marker(name: str, summary: str | None = None, **details: pb.Payloads) -> pb.Command:
    made = command("record_marker", marker_name=name, details=details)
    if summary is not None:
        values.put(shortened(summary), made.user_metadata.summary)
    return made


def changed(event_id: int, recorded: str, instead: str) -> Mismatch:
    """Diagnosis and repairs read the beginning of the message."""
    fact = f"[TMPRL1100] Event {event_id} records {recorded}, but the function {instead}"
    error = Mismatch(f"{fact}. {CHANGE_REMEDY}. {UNORDERED_REMEDY}")
    error.fact = fact
    return error


class RunState(RunLoop):
    __slots__ = (
        "counts", "flow_key", "function", "header", "hold_count", "host", "is_eviction_due", "main", "notes", "open",
        "original_id", "pins", "queue", "recorded", "room", "rules", "unsent", "unwanted", "workflow_id",
    )  # fmt: skip
    function: Definition
    main: Task
    # Without a seed, its keys derive from this: the run that resets have started from, or what its parent or predecessor has chosen.
    original_id: str
    derive_base: Callable[[], str] | None = None
    has_positional_keys = False
    # Whether release 0.5 may have run with its keys. Its format cannot tell, because a reset may change that.
    may_have_old_keys = True
    queue: str
    # The progress, which the next run inherits.
    memo: pb.Memo | None = None
    scheduled_time: datetime | None = None
    is_replaying = False
    # Its worker moves large values to a store.
    has_store = False
    allows_new_arguments = False
    # The server's advice to continue as new: in the last workflow task that has started, and as the code sees it.
    is_long = seems_long = False
    # A copy only answers queries and supplies the bodies of steps.
    is_copy = False
    # The id of the event, or the update, that has woken the code, and what the code has last begun or taken since then.
    woken_by: int | str = 0
    last_action = ""
    # The resets and repairs in the history so far. Each restarts the attempt numbers of the open steps.
    reset_count = 0

    def __init__(self, host: Host, workflow_id: str) -> None:
        super().__init__(workflow_id)
        self.host = host
        self.workflow_id = workflow_id
        self.rules = FORMAT_1
        self.header: pb.Header | None = None
        # What limits count it by. Its start has stored it.
        self.flow_key: str | None = None
        # The attempts that use its closures.
        self.hold_count = 0
        self.is_eviction_due = False
        self.room = Room()
        self.counts: dict[str, int] = {}
        self.open: dict[str, Operation] = {}
        self.unsent: dict[str, Operation] = {}
        self.unwanted: dict[str, Operation] = {}
        self.recorded: dict[int, Operation] = {}
        # Commands that nothing waits for: markers and search attributes.
        self.notes: list[pb.Command] = []
        self.pins: dict[str, pb.Payload] = {}

    @property
    def position(self) -> str:
        """Where the code is, in terms that an edit elsewhere does not change."""
        return f"{self.woken_by}/{self.last_action}"

    def note_reader(self, body: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        """A step, a query or a validator will run beside its code."""

    def has_foreign_change(self) -> bool:
        """Whether something else than its code has changed the state of its object."""
        return False

    def has_recorded_work(self) -> bool:
        return bool(self.recorded) and any(one.is_work for one in self.recorded.values())

    def has_open_work(self) -> bool:
        return any(one.is_work for one in self.open.values())

    def has_parallel_work(self) -> bool:
        work = (one for one in self.open.values() if one.is_work)
        return len(list(itertools.islice(work, 2))) > 1

    def next_id(self, name: str) -> str:
        """For operations other than steps. Their ids have no `#`, so they clash with none."""
        count = self.counts[name] = self.counts.get(name, 0) + 1
        return f"{name}-{count}"

    @functools.cached_property
    def key_base(self) -> str:
        return self.derive_base() if self.derive_base else self.original_id

    def key(self, name: str) -> str:
        return str(uuid.uuid5(uuid.UUID(self.key_base), name))

    def drop(self, operation: "Operation") -> None:
        self.open.pop(operation.id, None)
        self.unsent.pop(operation.id, None)
        self.unwanted.pop(operation.id, None)

    @property
    def limits(self) -> WorkerLimits:
        return client.limits if (client := getattr(self.host, "client", None)) else _ASSUMED_LIMITS

    @property
    def codec(self) -> Codec | None:
        return client.settings.codec if (client := getattr(self.host, "client", None)) else None

    def check_encoded(self, packed: pb.Payloads, what: str, remedy: str = "send it with the codec") -> None:
        """For a value that no completed workflow task has taken. Raises `Unfit` if it has not passed the worker's codec."""
        codec = self.codec
        if not codec or not self.rules.has_full_codec or getattr(codec, "accepts_unencoded", False):
            return
        if any(UNENCODED_KEY in one.metadata for one in packed.payloads):
            text = f"{what} has not passed the codec: {remedy}, or deploy the codec with accepts_unencoded = True"
            raise quoting(Unfit(text), text)

    def refuse_by_limits(self, message: str, readable: str = "") -> NoReturn:
        """An operator may have raised a limit, or upgraded the server, so the next attempt of the task knows more."""
        if client := getattr(self.host, "client", None):
            client.channel.spawn(client.learn_limits())
        self.stall(quoting(UsageError(message), readable))

    def doubt(self, error: Mismatch) -> None:
        """For a difference that some stored runs meet with unchanged code, such as a sleep of a random length."""
        if self.rules.checks_changes:
            self.stall(error)

    def convert(self, conversion: Callable[[*Arguments], R], *args: *Arguments) -> R:
        """Reads or writes a value. Code that caught a failure of that would take a step that has acted for one that has not."""
        try:
            return conversion(*args)
        except Exception as error:
            if self.rules.stalls_on_mistakes:
                self.stall(error)
            raise

    def stored(self, pack: Callable[[*Arguments, str], pb.Payloads], *args: *Arguments, what: str) -> pb.Payloads:
        """Writes values by a method of the rules, and checks their size."""
        packed = self.convert(lambda: pack(*args, what))
        self.convert(self.host.check_payload, packed, what)
        return packed

    def pinned(self, key: str, /) -> pb.Payload | None:
        return self.pins.get(key)

    def pin(self, key: str, payload: pb.Payload, /) -> None:
        self.host.check_payload(packed := pb.Payloads(payloads=[payload]), f"the value of {key} with its defaults")
        self.pins[key] = payload
        self.notes.append(marker(PIN_MARKER, key=values.pack(key), value=packed))

    def hold(self) -> None:
        """Delays an eviction until `release`, because its `finally` blocks could change what an attempt reads."""
        self.hold_count += 1

    def release(self) -> None:
        self.hold_count -= 1
        if self.is_eviction_due and not self.hold_count and self.outer and not self.outer.is_closed():
            self.outer.call_soon(self.evict)


class Operation(Future):
    """What a function asks the cluster for. An event of the history completes it."""

    __slots__ = "event_id", "id", "is_unwanted", "name", "run", "scopes"
    # Whether it counts toward the run's open work.
    is_work = True
    # A map has begun it, and checks its own replay. After a repair, it begins items that the failure has held back.
    is_part = False
    command: pb.Command
    # A scope of anyio knows its own cancellation by this.
    cancel_message: Any = None

    def __init__(self, run: RunState, operation_id: str, name: str = "") -> None:
        Future.__init__(self, run)
        self.run, self.id, self.name = run, operation_id, name
        self.scopes = scopes.get()
        # Of the event that records its command.
        self.event_id = 0
        self.is_unwanted = False
        run.open[operation_id] = run.unsent[operation_id] = self
        run.last_action = operation_id
        run.progress += 1

    def write(self, completion: pb.RespondWorkflowTaskCompletedRequest) -> None:
        completion.commands.append(self.command)

    def withdrawal(self) -> pb.Command | None:
        """The command that cancels it, if that is possible now."""
        return None

    def cancel(self, msg: Any = None) -> bool:
        """Once it is recorded, its caller gets the `CancelledError` only with its end."""
        if self.done():
            return False
        self.run.check_waker()
        if self.run.is_evicted or not self.event_id:
            self.run.drop(self)
            return super().cancel(msg)
        # No scope may swallow the cancellation of the run, which has no message.
        if not self.is_unwanted or msg is None:
            self.cancel_message = msg
        if not self.is_unwanted:
            self.is_unwanted = True
            self.run.unwanted[self.id] = self
        return True

    def end(self, result: pb.Payloads | None = None, error: BaseException | None = None) -> None:
        self.run.drop(self)
        if self.is_unwanted:
            asyncio.Future.cancel(self, self.cancel_message)
        else:
            self.set_exception(error) if error else self.set_result(result)
