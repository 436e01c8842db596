"""An id stands for one request. The cluster sees only encoded values, so the client compares a repetition with the first one."""

import collections
import contextlib
import inspect
import json
from typing import Any

from .. import _values as values
from .._errors import CallError, IdInUse, UsageError
from .._replay.object_ids import Callee
from .._text import shell_word
from .._wire import schema as pb
from .._wire.names import FIRST_EVENT_KEY, FIRST_RUN_KEY, ID_IN_USE_REASON, NOTES_KEY
from .client import Client
from .functions import Target, check_owner
from .runs import find_event, find_run

ID_REMEDY = "choose another id, such as one that begins with the function's name"
_WHAT = "the input of the first request with this id"


def _classes(payload: pb.Payload) -> list[str] | None:
    """The names of the value's classes, whose JSON may be alike. None if its writer has not noted Python's types."""
    shapes = json.loads(payload.metadata.get(NOTES_KEY, b"{}")).get("shapes")
    return shapes and [shape[1].partition(":")[2] for shape in shapes if shape[0] == "class"]


def _are_equal(function: Target, one: pb.Payload, other: pb.Payload) -> bool:
    if one == other or values.KEYWORDS_ENCODING in (one.metadata.get("encoding"), other.metadata.get("encoding")):
        return one == other
    if None in (classes := [_classes(one), _classes(other)]):
        return bool(values.take(one) == values.take(other))
    # A deploy may have added or removed a field that nothing has set.
    if classes[0] == classes[1] and one.data != other.data and values.given_data(one) == values.given_data(other):
        return True
    # The equality of a class with a serializer may leave out a part, or go by item.
    if any(b'"serialized",' in payload.metadata[NOTES_KEY] for payload in (one, other)):
        return classes[0] == classes[1] and bool(values.take(one) == values.take(other))
    return classes[0] == classes[1] and bool(function._rules.take(one, Any, _WHAT) == function._rules.take(other, Any, _WHAT))


def _are_equal_lists(function: Target, first: pb.Payloads, given: pb.Payloads) -> bool:
    return len(first.payloads) == len(given.payloads) and all(map(lambda *pair: _are_equal(function, *pair), first.payloads, given.payloads))


def _arguments(function: Target, packed: pb.Payloads) -> dict[str, Any]:
    """The arguments as the function gets them."""
    own = pb.Payloads(payloads=packed.payloads[1:]) if function._callee else packed
    args, kwargs = function._rules.unpack_call(function._parameters, own, _WHAT)
    (bound := function._parameters.signature.bind(*args, **kwargs)).apply_defaults()
    return bound.arguments


def _with_defaults(function: Target, packed: pb.Payloads) -> pb.Payloads:
    """The input as the stored starts of release 0.6 have it. Its bytes match even if its values have no equality."""
    parameters = function._parameters
    bound = inspect.BoundArguments(parameters.signature, collections.OrderedDict(_arguments(function, packed)))
    whole = function._rules.sorting.pack_arguments(parameters, bound.args, bound.kwargs, _WHAT)
    return function._callee.input(whole) if function._callee else whole


def _is_same_input(function: Target, first: pb.Payloads, given: pb.Payloads) -> bool:
    is_serialized = any(b'"serialized",' in payload.metadata.get(NOTES_KEY, b"") for payload in given.payloads)
    if first != given and not function._is_remote:
        # Only the worker must be able to evaluate the hints, and the first input need not fit them.
        with contextlib.suppress(UsageError, TypeError, ValueError):
            if function._parameters.optional and _are_equal_lists(function, first, _with_defaults(function, given)):
                return True
            if not is_serialized:
                return _arguments(function, first) == _arguments(function, given)
    return _are_equal_lists(function, first, given)


async def _start_of(client: Client, run: pb.WorkflowExecutionInfo) -> pb.WorkflowExecutionStartedEventAttributes | None:
    event = await find_event(client, run.execution.workflow_id, run.first_run_id or run.execution.run_id, 1)
    return event.workflow_execution_started_event_attributes if event else None


async def other_method(client: Client, callee: Callee, run: pb.WorkflowExecutionInfo) -> object:
    """The method of this call, unless it is that of `callee`."""
    start = await _start_of(client, run)
    method = values.unpack(await client.decoded(pb.Payloads(payloads=start.input.payloads[:1]))) if start else callee.method
    return None if method == callee.method else method


def check_removal(error: CallError, workflow_id: str) -> None:
    """Raises `IdInUse` if the mark of a removed run has refused a start. Only that refusal names no run."""
    if error.reason == ID_IN_USE_REASON and FIRST_RUN_KEY not in error._metadata:
        raise IdInUse(
            f"the id {workflow_id!r} stays taken, because its run was deleted, or has expired without completing: choose another id, "
            "or give the option reuse, with which the steps get fresh keys and act again", workflow_id,
        ) from None  # fmt: skip


async def join(client: Client, function: Target, workflow_id: str, run_id: str, given: pb.Payloads, is_refused: bool) -> str:
    """Returns the id of the run that a start has met, or raises `IdInUse`.

    If the first run has expired or this role cannot read it, only the node's verdict `is_refused` and the function count.
    """
    run = await find_run(client, workflow_id, run_id)
    if run:
        await check_owner(client, function, run, ID_REMEDY, is_start=True)
    difference = "another method or input" if is_refused else ""
    if run and (start := await _start_of(client, run)):
        first = await client.decoded(start.input)
        if start.workflow_type.name not in function._names:
            difference = f"the function '{start.workflow_type.name}'"
        elif function._callee and (method := values.unpack(first)) != function._callee.method:
            difference = f"the method {method!r:.130}"
        else:
            difference = "" if _is_same_input(function, first, given) else "another input"
    if difference:
        raise IdInUse(
            f"the id {workflow_id!r} belongs to a {'call' if function._callee else 'run'} that began with {difference}: choose another "
            f"id, or get that one with handle(id). `raftoral workflow describe {shell_word(workflow_id)}` shows it", workflow_id,
        ) from None  # fmt: skip
    return run.execution.run_id if run else run_id


async def check_repetition(client: Client, function: Target, workflow_id: str, id: str, name: str, given: pb.Payloads, error: CallError) -> str:
    """Raises unless `error` has refused an equal signal or update. Returns the id of the run that has got the first one."""
    if error.reason != ID_IN_USE_REASON:
        raise error
    run_id, event_id = error._metadata.get(FIRST_RUN_KEY, ""), int(error._metadata.get(FIRST_EVENT_KEY, 0))
    difference = "a request that is no longer stored, or that this role cannot read"
    if event_id and (event := await find_event(client, workflow_id, run_id, event_id)):
        signal = event.workflow_execution_signaled_event_attributes
        update = event.workflow_execution_update_accepted_event_attributes.accepted_request.input
        update.MergeFrom(event.workflow_execution_update_admitted_event_attributes.request.input)
        kind, first_name, first = ("update", update.name, update.args) if update.name else ("signal", signal.signal_name, signal.input)
        # The command line sends no payload where the SDKs send None.
        first = await client.decoded(first) if first.payloads or update.name else values.pack(None)
        if first_name == name and _are_equal_lists(function, first, given):
            return run_id
        difference = f"the {kind} '{first_name}'{' with another value' if first_name == name else ''}"
    raise IdInUse(
        f"the id {id!r} belongs to {difference}: choose another id for '{name}'. "
        f"`raftoral workflow history {shell_word(workflow_id)} --run-id {run_id}` shows the first as event {event_id}", id,
    ) from None  # fmt: skip
