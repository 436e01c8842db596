"""What a run needs of the layers above it: of its function, its app and its worker."""

import contextvars
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, ParamSpec, Protocol, TypeVar

from .._wire import schema as pb
from .._wire import values
from .._wire.object_ids import Callee
from .._wire.rules import Rules
from .._wire.states import StateType

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)


class _Limits(Protocol):
    @property
    def settings(self) -> Sequence[Any]: ...


class AppChoices(Protocol):
    @property
    def _limits(self) -> _Limits: ...
    @property
    def _lease(self) -> float: ...
    @property
    def _on_max_attempts(self) -> str: ...
    @property
    def _is_strict(self) -> bool: ...


class Definition(Protocol):
    name: str
    _body: Callable[..., Any]
    _parameters: values.Parameters
    _is_remote: bool

    @property
    def _app(self) -> AppChoices: ...
    @property
    def _callee(self) -> Callee | None: ...
    @property
    def _options(self) -> Mapping[str, Any]: ...
    def _hint_for(self, rules: Rules) -> Any: ...
    def _key_of(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str | None: ...
    def _start_fields(self, key: str | None = None) -> dict[str, Any]: ...


class ClassDefinition:
    """A class of objects. It is no protocol, because each run tests for it."""

    name: str
    _state: StateType
    _methods: dict[str, Definition]

    def _stand_in(self) -> Definition:
        """A method without code."""
        raise NotImplementedError

    async def _fetch(self, client: Any, key: str) -> pb.Payload:
        """The stored state, or that of a new key."""
        raise NotImplementedError


class Readable(Protocol[R_co]):
    """An `ObjectClass`, with the type of its state."""

    def read(self, key: str) -> Awaitable[R_co]: ...


class _Started(Protocol[R_co]):
    def result(self) -> Awaitable[R_co]: ...


class TypedDefinition(Definition, Protocol[P, R_co]):
    """A `Function`, with the types of its parameters and its result."""

    def start(self, /, *args: P.args, **kwargs: P.kwargs) -> Awaitable[_Started[R_co]]: ...


class Host(Protocol):
    lease: float
    # Those that its functions inherit.
    variables: contextvars.Context
    # Hears the run, the id and the arguments of each step and child, also in a replay.
    observer: Callable[[Any, str, object], None] | None

    def function(self, name: str) -> Definition | ClassDefinition: ...
    def check_payload(self, message: pb.Payloads, what: str) -> None: ...
