"""What a durable function can do."""

import asyncio
import contextlib
import contextvars
import functools
import inspect
import logging
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from random import Random
from typing import Any, Literal, NoReturn, ParamSpec, TypeVar, cast, overload
from uuid import UUID

from .. import _values as values
from .._errors import TimedOut, Unfit
from .._values import reserved_refusal
from .._wire import schema as pb
from .._wire.messages import Duration, command, seconds
from .._wire.names import PROGRESS_MEMO
from . import results
from .blocks import Saga
from .branches import await_cancellation
from .calls import Calls, as_child, begin_child, must_be_awaited, read_state, wait_must_be_awaited
from .definitions import ClassDefinition, Readable, TypedDefinition
from .held_lines import holdable
from .inputs import pack_for_start
from .internals import calling_line, running_loop
from .loop import current_task
from .maps.batches import Batches
from .maps.plan import plan_map
from .operations import TIMER_SECONDS_MIN, CancelRequest, now
from .options import counted_name, first_unreached, id_text, step_name
from .run import ContinueAsNew, Run
from .saga import SagaState, is_within_saga
from .signals import NOTHING, awaited_names
from .state import Operation

P = ParamSpec("P")
R = TypeVar("R")
D = TypeVar("D")
T = TypeVar("T")
_MISSING: Any = object()
# Its JSON. Each row of a list carries it.
PROGRESS_BYTE_COUNT_MAX = 2 << 10


class _RunLogger(logging.LoggerAdapter[logging.Logger]):
    run: Run

    def isEnabledFor(self, level: int) -> bool:
        is_repeating = self.run.is_replaying or self.run.is_evicted or self.run.is_copy
        return not (is_repeating and running_loop() is self.run) and super().isEnabledFor(level)


