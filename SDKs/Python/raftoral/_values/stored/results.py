"""The hint of one call's result, with `Self` and type variables replaced by what the call says."""

import contextlib
import functools
import inspect
import types
import typing
import weakref
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Self, TypeVar

from ..._errors import UsageError
from .annotations import annotations, resolved, signature, unwrapped
from .hints import UNIONS, hint_of, inherited_bindings, substituted, union

# The levels of an argument from which a type variable is inferred, and the wrappers around a function.
_DEPTH_MAX = 8
_SEQUENCES = (list, tuple, set, frozenset)
# By function: its annotation, and the hint that this gives in every call. Evaluating it takes longer than storing a small value.
_CLOSED: weakref.WeakKeyDictionary[Any, tuple[Any, Any]] = weakref.WeakKeyDictionary()


def _is_open(hint: Any) -> bool:
    if isinstance(hint, TypeVar) or hint is Self or getattr(hint, "__pydantic_generic_metadata__", {}).get("parameters"):
        return True
    return any(map(_is_open, typing.get_args(hint)))


def _hint_for(items: Any, depth: int = 0) -> Any:
    """A hint that admits these values, and prefers their classes."""
    members: list[Any] = []
    for cls in dict.fromkeys(map(type, items)):
        if depth < _DEPTH_MAX and (cls is dict or cls in _SEQUENCES):
            alike: Any = {id(item): item for item in items if type(item) is cls}.values()
            parts = [_hint_for([part for item in alike for part in item], depth + 1)]
            if cls is dict:
                parts.append(_hint_for([part for item in alike for part in item.values()], depth + 1))
            generic: Any = cls
            members.append(generic[(*parts, ...) if cls is tuple else tuple(parts)])
        elif hint_of(cls).is_readable:
            members.append(cls)
    return union([*members, Any])


def _infer(hint: Any, argument: Any, found: dict[Any, list[Any]]) -> None:
    origin, parts = typing.get_origin(hint), typing.get_args(hint)
    if isinstance(hint, TypeVar):
        found[hint].append(_hint_for([argument]))
    elif not parts:
        return
    elif origin in UNIONS:
        for part in parts:
            _infer(part, argument, found)
    elif origin is type and (isinstance(argument, type) or typing.get_origin(argument)):
        found[parts[0]].append(argument)
    elif origin is Callable and callable(argument):
        if hint_of(returned := call_hint(argument, (), {})).is_readable:
            found[_awaited(parts[-1])].append(returned)
    elif isinstance(argument, dict) and len(parts) == 2:
        found[parts[0]].append(_hint_for(argument))
        found[parts[1]].append(_hint_for(argument.values()))
    elif isinstance(argument, _SEQUENCES):
        for part in parts:
            found[part].append(_hint_for(argument))


def _awaited(hint: Any) -> Any:
    return typing.get_args(hint)[-1] if typing.get_origin(hint) in (Awaitable, Coroutine) and typing.get_args(hint) else hint


def call_hint(function: Any, args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    receiver = None
    for _ in range(_DEPTH_MAX):
        if inspect.isclass(function):
            return function
        if isinstance(function, functools.partial):
            function, args, kwargs = function.func, (*function.args, *args), function.keywords | kwargs
        elif inspect.ismethod(function):
            function, receiver, args = function.__func__, function.__self__, (function.__self__, *args)
        elif hasattr(function, "__wrapped__") and not (inspect.isfunction(function) and "return" in annotations(function)):
            function = function.__wrapped__
        elif callable(function) and not inspect.isroutine(function):
            function, receiver, args = unwrapped(function), function, (function, *args)
        else:
            break
    owner = receiver if receiver is None or isinstance(receiver, type) else type(receiver)
    hint = annotation = annotations(function).get("return", Any)
    # The class of a method may give its names another meaning.
    if (is_function := owner is None and type(function) is types.FunctionType) and (known := _CLOSED.get(function)) and known[0] is annotation:
        return known[1]
    if not isinstance(hint, type):
        hint = _awaited(resolved(hint, function, owner))
    if not _is_open(hint):
        if is_function:
            _CLOSED[function] = annotation, hint
        return hint
    bindings = inherited_bindings(getattr(receiver, "__orig_class__", owner))
    if args:
        bindings[Self] = owner or (args[0] if isinstance(args[0], type) else type(args[0]))
    return substituted(hint, _inferred(function, args, kwargs, owner) | bindings)


def _inferred(function: Any, args: Sequence[Any], kwargs: dict[str, Any], owner: type | None) -> dict[Any, Any]:
    found: dict[Any, list[Any]] = defaultdict(list)
    try:
        bound = signature(function).bind_partial(*args, **kwargs)
    except (TypeError, ValueError):
        # The attempt reports wrong arguments.
        return {}
    bound.apply_defaults()
    for name, argument in bound.arguments.items():
        parameter = bound.signature.parameters[name]
        # The hints of arguments need not exist at run time.
        with contextlib.suppress(UsageError, TypeError):
            hint = resolved(parameter.annotation, function, owner)
            for one in argument if parameter.kind is parameter.VAR_POSITIONAL else [argument]:
                _infer(hint, one, found)
    return {variable: union(hints) for variable, hints in found.items() if isinstance(variable, TypeVar)}
