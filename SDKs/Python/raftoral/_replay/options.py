"""The options and names of steps."""

from collections.abc import Callable
from functools import partial
from typing import Any, Literal, TypedDict

from .._wire.messages import Duration, seconds
from .._wire.settings import check_names
from .loop import Task, current_task, scopes
from .operations import StepOptions
from .run import Run
from .updates import UpdateScope


class CallOptions(TypedDict, total=False):
    """See docs/functions/behavior.md for the meaning and the default of each option."""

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


def _may_serve_others(run: Run, task: Task, update: UpdateScope) -> bool:
    """A task that its handler does not await may consume a queue. After a reset, another update could be its creator."""
    while task.parent and update in task.scopes:
        host = task.group_host
        is_in_own_group = isinstance(host, Task) and (host is task.parent or update in host.scopes)
        is_in_own_group |= host is run.updates.begun.get(update.id, False)
        if not (task.born == run.moment or is_in_own_group or update in (task.waiter_scopes or ())):
            return True
        task = task.parent
    return False


def step_id(run: Run, name: str, is_chosen: bool) -> tuple[str, bool]:
    """The steps of an update are counted apart, because updates overlap."""
    if (within := scopes.get()) and isinstance(within[0], UpdateScope):
        name = f"{within[0].id}/{name}"
        if run.rules.is_strict and _may_serve_others(run, current_task(run), within[0]):
            return run.step_ids.next(name, current_task(run), run, is_chosen)[0], False
    return run.step_ids.next(name, current_task(run), run, is_chosen)
