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
        if kind.__module__ in _ARITHMETIC_TYPES and _ARITHMETIC_TYPES[kind.__module__] == kind.__name__:
            if has_arithmetic:
                target.run(variable.set, value.copy())
        elif variable is not scopes and target.get(variable, _UNSET) is not value:
            target.run(variable.set, value)
    return target


def snapshot(source: Context, has_arithmetic: bool = True) -> Context:
    for variable in source:
        if variable is scopes or type(source[variable]).__module__ in _ARITHMETIC_TYPES:
            return _overlay(Context(), source, has_arithmetic)
    return source.copy()


def of_function(rules: Rules, served: Context) -> Context:
    return snapshot(served, rules.passes_arithmetic) if rules.passes_variables else Context()


def of_attempt(rules: Rules, served: Context, function: Context) -> Context:
    return _overlay(snapshot(served), function, rules.passes_arithmetic) if rules.passes_variables else served.copy()
