"""Evaluates the type hints of functions one by one, because the others may name what only a type checker imports."""

import functools
import inspect
import sys
import types
import typing
from typing import Any

from ..._errors import UsageError

if sys.version_info >= (3, 14):
    import annotationlib

    signature = functools.partial(inspect.signature, annotation_format=annotationlib.Format.FORWARDREF)

    def annotations(function: Any) -> dict[str, Any]:
        try:
            return getattr(function, "__annotations__", {})
        except (NameError, AttributeError):
            return annotationlib.get_annotations(function, format=annotationlib.Format.FORWARDREF)

else:
    signature = inspect.signature

    def annotations(function: Any) -> dict[str, Any]:
        return getattr(function, "__annotations__", {})


def unwrapped(function: Any) -> Any:
    """The function behind a partial one, a method or a callable object."""
    while isinstance(function, functools.partial):
        function = function.func
    if inspect.isroutine(function) or inspect.isclass(function):
        return getattr(function, "__func__", function)
    return type(function).__call__


def resolved(hint: Any, function: Any, owner: type | None = None) -> Any:
    """`owner` is the class of a method, whose type parameters the hint may name."""
    if hint is inspect.Parameter.empty:
        return Any
    holder = types.SimpleNamespace(__annotations__={"hint": hint})
    scopes = [*reversed(owner.__mro__ if owner else ()), function]
    names = {one.__name__: one for scope in scopes for one in getattr(scope, "__type_params__", ())}
    module = getattr(inspect.unwrap(function), "__globals__", {})
    try:
        return typing.get_type_hints(holder, module, names, include_extras=True)["hint"]
    except (NameError, AttributeError, TypeError, SyntaxError) as error:
        name = getattr(function, "__qualname__", type(function).__name__)
        raise UsageError(f"a type hint of {name} is needed at run time, but {error}: import it in its module") from None
