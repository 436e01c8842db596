"""The arguments of a function or a method. A caller sends those that its code gave, and the run adds the defaults."""

import contextlib
import inspect
from collections.abc import Sequence
from typing import Any

from .._errors import Unfit, UsageError, stalling_as
from .._values import Rules, admits, digest, resolved
from .._wire import schema as pb
from .definitions import Definition
from .state import RunState

WAIT_REMEDY = "It waits for a worker that can take it: deploy one, which after a rollback is the newer code, or cancel it if it is a mistake"


def pack_for_start(run: RunState, function: Definition, args: Sequence[object], kwargs: dict[str, Any]) -> tuple[pb.Payloads, str]:
    """The input of a child or a next run, and the digest from which its keys derive. That includes the defaults in all formats."""
    parameters, what = function._parameters, f"the input of {function.name}"
    whole = run.convert(parameters.split, args, kwargs, True)
    packed = run.stored(run.rules.pack_arguments, parameters, *whole, what=what)
    arguments = digest(*whole, packed, run.may_have_old_keys)
    if run.rules.omits_defaults and len(args) + len(kwargs) < sum(map(len, whole)):
        packed = run.stored(run.rules.pack_arguments, parameters, args, kwargs, what=what)
    return packed, arguments


def read_input(function: Definition, rules: Rules, packed: pb.Payloads, run: RunState | None = None) -> tuple[list[Any], dict[str, Any]]:
    """Raises `Unfit`. A client has no `run`, and gets the same verdict as a worker with its code."""
    parameters, what = function._parameters, f"the input of {function.name}"
    try:
        args, kwargs = rules.unpack_call(parameters, packed, what, run, "input")
    except TypeError as error:
        raise Unfit(f"{what} does not fit its parameters: {error}") from None
    if function._is_method:
        hints = [*map(parameters.hint, range(len(args))), *map(parameters.hint_by_name, kwargs)]
        for value, hint in zip((*args, *kwargs.values()), hints, strict=True):
            if not admits(hint, value, what):
                raise Unfit(f"{what} has {type(value).__name__} where its type hint says {getattr(hint, '__name__', hint)}")
    return args, kwargs


def begin_body(run: RunState, rules: Rules, context: object, packed: pb.Payloads) -> Any:
    """Returns the coroutine of the run's function or method."""
    function = run.function
    try:
        args, kwargs = read_input(function, rules, packed, run)
    except Unfit as error:
        remedy = "The run has begun with other code: restore that until it has ended" if run.is_replaying else WAIT_REMEDY
        raise stalling_as(Unfit(f"{error}. {remedy}"), "UnfitInput", function.name if function._is_method else "") from None
    if not (function._parameters.optional and run.rules.omits_defaults):
        return function._body(context, *args, **kwargs)
    bound = function._parameters.signature.bind(*args, **kwargs)
    for parameter in function._parameters.optional:
        if parameter.name not in bound.arguments:
            bound.arguments[parameter.name] = _default(run, parameter)
    return function._body(context, *bound.args, **bound.kwargs)


def _default(run: RunState, parameter: inspect.Parameter) -> Any:
    """A pin keeps it, because a deploy could change it, and runs must not share a mutable one."""
    key, what = f"default {parameter.name}", f"the default of {parameter.name} in {run.function.name}"

    def hint() -> Any:
        return resolved(parameter.annotation, run.function._parameters.function)

    if (pinned := run.pinned(key)) is not None:
        return run.rules.take(pinned, hint(), what, run, f"read {key}")
    # A sentinel cannot be stored.
    with contextlib.suppress(UsageError):
        payload = run.rules.pack(parameter.default, hint(), what).payloads[0]
        value = run.rules.take(payload, hint(), what, run, f"read {key}")
        run.pin(key, payload)
        return value
    return parameter.default