class Context(Calls):
    """The first argument of a durable function. `asyncio`'s tasks, timeouts, sleeps, events and locks are durable, too."""

    @property
    def id(self) -> str:
        """The id under which the run was started."""
        return self._run.workflow_id

    @property
    def scheduled_time(self) -> datetime | None:
        """The time in UTC for which a schedule has started the run, however late it runs. None: no schedule has started it.

        It stays through `continue_as_new`. A child has none, so pass it as an argument.
        """
        return self._run.scheduled_time

    @functools.cached_property
    def logger(self) -> logging.LoggerAdapter[logging.Logger]:
        """A logger that is silent during replay. Its records have `workflow_id`."""
        logger = _RunLogger(holdable(logging.getLogger(f"raftoral.functions.{self._run.function.name}")), {"workflow_id": self.id})
        logger.run = self._run
        return logger

    @property
    def is_replaying(self) -> bool:
        """Whether the code repeats what it has done before. Use it only to silence logs and metrics, and never to choose a step."""
        return running_loop() is self._run and self._run.is_repeating()

    @wait_must_be_awaited
    async def sleep(self, span: Duration) -> None:
        """Sleeps durably for a number of seconds or a `timedelta`. No worker is needed while it sleeps."""
        if self._run.is_abandoned:
            await self._never()
        self._run.check_access()
        await asyncio.sleep(self._wait_seconds(span))

    def _wait_seconds(self, span: Duration) -> float:
        """For a time that has passed, asyncio starts no timer. Another length would then add or remove a wait."""
        return max(seconds(span), TIMER_SECONDS_MIN) if self._run.rules.extends_waits else seconds(span)

    @wait_must_be_awaited
    async def now(self) -> datetime:
        """The server's time in UTC. It is recorded as a step, so a replay gets the same value."""
        return datetime.fromisoformat(await self._step(now, (), {}, None, contextvars.copy_context()))

    def random(self) -> float:
        """A random number in [0, 1) that is the same on replay. Not for secrets: it can be computed from the history."""
        return Random(self._draw("r").int).random()

    def uuid(self) -> UUID:
        """A new UUID that is the same on replay. Not for secrets: it can be computed from the history."""
        return self._draw("u")

    def _draw(self, kind: Literal["u", "r"]) -> UUID:
        run = self._run
        run.check_access()
        return UUID(run.key(f"uuid-{run.draws.next(run, kind)}"))

    @overload
    async def receive(self, name: str, type: type[R], *, timeout: Duration | None = None, shared: bool = False) -> R: ...
    @overload
    async def receive(self, name: str, type: type[R], *, timeout: Duration, default: D, shared: bool = False) -> R | D: ...
    @overload
    async def receive(
        self, name: str, type: Any = Any, *, timeout: Duration | None = None, default: Any = ..., shared: bool = False
    ) -> Any: ...
    @wait_must_be_awaited
    async def receive(
        self, name: str, type: Any = Any, *, timeout: Duration | None = None, default: Any = _MISSING, shared: bool = False
    ) -> Any:
        """Takes the oldest signal of this name, or waits for one. After `timeout` it returns `default`, or raises `TimedOut`.

        While it has only signals that do not fit `type`, the run is stuck, and no timeout ends the wait.
        Two open waits for one name stall the run, unless both are `shared`. Each signal then goes to the oldest of them.
        """
        run = self._run
        if run.is_abandoned:
            await self._never()
        run.check_access()
        if (names := awaited_names.get()) is not None:
            names.append(name)
        reasons: dict[int, Unfit] = {}
        if (value := run.signals.take(run, name, type, reasons)) is not NOTHING:
            return value
        limit = None if timeout is None else asyncio.timeout(self._wait_seconds(timeout))
        task = asyncio.current_task()
        cancel_count = task.cancelling() if task else 0
        run.timed_signal = name
        try:
            async with limit or contextlib.nullcontext():
                run.timed_signal = None
                while value is NOTHING:
                    await run.signals.arrival(run, name, calling_line(), reasons, shared)
                    value = run.signals.take(run, name, type, reasons)
        except (TimeoutError, asyncio.CancelledError) as error:
            # Before Python 3.11.3, `asyncio.timeout` raises `CancelledError` in a task that has been cancelled earlier.
            has_only_expired = limit and limit.expired() and task and task.cancelling() <= cancel_count
            if isinstance(error, asyncio.CancelledError) and not (has_only_expired and run.rules.times_out_after_cancellation):
                raise
            if default is _MISSING:
                raise TimedOut(f"the signal '{name}' has not arrived in time") from None
            return default
        return value

    @must_be_awaited
    async def send(self, id: str, name: str, value: object = None) -> None:
        """Sends a signal to the run with this id. Raises `StepFailed` if none is running."""
        run = self._run
        run.check_access()
        packed = run.stored(run.rules.pack_all, [value], what=f"the signal {name}")
        signal = Operation(run, run.next_id(f"signal {name}"))
        signal.command = command(
            "signal_external_workflow_execution", execution={"workflow_id": id}, signal_name=name, input=packed, control=signal.id
        )
        await signal

    @must_be_awaited
    async def cancel(self, id: str) -> None:
        """Asks the run with this id to cancel, and does not wait for its end. Raises `StepFailed` if there is no such run.

        A call of an object that no longer exists counts as ended.
        """
        self._run.check_access()
        if not isinstance(id, str) or id in ("", self.id):
            self._run.refuse(f"ctx.cancel needs the id of another run, and has got {id!r}: to end this one, return or raise Failed")
        await CancelRequest(self._run, id)

    def on_query(self, name: str, handler: Callable[..., object]) -> None:
        """Registers a handler for `Handle.query`. It must not change state, and still responds after the run has ended."""
        self._check_reader(handler)
        self._run.queries[name] = handler, contextvars.copy_context()

    def on_update(self, name: str, handler: Callable[P, object], *, validator: Callable[P, object] | None = None) -> None:
        """Registers an update handler. If the validator raises or returns False, the update is rejected and not recorded."""
        self._check_reader(validator)
        self._run.updates.register(name, handler, validator)

    def _check_reader(self, reader: object) -> None:
        self._run.check_access()
        self._run.note_reader(reader, (), {})
        if inspect.iscoroutinefunction(reader):
            self._run.refuse("a query or a validator cannot wait: make it a plain def")

    @must_be_awaited
    async def child(self, function: TypedDefinition[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Runs another function with its own history, and returns its result. Raises `RunFailed`.

        It also calls an object: `ctx.child(add.of("ada"), 5)`. If that call completes despite a cancellation, this returns its
        result, and the next wait raises `CancelledError`.
        """
        run = self._run
        definition = as_child(run, function)
        # Format 1 has started its child even if the hint could not be read.
        if run.rules.stalls_on_mistakes:
            run.convert(definition._hint_for, run.rules)
        await await_cancellation(run)
        result = await (child := begin_child(run, definition, args, kwargs, True))
        return cast(R, results.read(run, child.id, result, definition._hint_for(run.rules), definition))

    @must_be_awaited
    async def start_child(self, function: TypedDefinition[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> str:
        """Starts a run that outlives this one, and returns its id."""
        definition = as_child(self._run, function)
        await await_cancellation(self._run)
        await (child := begin_child(self._run, definition, args, kwargs, False))
        return child.workflow_id

    @wait_must_be_awaited
    async def read(self, objects: Readable[R], key: str, /) -> R:
        """Returns the last stored state of an object, or that of a new key. It is recorded as a step, and waits for no call."""
        if self._run.is_abandoned:
            await self._never()
        return cast(R, await read_state(self._run, cast(ClassDefinition, objects), key))

    @must_be_awaited
    async def map(
        self, function: TypedDefinition[[T], R], items: Iterable[T], /, *, limit: int, id: Callable[[T], str | int | UUID] | None = None
    ) -> list[R]:
        """Runs `function` as a child for each item, at most `limit` (1 to 1,000) at a time, and returns the results in order.

        `await ctx.map(pay, invoice_ids, limit=20)` takes up to 250,000 items. Raises the `RunFailed` of the first item that
        fails, once no item is running. The keys of an item follow from its value, or from what `id` returns for it.
        """
        run = self._run
        if run.is_abandoned:
            await self._never()
        run.check_access()
        await await_cancellation(run)
        plan = plan_map(run, function, items, limit, id)
        current_task(run).drop_undos()
        (batches := Batches(run, plan)).advance()
        await batches
        return batches.results

    def saga(self, *, detached: bool = False) -> Saga:
        """`async with ctx.saga() as saga` runs the compensations in reverse order if its block fails or is cancelled.

        `saga.options(undo=refund).step(charge, order)` binds `refund(result)` to its step. Within another saga, write
        `saga.saga()` for a part of it, or pass `detached` for one that it must not undo.
        """
        return Saga(SagaState(self._run, is_detached=detached))

    def patched(self, name: str, *, step: str | Callable[..., object] | None = None, id: str | int | UUID | None = None) -> bool:
        """Guards a code change: False if the run passed this point before the patch existed. Without `step`, constant within a run.

        `step` is the name or the function of a step that only the new branch has, and `id` its id, if it has one. The patch is then
        also true if the history has that step and the code has not reached it, as for runs that passed the change without a patch.
        Each such call decides anew: `if ctx.patched("add-mail", step="mail", id=order.id): ...`.
        """
        run = self._run
        run.check_access()
        if step is not None:
            step, step_id = step if isinstance(step, str) else step_name(run, step), None if id is None else id_text(run, id)
            return run.patches.ask_with_step(run, (name, counted_name(step), step_id), bool(first_unreached(run, step, step_id)))
        if id is not None:
            run.refuse(f"the patch '{name}' has an id, which is that of a step: also give it step=")
        if not (answer := run.patches.ask(run, name)):
            run.patches.last_declined = name, run.read_id
        return answer

    def deprecate_patch(self, name: str) -> None:
        """Replaces `patched` once only the new branch remains. A run that has taken the old one stalls."""
        self._run.check_access()
        self._run.patches.deprecate(self._run, name)

    def allow_new_arguments(self) -> None:
        """Lets a run continue although repeated steps without ids, children or signals get other arguments than it has recorded.

        It also lets the body of such a step have another qualified name.
        """
        self._run.check_access()
        self._run.allows_new_arguments = True

    def set_attributes(self, **attributes: str | float | bool | datetime | list[str] | None) -> None:
        """Sets search attributes, which list filters can match. None removes one. A reserved name stalls the run."""
        run = self._run
        run.check_access()
        # Programs of release 0.5 may set the other reserved names, which change nothing about a run.
        checked = [name for name in attributes if run.rules.checks_usage or name.startswith("Raftoral")]
        if not run.is_replaying and (refusal := reserved_refusal(checked)):
            run.refuse(refusal)
        fields = {}
        for name, value in attributes.items():
            data = values.to_json(value.astimezone(UTC).isoformat() if isinstance(value, datetime) else value)
            fields[name] = run.attributes[name] = pb.Payload(metadata={"encoding": b"json/plain"}, data=data)
            if value is None:
                del run.attributes[name]
        if fields and not run.is_replaying:
            run.notes.append(command("upsert_workflow_search_attributes", search_attributes={"indexed_fields": fields}))

    def set_progress(self, progress: object) -> None:
        """Shows up to 2 KiB of JSON to lists and handles, without a worker. None removes it."""
        run = self._run
        run.check_access()
        data = run.convert(values.to_json, progress)
        if len(data) > PROGRESS_BYTE_COUNT_MAX:
            run.refuse(f"the progress has {len(data)} bytes, and may have {PROGRESS_BYTE_COUNT_MAX}: offer the details by ctx.on_query")
        # It is a memo, so that readers need no worker, and no replay compares it.
        values.put_json(data, (memo := pb.Memo()).fields[PROGRESS_MEMO])
        run.memo = None if progress is None else memo
        if not run.is_replaying:
            # Readers see only the last value of a workflow task.
            run.notes[:] = [note for note in run.notes if note.command_type != pb.COMMAND_TYPE_MODIFY_WORKFLOW_PROPERTIES]
            run.notes.append(command("modify_workflow_properties", upserted_memo=memo))

    @property
    def should_continue_as_new(self) -> bool:
        """Whether the history has become long, and no update is running."""
        return self._run.seems_long and not self._run.updates.are_running()

    @wait_must_be_awaited
    async def wait_for_updates(self) -> None:
        """Waits until no handler of an update is running."""
        self._run.check_access()
        while running := [task for task in self._run.updates.begun.values() if not task.done()]:
            await asyncio.wait(running)

    def continue_as_new(self, *args: object, **kwargs: object) -> NoReturn:
        """Begins the function again with these arguments and an empty history. Unread signals pass to the new run."""
        run = self._run
        run.check_access()
        if asyncio.current_task() is not run.main:
            run.refuse("only the function itself can continue as new, and not one of its tasks or handlers")
        if run.updates.are_running():
            run.refuse("the next run would lack what a running update still changes: first await ctx.wait_for_updates()")
        if run.rules.has_safe_ends and is_within_saga(run):
            run.refuse("the next run could not undo this saga: leave the saga's block, and then call ctx.continue_as_new")
        packed, arguments = pack_for_start(run, run.function, args, kwargs)
        raise ContinueAsNew(packed, arguments, run.convert(run.function._key_of, args, kwargs))
