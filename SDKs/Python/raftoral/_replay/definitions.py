"""Functions as they are declared, and what a run needs of the layers above it."""

import contextvars
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, ParamSpec, Protocol, Self, TypedDict, TypeVar

from .. import _values as values
from .._values import LENIENT, STRICT, Attributes, Key, Rules, StateType, key_attribute, key_text, pack_attributes
from .._wire import schema as pb
from .._wire.messages import Duration, duration
from .object_ids import Callee

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)
T = TypeVar("T")
KeyFunction = Callable[..., Key]


class StartOptions(TypedDict, total=False):
    """See docs/reference/options.md for the meaning and the default of each option."""

    id: str
    reuse: bool
    join: bool
    delay: Duration
    timeout: Duration
    priority: int
    fairness_key: str
    signal: tuple[str, object]
    signal_id: str
    attributes: Attributes


class AppChoices(Protocol):
    _lease: float
    _task_lease: float
    _on_max_attempts: str
    _is_strict: bool


class Definition:
    """A function or the method of an object, with the options of its next start."""

    _is_remote = _has_limit = False
    _remote_hint: Any = Any
    _former_names: tuple[str, ...] = ()
    _key: KeyFunction | None = None
    # Only a method that is bound to a key has it.
    _callee: Callee | None = None

    def __init__(self, app: AppChoices, name: str, body: Callable[..., Any], queue: str, is_method: bool = False) -> None:
        self.name, self._app, self._body, self._queue = name, app, body, queue
        self._is_method = is_method
        self._is_strict = is_method or app._is_strict
        self._pauses = is_method or app._on_max_attempts != "fail"
        self._rules = STRICT if self._is_strict else LENIENT
        self._parameters = values.Parameters(body, skipped=1)
        self._options: StartOptions = {}
        self._hints: dict[Rules, Any] = {}
        self.__doc__ = body.__doc__

    def _copy_as(self, kind: type[T]) -> T:
        copy = object.__new__(kind)
        copy.__dict__ = self.__dict__.copy()
        return copy

    @property
    def _names(self) -> tuple[str, ...]:
        """All names that its runs and schedules may have."""
        return self.name, *self._former_names

    def _named(self, name: str) -> Self:
        copy = self._copy_as(type(self))
        copy.name = name
        return copy

    def _hint_for(self, rules: Rules) -> Any:
        """The type of its result. It is read late, because it may name a class that follows the function."""
        if self._is_remote:
            return self._remote_hint
        if rules not in self._hints:
            self._hints[rules] = rules.result_hint(self._body)
        return self._hints[rules]

    def _key_of(self, args: Sequence[object], kwargs: dict[str, Any]) -> str | None:
        if self._key is None:
            return None
        bound = self._parameters.signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return key_text(self._key(*bound.args, **bound.kwargs), self.name)

    def _start_fields(self, key: str | None = None) -> dict[str, Any]:
        """What a start, a child and a schedule have in common."""
        return {"workflow_type": {"name": self.name}, "task_queue": {"name": self._queue}, **self._optional_fields(key)}

    def _optional_fields(self, key: str | None) -> dict[str, Any]:
        options = self._options
        fields: dict[str, Any] = {}
        if "timeout" in options:
            fields["workflow_execution_timeout"] = duration(options["timeout"])
        if "priority" in options or "fairness_key" in options:
            fields["priority"] = {"priority_key": options.get("priority"), "fairness_key": options.get("fairness_key")}
        if key is not None or "attributes" in options:
            fields["search_attributes"] = {"indexed_fields": pack_attributes(options.get("attributes", {})) | key_attribute(key)}
        return fields


class ClassDefinition:
    """A class of objects. It is no protocol, because each run tests for it."""

    name: str
    _state: StateType
    _methods: dict[str, Definition]
    # A method without code.
    _stand_in: Definition

    async def _fetch(self, client: Any, key: str) -> pb.Payload:
        """The stored state, or that of a new key."""
        raise NotImplementedError


class Readable(Protocol[R_co]):
    """An `ObjectClass`, with the type of its state."""

    def read(self, key: str) -> Awaitable[R_co]: ...


class _Started(Protocol[R_co]):
    def result(self) -> Awaitable[R_co]: ...


class TypedDefinition(Protocol[P, R_co]):
    """A `Function`, with the types of its parameters and its result."""

    def start(self, /, *args: P.args, **kwargs: P.kwargs) -> Awaitable[_Started[R_co]]: ...


class Host(Protocol):
    lease: float
    # Those that its functions inherit.
    variables: contextvars.Context
    # Hears the run, the id and the arguments of each step and child, also in a replay.
    observer: Callable[[Any, str, object], None] | None

    def function(self, name: str, /) -> Definition | ClassDefinition: ...
    def check_payload(self, message: pb.Payloads, what: str, /) -> None: ...
