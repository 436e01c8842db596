"""The options, names and ids of steps."""

from collections.abc import Callable
from functools import partial
from typing import Any, Literal, TypedDict
from uuid import UUID

from .._wire.messages import Duration, seconds
from .._wire.settings import check_names
from .ids import Place, well_formed
from .loop import scopes
from .operations import StepOptions
from .run import Run
from .updates import UpdateScope


class CallOptions(TypedDict, total=False):
    """See docs/reference/options.md for the meaning and the default of each option."""

    name: str
    id: str | int | UUID
    attempts: int
    timeout: Duration
    backoff: Duration
    backoff_max: Duration
    lease: Duration
    queue: str
    on_max_attempts: Literal["pause", "fail"]
    read_only: bool
    undo: Callable[[Any], object]


def check_choice(on_max_attempts: object) -> None:
    if on_max_attempts not in (None, "pause", "fail"):
        raise ValueError(f"the option on_max_attempts is {on_max_attempts!r}, and must be 'pause' or 'fail'")


def checked(former: StepOptions, options: CallOptions) -> StepOptions:
    check_names(options, CallOptions)
    check_choice(options.get("on_max_attempts"))
    if not isinstance(options.get("read_only", False), bool):
        raise ValueError(f"the option read_only is {options['read_only']!r:.80}, and must be True or False")  # noqa: TRY004
    given: dict[str, Any] = {name: value for name, value in options.items() if name not in ("name", "id", "undo")}
    if not given:
        return former
    for name in given.keys() - {"queue", "on_max_attempts", "read_only"}:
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


def id_text(run: Run, given: object) -> str:
    """Members of enums count by their values."""
    if isinstance(given, str) and given:
        return well_formed(str.__str__(given))
    if isinstance(given, UUID):
        return str(given)
    if isinstance(given, int) and not isinstance(given, bool):
        return well_formed(int.__repr__(given))
    run.refuse(f"the option id is {given!r:.80}: give a string that is not empty, an integer or a UUID")


def take_place(run: Run, name: str, step_id: str | None = None, is_always_keyed: bool = False) -> Place:
    """The steps of an update are counted apart, because updates overlap."""
    if (within := scopes.get()) and isinstance(within[0], UpdateScope):
        name = f"{within[0].id}/{name}"
    return run.places.take(run, name, step_id, is_always_keyed)
