"""What the client needs to know of a function and its app."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol, TypedDict

from .._errors import IdInUse, UsageError
from .._wire import schema as pb
from .._wire import values
from .._wire.attributes import Attributes
from .._wire.flow_keys import Key
from .._wire.messages import Duration
from .._wire.object_ids import Callee
from .._wire.rules import LENIENT, STRICT, Rules
from .._wire.stored.annotations import signature
from .client import Client
from .limits import Limits
from .runs import find_run

KeyFunction = Callable[..., Key]


class StartOptions(TypedDict, total=False):
    """See docs/functions/behavior.md for the meaning and the default of each option."""

    id: str
    reuse: bool
    delay: Duration
    timeout: Duration
    priority: int
    fairness_key: str
    signal: tuple[str, object]
    signal_id: str
    attributes: Attributes


class AppFacts(Protocol):
    queue: str
    _is_strict: bool
    _limits: Limits

    @property
    def _lease(self) -> float: ...
    @property
    def _on_max_attempts(self) -> str: ...
    @property
    def _functions(self) -> Mapping[str, "Target"]: ...
    def _connected(self) -> Client: ...


class Target(Protocol):
    """A function with the options of its next start."""

    name: str
    _queue: str
    _is_remote: bool
    _body: Callable[..., Any]
    _options: StartOptions
    _parameters: values.Parameters

    @property
    def _app(self) -> AppFacts: ...
    @property
    def _callee(self) -> Callee | None: ...
    @property
    def _result_hint(self) -> Any: ...
    def _key_of(self, args: Sequence[object], kwargs: dict[str, Any]) -> str | None: ...
    def _optional_fields(self, key: str | None) -> dict[str, Any]: ...
    def _start_fields(self, key: str | None = None) -> dict[str, Any]: ...


def rules_of(function: Target) -> Rules:
    return STRICT if function._app._is_strict else LENIENT


def is_own(function: Target) -> bool:
    """A remote function may have the name of one of the app's own."""
    if function._callee:
        return not function._is_remote
    namesake = function._app._functions.get(function.name)
    return namesake is not None and namesake._body is function._body


def refuse_method(function: Target, action: str, remedy: str) -> None:
    if function._callee:
        raise UsageError(f"the calls of {function.name} cannot be {action}: {remedy}")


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
    wanted, workflow_id = (function.name, function._queue), run.execution.workflow_id
    # The id of a call belongs to its key, whichever queue has served it.
    if (run.type.name, run.task_queue) == wanted or (function._callee and run.type.name == function.name):
        return
    first = await find_run(client, workflow_id, run.first_run_id)
    if not first or (first.type.name, first.task_queue) != wanted:
        message = (
            f"the id {workflow_id!r} belongs to a run of '{run.type.name}' in the queue '{run.task_queue}', "
            f"and not of '{function.name}' in '{function._queue}': {remedy}"
        )
        raise IdInUse(message, workflow_id) if is_start else UsageError(message)
