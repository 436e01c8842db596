"""What a function and the method of an object have in common."""

import inspect
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from .._errors import UsageError
from .._wire import values
from .._wire.attributes import pack_attributes
from .._wire.flow_keys import key_attribute, key_text
from .._wire.messages import duration
from .._wire.object_ids import Callee
from .._wire.rules import Rules
from .._wire.stored.annotations import signature
from .functions import AppFacts, KeyFunction, StartOptions, rules_of

T = TypeVar("T")


def check_body(name: str, body: Callable[..., Any]) -> None:
    takes_context = any(one.kind < one.KEYWORD_ONLY for one in signature(body).parameters.values())
    if not inspect.iscoroutinefunction(body) or not takes_context:
        raise UsageError(f"write `async def {name}(ctx, ...)`, and call blocking code with `await ctx.step(...)`")


class Declaration:
    _is_remote = False
    _remote_hint: Any = Any
    _key: KeyFunction | None = None
    # Only a method that is bound to a key has it.
    _callee: Callee | None = None

    def __init__(self, app: AppFacts, name: str, body: Callable[..., Any], queue: str) -> None:
        self.name, self._app, self._body, self._queue = name, app, body, queue
        self._parameters = values.Parameters(body, skipped=1)
        self._options: StartOptions = {}
        self._hints: dict[Rules, Any] = {}
        self.__doc__ = body.__doc__

    def _copy_as(self, kind: type[T]) -> T:
        copy = object.__new__(kind)
        copy.__dict__ = self.__dict__.copy()
        return copy

    @property
    def _result_hint(self) -> Any:
        return self._hint_for(rules_of(self))

    def _hint_for(self, rules: Rules) -> Any:
        """The type of its result. It is read late, because it may name a class that follows the function."""
        if rules not in self._hints:
            self._hints[rules] = self._remote_hint if self._is_remote else rules.result_hint(self._body)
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
