"""Starts of runs."""

import functools
import os
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from .. import _values as values
from .._errors import CallError, Unfit, UsageError
from .._replay.inputs import read_input
from .._replay.object_ids import ID_BYTE_COUNT_MAX, check_text
from .._wire import schema as pb
from .._wire.codec import SALT_HEADER, TRACE_HEADER
from .._wire.formats import FORMAT_HEADERS
from .._wire.messages import duration, random_uuid
from .._wire.names import ID_IN_USE_REASON, METHOD_HEADER, NOTES_KEY, SEED_HEADER, START_HEADER
from .client import Client
from .functions import Target, check_owner, is_own
from .handle import Handle, chosen_id
from .repeats import ID_REMEDY, check_removal, check_repetition, join
from .runs import find_run
from .writes import CHECK_FIRST, REPEAT, REPEAT_WITH_ID, Write

Request = pb.StartWorkflowExecutionRequest | pb.SignalWithStartWorkflowExecutionRequest


class Input(NamedTuple):
    arguments: pb.Payloads
    key: str | None


def pack_input(function: Target, args: Sequence[object], kwargs: dict[str, Any]) -> Input:
    """Raises what it can without a connection."""
    if "signal_id" in (options := function._options):
        if "signal" not in options or "id" not in options:
            raise UsageError(f"the option signal_id of {function.name} names one signal to one run: also give the options signal and id")
        check_text(options["signal_id"], "the option signal_id", ID_BYTE_COUNT_MAX)
    arguments = function._rules.sorting.pack_arguments(function._parameters, args, kwargs, f"the input of {function.name}")
    try:
        # Strict rules have read each value back, except for None and bytes, which only a method checks. A conversion may drop a key.
        is_converted = any(b'"hint":"converts"' in payload.metadata.get(NOTES_KEY, b"") for payload in arguments.payloads)
        if not function._is_remote and (function._is_method or not function._is_strict or is_converted):
            read_input(function, function._rules, arguments)
    except Unfit as error:
        raise Unfit(f"{error}. Nothing was started: correct the arguments") from None
    except UsageError:
        # Only the worker must be able to evaluate the hints.
        pass
    return Input(function._callee.input(arguments) if function._callee else arguments, function._key_of(args, kwargs))


def _write_header(client: Client, function: Target, request: Request) -> None:
    options = function._options
    if function._callee:
        values.put(function._callee.method, request.header.fields[METHOD_HEADER])
    elif "id" in options and not options.get("reuse") and "signal" not in options:
        values.put(None, request.header.fields[SEED_HEADER])
    elif options.get("reuse") and "signal" in options and not is_own(function):
        # Without the header of a format, the node keeps this start only for a run that it knows to be a function's.
        values.put(None, request.header.fields[START_HEADER])
    if client.settings.codec:
        values.put(os.urandom(16).hex(), request.header.fields[SALT_HEADER])
    if client.settings.is_tracing:
        from opentelemetry import propagate

        carrier: dict[str, str] = {}
        propagate.inject(carrier)
        if carrier:
            values.put(carrier, request.header.fields[TRACE_HEADER])


@functools.lru_cache(maxsize=1_000)
def _constant_fields(
    kind: Callable[..., Request], namespace: str, identity: str, name: str, queue: str, lease: float, reuses: bool, has_format: bool
) -> bytes:
    policy = pb.WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE if reuses else pb.WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE
    return kind(
        namespace=namespace, identity=identity, workflow_type={"name": name}, task_queue={"name": queue},
        workflow_task_timeout=duration(lease), workflow_id_reuse_policy=policy,
        workflow_id_conflict_policy=pb.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
        header={"fields": dict.fromkeys(FORMAT_HEADERS, values.pack(None).payloads[0])} if has_format else None,
    ).SerializeToString()  # fmt: skip


