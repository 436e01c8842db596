"""Steps, activities, children and reads of objects, with their options."""

import contextvars
import functools
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Literal, ParamSpec, TypeVar, Unpack, cast, overload

from .. import _values as values
from .._errors import CallError, UsageError
from .._wire import schema as pb
from .._wire.messages import command, duration
from .._wire.names import COMPARES_HEADER, JOIN_HEADER
from . import results
from .branches import await_cancellation
from .definitions import ClassDefinition, Definition
from .inputs import pack_for_start
from .internals import running_loop
from .loop import Future, current_task
from .object_ids import object_id
from .objects.calls import prepare_call
from .operations import Activity, Child, Step, StepOptions, now
from .options import CallOptions, checked, checked_names, id_text, recorded_name, step_name, take_place
from .run import Run
from .saga import SagaState, innermost_saga, is_within_saga

P = ParamSpec("P")
R = TypeVar("R")
C = TypeVar("C", bound="Calls")
M = TypeVar("M", bound=Callable[..., Coroutine[Any, Any, Any]])
_DEFAULTS = StepOptions()
# A read has no effect, so it outlasts any outage.
_READ_OPTIONS = StepOptions(attempts=1_000_000_000, backoff_max=10, read_only=True)


def must_be_awaited(method: M, is_wait: bool = False) -> M:
    @functools.wraps(method)
    def create(calls: "Calls", /, *args: Any, **kwargs: Any) -> Any:
        coroutine, run = method(calls, *args, **kwargs), calls._run
        if (run.rules.checks_unawaited_waits if is_wait else run.rules.has_safe_ends) and running_loop() is run:
            run.unawaited.add(coroutine, method.__name__, args[0] if args else None)
        return coroutine

    return cast(M, create)


def wait_must_be_awaited(method: M) -> M:
    """For an operation without an effect, which older formats let the code drop."""
    return must_be_awaited(method, is_wait=True)


