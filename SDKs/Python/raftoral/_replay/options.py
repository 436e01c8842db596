"""The options, names and ids of steps."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Literal, TypedDict
from uuid import UUID

from .._errors import UsageError
from .._wire.messages import Duration, seconds
from .._wire.settings import check_names
from .ids import Place, well_formed
from .loop import scopes
from .operations import StepOptions
from .past import RecordedStep
from .run import Run
from .updates import UpdateScope


class CallOptions(TypedDict, total=False):
    """See docs/reference/options.md for the meaning and the default of each option."""

    name: str
    former_names: Sequence[str]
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


def checked_names(former_names: object) -> tuple[str, ...]:
    if not isinstance(former_names, list | tuple) or not all(isinstance(name, str) and name for name in former_names):
        raise UsageError(f'the option former_names is {former_names!r:.80}: give a list of names, such as ["authorize"]')
    return tuple(former_names)


def checked(former: StepOptions, options: CallOptions) -> StepOptions:
    check_names(options, CallOptions)
    check_choice(options.get("on_max_attempts"))
    if not isinstance(options.get("read_only", False), bool):
        raise ValueError(f"the option read_only is {options['read_only']!r:.80}, and must be True or False")  # noqa: TRY004
    given: dict[str, Any] = {name: value for name, value in options.items() if name not in ("name", "former_names", "id", "undo")}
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


def counted_name(name: str) -> str:
    """The steps of an update are counted apart, because updates overlap."""
    return f"{within[0].id}/{name}" if (within := scopes.get()) and isinstance(within[0], UpdateScope) else name


def take_place(run: Run, name: str, step_id: str | None = None, is_always_keyed: bool = False) -> Place:
    return run.places.take(run, counted_name(name), step_id, is_always_keyed)


def first_unreached(run: Run, name: str, step_id: str | None) -> RecordedStep | None:
    """The first step of this name and id that the history has, and that the code has not reached."""
    has_ids = run.rules.has_step_ids and not run.has_positional_keys
    return run.past.first_unreached(counted_name(name), step_id if has_ids else None) if run.past else None


def recorded_name(run: Run, names: tuple[str, ...], step_id: str | None, prefix: str = "") -> str:
    """Of the names of a renamed step, the one with the earliest record counts. Its further calls keep that name, and so their keys."""
    records = [(record.event_id, name) for name in names if (record := first_unreached(run, prefix + name, step_id))]
    if records:
        run.kept_names["step", prefix, *names] = min(records)[1]
    return run.kept_names.get(("step", prefix, *names), names[0])