def new_request(client: Client, function: Target, packed: Input, stored_id: str = "") -> Request:
    """A request with a `stored_id` waits in an outbox. It may be repeated much later, and its identity shows that id in histories."""
    options = function._options
    kind = pb.SignalWithStartWorkflowExecutionRequest if "signal" in options else pb.StartWorkflowExecutionRequest
    fields = function._optional_fields(packed.key)
    if "delay" in options:
        fields["workflow_start_delay"] = duration(options["delay"])
    if "id" in options:
        workflow_id = options["id"]
    else:
        workflow_id = f"{function._callee.object_id}/{random_uuid()}" if function._callee else f"{function.name}-{random_uuid()}"
    request = kind(workflow_id=workflow_id, request_id=stored_id or os.urandom(16).hex(), input=packed.arguments, **fields)
    names = client.settings.namespace, client.identity, function.name, function._queue
    lease = function._app._lease if function._callee else function._app._task_lease
    request.MergeFromString(_constant_fields(kind, *names, lease, bool(options.get("reuse")), is_own(function)))
    _write_header(client, function, request)
    if stored_id:
        request.identity += f" outbox {stored_id}"
    if isinstance(request, pb.SignalWithStartWorkflowExecutionRequest):
        request.signal_name, value = options["signal"]
        request.signal_input.CopyFrom(function._rules.pack_all([value], what := f"the signal {request.signal_name}"))
        if signal_id := options.get("signal_id", stored_id):
            request.request_id = chosen_id(signal_id, request.header, what)
    return request


async def start(client: Client, function: Target, packed: Input) -> Handle[Any]:
    client.check_caller()
    if not client.is_ready:
        await client.ready()
    if function._callee and not client.limits.has_objects:
        await client.require_objects(function.name)
    return await send(client, function, new_request(client, function, packed))


async def _plain(client: Client, given: pb.Payloads, is_stored: bool) -> pb.Payloads:
    return await client.decoded(pb.Payloads(payloads=given.payloads)) if is_stored else given


async def send(client: Client, function: Target, request: Request, is_stored: bool = False) -> Handle[Any]:
    """A stored request has passed the store and the codec already."""
    if function._app._limits.settings:
        await function._app._limits.declare(client)
    if isinstance(request, pb.SignalWithStartWorkflowExecutionRequest):
        return await _send_with_signal(client, function, request, is_stored)
    options, worker = function._options, None if is_stored else client.worker
    if worker and "delay" not in options and is_own(function) and worker.takes_start(function):
        request.request_eager_execution = True
    remedy = REPEAT if is_stored else CHECK_FIRST if options.get("reuse") else REPEAT_WITH_ID
    with Write("the start of", request.workflow_id, remedy) as write:
        try:
            encoded = await client.encoded(request) if not is_stored and (client.settings.codec or client.settings.store) else request
            sent = client.channel.loop.time()
            answer = await client.channel.exchange(pb.StartWorkflowExecution, encoded)
        except CallError as error:
            if error.code != "ALREADY_EXISTS":
                raise
            write.is_answered = True
            check_removal(error, request.workflow_id)
            given = await _plain(client, request.input, is_stored)
            run_id = await join(client, function, request.workflow_id, "", given, error.reason == ID_IN_USE_REASON)
            return Handle(function, request.workflow_id, client, run_id)
        write.is_answered = True
        handle: Handle[Any] = Handle(function, request.workflow_id, client, answer.run_id)
        if worker and answer.HasField("eager_workflow_task"):
            handle._shortcut = worker.take_start(answer.eager_workflow_task, sent)
            # The server fails a call whose state has grown too large in the codec, and only the history shows that.
            if function._callee and client.settings.codec:
                handle._shortcut = None
        elif not answer.started and "id" in options:
            given = await _plain(client, request.input, is_stored)
            await join(client, function, request.workflow_id, answer.run_id, given, is_refused=False)
        return handle


async def _send_with_signal(
    client: Client, function: Target, request: pb.SignalWithStartWorkflowExecutionRequest, is_stored: bool
) -> Handle[Any]:
    options, id = function._options, request.workflow_id
    # The server gives the signal to whichever run has the id, so the check comes first.
    known = await find_run(client, id) if "id" in options else None
    if known and not (options.get("reuse") and known.HasField("close_time")):
        await check_owner(client, function, known, ID_REMEDY, is_start=True)
    is_repeatable = is_stored or "signal_id" in options and not options.get("reuse")
    with Write("the start with a signal of", id, REPEAT if is_repeatable else CHECK_FIRST) as write:
        try:
            answer = await (client.channel.exchange if is_stored else client.call)(pb.SignalWithStartWorkflowExecution, request)
        except CallError as error:
            check_removal(error, id)
            given = await _plain(client, request.signal_input, is_stored and error.reason == ID_IN_USE_REASON)
            run_id = await check_repetition(client, function, id, request.request_id, request.signal_name, given, error)
            return Handle(function, id, client, run_id)
        write.is_answered = True
        is_checked = answer.started or known and known.execution.run_id == answer.run_id
        if not is_checked and (run := await find_run(client, id, answer.run_id)):
            await check_owner(client, function, run, f"{ID_REMEDY}. That run has received the signal")
        return Handle(function, id, client, answer.run_id)