class Calls:
    """Begins steps and activities with the same options."""

    # The activity type of its steps, if their names have details. Operators see problems grouped by it.
    _type_name: str | None = None
    # Gets the usage that an agent's step has stored with its result.
    _add_usage: Callable[[Any], object] | None = None
    _id: str | None = None
    _former_names: tuple[str, ...] = ()
    _is_own = False
    _undo: Callable[[Any], object] | None = None

    def __init__(self, run: Run, options: StepOptions = _DEFAULTS, name: str | None = None, saga: SagaState | None = None) -> None:
        self._run, self._options, self._name, self._saga = run, options, name, saga

    def options(self, **options: Unpack[CallOptions]) -> "Calls":
        """Options stand apart from arguments: `ctx.options(id=invoice, attempts=5).step(charge, cents)`."""
        return self._with(Calls, options)

    def _with(self, kind: type[C], options: CallOptions) -> C:
        calls = kind(self._run, checked(self._options, options), options.get("name", self._name), self._saga)
        calls._id = id_text(self._run, options["id"]) if "id" in options else self._id
        calls._former_names = checked_names(options["former_names"]) if "former_names" in options else self._former_names
        calls._undo = options.get("undo", self._undo)
        return calls

    @overload
    def step(self, body: Callable[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]: ...
    @overload
    def step(self, body: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]: ...
    def step(self, body: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Runs `body` until one outcome is recorded, and returns its stored result. Raises `StepFailed`.

        A body may run several times, so its effects need `attempt().key`. Only the first step of a name has a key, unless the
        steps have the option `id`. A plain `def` runs in a thread.
        """
        if self._run.is_abandoned:
            return self._never()
        self._run.check_access()
        # Another task may await the step, so it takes its compensation and its variables now.
        task = current_task(self._run)
        if task.undos and (self._saga or self._run.generator_sagas):
            owners = self._saga.lineage() if self._saga else task.current_scopes()
            if task.undos[0].saga not in owners:
                task.drop_undos()
        coroutine = self._step(body, args, kwargs, task.take_undo() if task.undos else None, contextvars.copy_context())
        if self._run.rules.has_safe_ends:
            self._run.unawaited.add(coroutine, "step", self._name or body)
        return coroutine

    async def _never(self) -> None:
        """Stops code that has survived its eviction by catching everything. After an error it would try again forever."""
        await Future(self._run)

    async def _step(
        self, body: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], compensation: Any, variables: contextvars.Context
    ) -> Any:
        run = self._run
        run.check_access()
        if current_task(run).parent:
            await await_cancellation(run)
        name, hint = self._name or step_name(run, body), run.convert(run.rules.result_hint, body, args, kwargs)
        saga = self._saga.admit(name) if self._saga else None
        # No code can give an id to the SDK's own steps, and a middleware may read the key of each.
        is_own = body is now or self._is_own
        kept_name = recorded_name(run, (name, *self._former_names), self._id) if self._former_names else name
        place = take_place(run, kept_name, self._id, is_own)
        step = Step(run, place, self._type_name or name, (body, args, kwargs), None if kept_name == name else kept_name)
        step.options = self._options
        step.hint = hint
        step.variables = variables
        step.is_clock = body is now
        if run.sagas and run.rules.has_safe_ends:
            step.is_in_saga = saga is not None or is_within_saga(run)
        if self._undo is not None:
            if not saga:
                run.refuse(
                    "the option undo works only within `async with ctx.saga() as saga`, and on that saga: "
                    "write saga.options(undo=...).step(...)"
                )
            saga.bind(step, self._undo)
        if compensation:
            compensation.undone = step
        if run.host.observer:
            run.host.observer(run, step.id, (args, kwargs))
        result = await (saga.perform(step) if saga else step)
        if self._add_usage and (usage := results.usage_of(result)):
            self._add_usage(usage)
        return results.read(run, step.id, result, hint)

    @must_be_awaited
    async def activity(self, name: str, /, *args: object) -> Any:
        """Runs an activity of a Temporal worker. It needs the option `queue`, and returns JSON's types."""
        run = self._run
        run.check_access()
        if self._undo is not None:
            run.refuse(f"only a step has the option undo: register the compensation of {name} by the saga's undo(...)")
        if self._id is not None:
            run.refuse(f"only a step has the option id, because an activity has no key: pass the id to {name} as an argument")
        if self._options.queue in (None, run.queue):
            run.refuse(f"Temporal's workers have their own queue: write ctx.options(queue=...).activity('{name}', ...)")
        await await_cancellation(run)
        packed = run.stored(run.rules.pack_all, args, what=f"the input of {name}")
        current_task(run).drop_undos()
        saga = self._saga.admit(name) if self._saga else None
        names = self._name or name, *self._former_names
        activity = Activity(run, take_place(run, recorded_name(run, names, None) if self._former_names else names[0]).text, name)
        activity.options, activity.input = self._options, packed
        return run.convert(run.rules.unpack, await (saga.perform(activity) if saga else activity), Any, f"the result of {name}")


def child_key(run: Run, function: Definition, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str | None:
    """A child without a key of its own works for its parent's customer."""
    key = run.convert(function._key_of, args, kwargs)
    return run.flow_key if key is None and not function._is_remote and "fairness_key" not in function._options else key


def as_child(run: Run, function: object) -> Definition:
    run.check_access()
    if not isinstance(function, Definition):
        run.refuse(f"{function!r:.80} cannot be a child: give a durable function, or a method with its key, as in add.of(key)")
    return as_recorded(run, function, "child") if function._former_names else function


def as_recorded(run: Run, function: Definition, kind: Literal["child", "map"]) -> Definition:
    """A run that has started a function under a former name keeps that name, from which the ids and keys of its children derive."""

    def is_recorded(name: str) -> bool:
        return f"map {name}-1" in run.pins if kind == "map" else run.past is not None and f"child {name}" in run.past.child_names

    if (key := (kind, *function._names)) not in run.kept_names:
        run.kept_names[key] = next(filter(is_recorded, function._names), function.name)
    return function._named(run.kept_names[key])


def begin_child(run: Run, function: Definition, args: tuple[Any, ...], kwargs: dict[str, Any], is_awaited: bool) -> Child:
    if function._callee:
        current_task(run).drop_undos()
        call = prepare_call(run, function, args, kwargs, is_awaited)()
        if run.sagas and (saga := innermost_saga(run)):
            saga.last_calls[function._callee.object_id] = call
        return call
    options = function._options
    if unfit := options.keys() & {"signal", "signal_id"}:
        run.refuse(f"a child cannot have the option {min(unfit)}: send the signal after its start")
    if options.get("join") and ("id" not in options or options.get("reuse")):
        run.refuse(f"the option join gets the run that has the id of {function.name}: give the option id, and not the option reuse")
    if "delay" in options and not (run.is_replaying or run.limits.delays_children):
        run.refuse_by_limits(f"this server cannot delay the child {function.name}: upgrade the cluster, or sleep before the child")
    packed, arguments = pack_for_start(run, function, args, kwargs)
    key = child_key(run, function, args, kwargs)
    current_task(run).drop_undos()
    keys_name = run.next_id(f"keys {function.name} {options.get('id', '')} {arguments}")
    header = run.header_for(keys_name, not function._is_remote, is_awaited, options.get("delay"))
    child = Child(run, run.next_id(f"child {function.name}"), function.name)
    # The parent's own id would grow with each generation, and repeats after continue-as-new.
    child.workflow_id = options.get("id") or f"{function.name}-{run.key(child.id)}"
    child.is_awaited = is_awaited
    if options.get("join"):
        child.used_id_remedy = "its id stands for another request, or for a run that has been removed: choose another id"
        values.put("allowed", header.fields[JOIN_HEADER])
        if run.rules.compares_first_inputs:
            child.compared_input = packed
            values.put(None, header.fields[COMPARES_HEADER])
    # A reset starts a child with a generated id again.
    may_repeat = options.get("reuse", "id" not in options)
    reuse_policy = pb.WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE if may_repeat else pb.WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE
    child.command = command(
        "start_child_workflow_execution", workflow_id=child.workflow_id, input=packed, control=child.id, header=header,
        parent_close_policy=pb.PARENT_CLOSE_POLICY_REQUEST_CANCEL if is_awaited else pb.PARENT_CLOSE_POLICY_ABANDON,
        workflow_id_reuse_policy=reuse_policy,
        workflow_task_timeout=duration(function._app._task_lease), **function._start_fields(key),
    )  # fmt: skip
    if run.host.observer:
        run.host.observer(run, child.id, (child.workflow_id, args, kwargs))
    return child


async def read_state(run: Run, objects: ClassDefinition, key: str) -> Any:
    """A step records the stored payload, so that any run can read it strictly."""

    async def read_object(key: str) -> bytes:
        try:
            # Only a worker runs steps.
            return (await objects._fetch(vars(run.host)["client"], key)).SerializeToString()
        except UsageError as error:
            # That would end the retries, and the function could catch it.
            raise CallError("FAILED_PRECONDITION", str(error)) from None

    run.check_access()
    object_id(objects.name, key)
    pin_key = run.next_id(name := f"read {objects.name} {key}")
    calls = Calls(run, _READ_OPTIONS, name)
    calls._is_own = True
    data = await calls._step(read_object, (key,), {}, None, contextvars.copy_context())
    try:
        return objects._state.read(pb.Payload.FromString(data), run, pin_key)[0]
    except Exception as error:  # noqa: BLE001
        run.stall(error)
