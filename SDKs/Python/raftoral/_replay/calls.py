"""Steps, activities and children, with their options."""

import contextvars
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import TYPE_CHECKING, Any, Literal, ParamSpec, TypedDict, TypeVar, Unpack, overload

from .._wire import values
from .._wire.messages import Duration, command, duration, enum_value, seconds
from .._wire.settings import check_names
from .loop import current_task, scopes
from .operations import Activity, Child, Step, StepOptions
from .run import Run, digest
from .updates import UpdateScope

if TYPE_CHECKING:
    from .._app import Function

P = ParamSpec("P")
R = TypeVar("R")
_DEFAULTS = StepOptions()


class CallOptions(TypedDict, total=False):
    """docs/functions/behavior.md describes each."""

    name: str
    attempts: int
    timeout: Duration
    backoff: Duration
    backoff_max: Duration
    lease: Duration
    queue: str
    on_max_attempts: Literal["pause", "fail"]
    undo: Callable[[Any], object]


def check_choice(on_max_attempts: object) -> None:
    if on_max_attempts not in (None, "pause", "fail"):
        raise ValueError(f"the option on_max_attempts is {on_max_attempts!r}, and must be 'pause' or 'fail'")


def checked(former: StepOptions, options: CallOptions) -> StepOptions:
    check_names(options, CallOptions)
    check_choice(options.get("on_max_attempts"))
    given: dict[str, Any] = {name: value for name, value in options.items() if name not in ("name", "undo")}
    for name in given.keys() - {"queue", "on_max_attempts"}:
        given[name] = seconds(given[name])
        if not given[name] > 0:
            raise ValueError(f"the option {name} is {given[name]}, and must be more than 0")
    return former._replace(**given)


def step_name(run: Run, body: Any) -> str:
    name: str = getattr(body.func if isinstance(body, partial) else body, "__name__", type(body).__name__)
    if not callable(body):
        run.refuse(
            "give a step its function and arguments apart, as in ctx.step(charge, order); for a durable function, use ctx.child"
        )
    if name == "<lambda>":
        run.refuse("a lambda has no name for its step: write ctx.options(name=...).step(...)")
    return name


def step_id(run: Run, name: str, is_chosen: bool) -> tuple[str, bool]:
    """The steps of an update are counted apart, because updates overlap."""
    if (within := scopes.get()) and isinstance(within[0], UpdateScope):
        name = f"{within[0].id}/{name}"
    return run.step_ids.next(name, current_task(), run, is_chosen)


class Calls:
    """Begins steps and activities with the same options."""

    def __init__(
        self, run: Run, options: StepOptions = _DEFAULTS, name: str | None = None, undo: Callable[[Any], object] | None = None
    ) -> None:
        self._run, self._options, self._name, self._undo = run, options, name, undo

    def options(self, **options: Unpack[CallOptions]) -> "Calls":
        """Options stand apart from arguments: `ctx.options(attempts=5).step(charge, order)`."""
        name, undo = options.get("name", self._name), options.get("undo", self._undo)
        return Calls(self._run, checked(self._options, options), name, undo)

    @overload
    def step(self, body: Callable[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]: ...
    @overload
    def step(self, body: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]: ...
    def step(self, body: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Runs `body` until one outcome is recorded, and returns its stored result. Raises `StepFailed`.

        A body may run several times, so its effects need `attempt().key`. A plain `def` runs in a thread.
        """
        self._run.check_access()
        # Another task may await the step, so it takes its compensation now.
        return self._step(body, args, kwargs, current_task().take_undo())

    async def _step(self, body: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], compensation: Any) -> Any:
        run = self._run
        run.check_access()
        name, hint = self._name or step_name(run, body), values.result_hint(body)
        operation_id, has_key = step_id(run, name, self._name is not None)
        step = Step(run, operation_id, name)
        step.call, step.options, step.has_key = (body, args, kwargs), self._options, has_key
        step.hint, step.variables = hint, contextvars.copy_context()
        if self._undo is not None:
            if not (saga := run.open_saga()):
                run.refuse("the option undo works only within `async with ctx.saga()`: give a handler a saga of its own")
            saga.bind(step, self._undo, hint, self._name is not None)
        if compensation:
            compensation.undone = step
        if run.host.observer:
            run.host.observer(run, operation_id, (args, kwargs))
        return values.step_result(step.id, await step, hint)

    async def activity(self, name: str, /, *args: object) -> Any:
        """Runs an activity of a Temporal worker. It needs the option `queue`, and returns JSON's types."""
        run = self._run
        run.check_access()
        if self._undo is not None:
            run.refuse(f"only a step has the option undo: register the compensation of {name} by the saga's undo(...)")
        if self._options.queue in (None, run.queue):
            run.refuse(f"Temporal's workers have their own queue: write ctx.options(queue=...).activity('{name}', ...)")
        run.host.check_payload(packed := values.pack(*args), f"the input of {name}")
        current_task().drop_undos()
        activity = Activity(run, step_id(run, self._name or name, True)[0], name)
        activity.options, activity.input = self._options, packed
        return values.unpack(await activity)


def begin_child(
    run: Run, function: "Function[..., Any]", args: tuple[Any, ...], kwargs: dict[str, Any], is_awaited: bool
) -> Child:
    run.check_access()
    options = function._options
    if unfit := options.keys() & {"delay", "signal"}:
        run.refuse(f"a child cannot have the option {min(unfit)}: sleep before it, or send the signal after its start")
    run.host.check_payload(packed := function._parameters.pack(args, kwargs), f"the input of {function.name}")
    current_task().drop_undos()
    header = run.header_for(run.next_id(f"keys {function.name} {options.get('id', '')} {digest(packed)}"))
    child = Child(run, run.next_id(f"child {function.name}"), function.name)
    # The parent's own id would grow with each generation, and repeats after continue-as-new.
    child.workflow_id = options.get("id") or f"{function.name}-{run.key(child.id)}"
    child.is_awaited = is_awaited
    # A reset starts a child with a generated id again.
    may_repeat = options.get("reuse", "id" not in options)
    child.command = command(
        "start_child_workflow_execution", workflow_id=child.workflow_id, input=packed, control=child.id, header=header,
        parent_close_policy=enum_value("PARENT_CLOSE_POLICY_REQUEST_CANCEL" if is_awaited else "PARENT_CLOSE_POLICY_ABANDON"),
        workflow_id_reuse_policy=enum_value(f"WORKFLOW_ID_REUSE_POLICY_{'ALLOW' if may_repeat else 'REJECT'}_DUPLICATE"),
        workflow_task_timeout=duration(function._app._lease), **function._start_fields(),
    )  # fmt: skip
    if run.host.observer:
        run.host.observer(run, child.id, (child.workflow_id, args, kwargs))
    return child
