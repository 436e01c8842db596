"""What the client needs to know of a function and its app."""

import inspect
from collections.abc import Callable, Mapping
from typing import Any, Generic, ParamSpec, Protocol, TypeVar

from .._errors import IdInUse, UsageError
from .._replay.definitions import AppChoices, Definition, KeyFunction
from .._values import signature
from .._wire import schema as pb
from .client import Client
from .limits import Limits
from .runs import find_run

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)


class AppFacts(AppChoices, Protocol):
    queue: str
    _limits: Limits

    @property
    def _functions(self) -> Mapping[str, "Target"]: ...
    def _connected(self) -> Client: ...


class Startable(Definition, Generic[P, R_co]):
    """A `Function` or a `BoundMethod`, with the types of its parameters and its result."""

    _app: AppFacts
    # What its schedules do with missed times. None: it cannot be scheduled.
    _overlap: str | None = None


Target = Startable[..., Any]


def is_own(function: Target) -> bool:
    """A remote function may have the name of one of the app's own."""
    if function._callee:
        return not function._is_remote
    namesake = function._app._functions.get(function.name)
    return namesake is not None and namesake._body is function._body


def refuse_method(function: Target, action: str, remedy: str) -> None:
    if function._callee:
        raise UsageError(f"the calls of {function.name} cannot be {action}: {remedy}")


def check_body(name: str, body: Callable[..., Any]) -> None:
    takes_context = any(one.kind < one.KEYWORD_ONLY for one in signature(body).parameters.values())
    if not inspect.iscoroutinefunction(body) or not takes_context:
        raise UsageError(f"write `async def {name}(ctx, ...)`, and call blocking code with `await ctx.step(...)`")


def check_key(function: Target, key: KeyFunction) -> None:
    if not callable(key) or inspect.iscoroutinefunction(key):
        raise UsageError(f"the key of {function.name} must be a plain function of its arguments, such as key=lambda job: job.tenant")
    parameters = function._parameters.signature.parameters.values()
    if inspect.isfunction(key) and not any(one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD) for one in parameters):
        named = {one.name: one for one in parameters if one.kind is one.KEYWORD_ONLY}
        try:
            signature(key).bind(*(one for one in parameters if one.name not in named), **named)
        except TypeError:
            names = ", ".join(one.name for one in parameters)
            raise UsageError(f"the key of {function.name} gets all its arguments but ctx: write key=lambda {names}: ...") from None


async def check_owner(client: Client, function: Target, run: pb.WorkflowExecutionInfo, remedy: str, is_start: bool = False) -> None:
    """Refuses the run of another function. A Temporal workflow may continue as another, so its first run counts, too."""
    wanted, workflow_id = [(name, function._queue) for name in function._names], run.execution.workflow_id
    # The id of a call belongs to its key, whichever queue has served it.
    if (run.type.name, run.task_queue) in wanted or (function._callee and run.type.name == function.name):
        return
    first = await find_run(client, workflow_id, run.first_run_id)
    if not first or (first.type.name, first.task_queue) not in wanted:
        message = (
            f"the id {workflow_id!r} belongs to a run of '{run.type.name}' in the queue '{run.task_queue}', "
            f"and not of '{function.name}' in '{function._queue}': {remedy}"
        )
        raise IdInUse(message, workflow_id) if is_start else UsageError(message)
