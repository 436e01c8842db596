"""The bodies that a test runs in place of those of its steps."""

import functools
import types
from collections.abc import Callable, Mapping
from typing import Any

from .._errors import UsageError
from .._replay.arguments import qualified_name
from .._replay.operations import Step

Body = Callable[..., Any]


def _name(key: object) -> str:
    return key if isinstance(key, str) else getattr(key, "__name__", repr(key))


def _rebound(body: Body, function: Body, replacement: Body) -> Body | None:
    """The replacement with the arguments that `body` binds to `function`. None: `body` calls another function."""
    if body == function:
        return replacement
    if isinstance(body, functools.partial) and (inner := _rebound(body.func, function, replacement)):
        return functools.partial(inner, *body.args, **body.keywords)
    if isinstance(body, types.MethodType) and body.__func__ is function:
        return functools.partial(replacement, body.__self__)
    # The SDK wraps the tool of an agent in a body of its own, which has the tool's name.
    return replacement if not qualified_name(body) and _name(body) == _name(function) else None


class Replacements:
    """All workers of a test share one."""

    def __init__(self, bodies: Mapping[Any, Body]) -> None:
        for key, body in bodies.items():
            if not (isinstance(key, str) or callable(key)) or not callable(body):
                raise UsageError(f"the option steps has {key!r}: {body!r}, but maps the name or the function of a step to a function")
        self.bodies = dict(bodies)
        self.used: set[object] = set()
        self.real_names: set[str] = set()
        # By their ids, the calls that hold a replacement. The further attempts of such a step no longer show its own body.
        self.calls: dict[int, object] = {}

    def apply(self, step: Step) -> None:
        body, args, kwargs = step.call
        if id(step.call) in self.calls:
            return
        if found := self.find(step.name, body):
            self.used.add(found[0])
            step.set_call((found[1], args, kwargs))
            self.calls[id(step.call)] = step.call
        elif not step.is_clock:
            self.real_names.add(step.name)

    def find(self, name: str, body: Body) -> tuple[object, Body] | None:
        """The key and the replacement. The name of the step comes first, then its function, and then the name of that."""
        if name in self.bodies:
            return name, self.bodies[name]
        for key, replacement in self.bodies.items():
            if callable(key) and (rebound := _rebound(body, key, replacement)):
                return key, rebound
        return (name, self.bodies[name]) if (name := getattr(body, "__name__", "")) in self.bodies else None

    def check(self) -> None:
        """After a step is renamed, its test must not call the real service and pass."""
        if self.real_names and (unused := sorted(_name(key) for key in self.bodies.keys() - self.used)):
            raise UsageError(
                f"the replacements {unused} were never used, while the steps {sorted(self.real_names)} ran for real: "
                "correct or remove these replacements, or also replace those steps"
            )
