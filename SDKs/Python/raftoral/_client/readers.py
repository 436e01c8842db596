"""Keeps references from runs that another SDK may serve.

A worker of another SDK raises an error that code can catch, or drops the details of a failure. No form of a payload makes it
stall, so the writer asks which SDK has begun the run.
"""

import asyncio
from typing import Literal

from google.protobuf.message import Message

from .. import _values as values
from .._errors import CallError, UsageError
from .._wire import schema as pb
from .._wire.channel import Channel
from .._wire.codec import payloads_of
from .._wire.formats import REFERENCES_HEADER, has_format_header
from .._wire.names import SDK_PREFIX, STREAM_SIGNAL, SWIFT_QUEUE
from .._wire.transfers import Transferred

# A page of this size usually has the first workflow task.
_FIRST_EVENT_COUNT = 8
_POLL_SECONDS = 0.2
_Reader = Literal["able", "absent", "unable", "undecided", "hidden"]
_REFUSALS = {
    "unable": "began with another SDK: store the value elsewhere, and pass its address",
    "undecided": "has not begun, so a worker of another SDK may get it: start a worker, and send the value again",
    "hidden": "may have begun with another SDK: give this process a role that can read its history",
}


def _deliveries(message: Message, parent: pb.WorkflowExecution | None) -> list[tuple[pb.WorkflowExecution, Message]]:
    """The parts of a request that another run reads, each with that run."""
    if isinstance(message, pb.SignalWorkflowExecutionRequest) and message.signal_name != STREAM_SIGNAL:
        return [(message.workflow_execution, message.input)]
    if isinstance(message, pb.SignalWithStartWorkflowExecutionRequest):
        return [(pb.WorkflowExecution(workflow_id=message.workflow_id), message.signal_input)]
    if isinstance(message, pb.UpdateWorkflowExecutionRequest):
        return [(message.workflow_execution, message.request.input.args)]
    found: list[tuple[pb.WorkflowExecution, Message]] = []
    for command in message.commands if isinstance(message, pb.RespondWorkflowTaskCompletedRequest) else ():
        if command.command_type == pb.COMMAND_TYPE_SIGNAL_EXTERNAL_WORKFLOW_EXECUTION:
            found.append((command.signal_external_workflow_execution_command_attributes.execution, command))
        elif parent and command.command_type in (pb.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION, pb.COMMAND_TYPE_FAIL_WORKFLOW_EXECUTION):
            found.append((parent, command))
    return found


async def _by_history(channel: Channel, run: pb.WorkflowExecution) -> _Reader:
    async for event in channel.stored_events(run, _FIRST_EVENT_COUNT):
        started = event.workflow_execution_started_event_attributes
        if has_format_header(started.header.fields) or list(payloads_of(started.input, [], "references")):
            return "able"
        # Its code may have no store, so it gets a reference only for a value that cannot stay.
        if started.task_queue.name == SWIFT_QUEUE:
            return "absent"
        if event.event_type == pb.EVENT_TYPE_WORKFLOW_TASK_COMPLETED:
            return "able" if event.workflow_task_completed_event_attributes.sdk_metadata.sdk_name.startswith(SDK_PREFIX) else "unable"
    return "undecided"


async def _reader(channel: Channel, run: pb.WorkflowExecution) -> _Reader:
    try:
        # A run that is named by its run id counts after its end, too, because a repair can continue it.
        if not run.run_id:
            request = pb.DescribeWorkflowExecutionRequest(namespace=channel.settings.namespace, execution=run)
            info = (await channel.exchange(pb.DescribeWorkflowExecution, request)).workflow_execution_info
            if info.HasField("close_time"):
                return "absent"
            run = info.execution
        return await _by_history(channel, run)
    except CallError as error:
        if error.code in ("NOT_FOUND", "PERMISSION_DENIED"):
            return "absent" if error.code == "NOT_FOUND" else "hidden"
        # The caller's own request has not been sent.
        error._is_in_doubt = False
        raise


async def offload_readable(
    channel: Channel,
    message: Message,
    patience: float,
    done: Transferred | None = None,
    parent: pb.WorkflowExecution | None = None,
    moves_all: bool = False,
) -> None:
    """Moves the large values that their runs can read. For one that cannot stay, it waits `patience` seconds for its run to begin."""
    transfers, loop = channel.transfers, asyncio.get_running_loop()
    kept: list[pb.Payload] = []
    for run, part in _deliveries(message, parent):
        if (size := part.ByteSize()) > transfers.inline_byte_count_max or moves_all:
            fits, until = size <= transfers.room, loop.time() + patience
            while (reader := await _reader(channel, run)) == "undecided" and not fits and loop.time() < until:
                await asyncio.sleep(_POLL_SECONDS)
            if reader == "able" or reader == "absent" and not fits:
                if isinstance(message, pb.SignalWithStartWorkflowExecutionRequest):
                    values.put(None, message.header.fields[REFERENCES_HEADER])
                continue
            # A codec may compress it.
            if size > transfers.payload_byte_count_max and not transfers.codec:
                raise UsageError(f"a value of {size} bytes needs the store, but the run {run.workflow_id!r} {_REFUSALS[reader]}")
        kept += payloads_of(part, [])
    await transfers.offload(message, patience, done, kept, moves_all)
