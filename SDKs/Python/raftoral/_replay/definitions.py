"""What a run needs of the layers above it: of its function, its app and its worker."""

import contextvars
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, ParamSpec, Protocol, TypeVar

from .._wire import schema as pb
from .._wire import values
from .._wire.rules import Rules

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
    def _on_max_attempts(self) -> str | None: ...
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
    def _options(self) -> Mapping[str, Any]: ...
    def _hint_for(self, rules: Rules) -> Any: ...
    def _key_of(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str | None: ...
    def _start_fields(self, key: str | None = None) -> dict[str, Any]: ...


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

    def function(self, name: str) -> Definition: ...
    def check_payload(self, message: pb.Payloads, what: str) -> None: ...
