"""The context variables with which functions and attempts begin.

A function inherits those of its worker. Otherwise a library that sets its variable at the first use would do so in the function,
and that default would hide the program's choice from the steps.

Code changes the settings of arithmetic in place, so each function and attempt gets a copy.
"""

from contextvars import Context

from .._values import Rules
from .loop import scopes

# The name of the class in each module.
_ARITHMETIC_TYPES = {"decimal": "Context", "gmpy2": "context"}
_UNSET = object()


def _overlay(target: Context, source: Context, has_arithmetic: bool) -> Context:
    for variable, value in source.items():
        kind = type(value)
        if (module := kind.__module__) in _ARITHMETIC_TYPES and _ARITHMETIC_TYPES[module] == kind.__name__:
            if has_arithmetic:
                target.run(variable.set, value.copy())
        elif variable is not scopes and target.get(variable, _UNSET) is not value:
            target.run(variable.set, value)
    return target


def snapshot(source: Context, has_arithmetic: bool = True) -> Context:
    # No variable can be removed from a copy.
    return _overlay(source.copy() if has_arithmetic and scopes not in source else Context(), source, has_arithmetic)


def of_function(rules: Rules, served: Context) -> Context:
    return snapshot(served, rules.passes_arithmetic) if rules.passes_variables else Context()


def of_attempt(rules: Rules, served: Context, function: Context) -> Context:
    if not rules.passes_variables:
        return served.copy()
    # Only a task that was given a context of its own lacks a variable of the worker.
    if rules.passes_arithmetic and all(map(function.__contains__, served)):
        return snapshot(function)
    return _overlay(snapshot(served), function, rules.passes_arithmetic)
