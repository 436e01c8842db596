"""Holds the results of a map back while their receiver lacks room: the server would record them, and terminate it at its limit.

Each running item or batch may take an equal part of its parent's free bytes, so all can send at once without agreeing.
A part grows when the others end with less. No command depends on this, so it is no part of the history format.
"""

import asyncio

from .._client.client import Client
from .._errors import UsageError, ignoring
from .._replay.maps.messages import BATCH_ID
from .._replay.maps.plan import HISTORY_BYTES_OF_ITEM
from .._replay.run import Run
from .._wire import schema as pb
from .._wire.names import MAP_NAME

# Results may fill a history up to this part of its limit. The rest is for small ones, which are sent unchecked.
_RECEIVER_SHARE_MAX = 0.85
_SMALL_BYTE_COUNT = 1 << 10
# The bound for a batch, which records each result again when it sends it, and for a parent with a full buffer.
_HISTORY_SHARE_MAX = 0.94
# What may arrive during a workflow task. The size of the history includes it only afterwards.
_BUFFERED_BYTE_COUNT_MAX = 2 << 20
# The pauses before each look at a parent whose workflow task hides its size.
_PAUSE_SECONDS = 0, 0.02, 0.1, 0.5


def sends_results(run: Run, closing: pb.Command | None) -> bool:
    if run.function.name == MAP_NAME:
        return not run.maps.listeners
    is_end = closing is not None and closing.command_type != pb.COMMAND_TYPE_CONTINUE_AS_NEW_WORKFLOW_EXECUTION
    return bool(is_end and run.parent and BATCH_ID.fullmatch(run.parent.workflow_id))


def is_small(client: Client, byte_count: int) -> bool:
    return byte_count <= max(_SMALL_BYTE_COUNT, client.limits.history_bytes // HISTORY_BYTES_OF_ITEM)


async def lack_of_room(client: Client, run: Run, byte_count: int) -> UsageError | None:
    """The error for which the run must stall, instead of sending so many bytes."""
    if not run.parent or is_small(client, byte_count):
        return None
    is_full = run.function.name == MAP_NAME and run.room.byte_count + byte_count > _HISTORY_SHARE_MAX * client.limits.history_bytes
    if not is_full and await _fits_parent(client, run.parent.workflow_id, run.function.name, byte_count):
        return None
    client.channel.spawn(client.learn_limits())
    return UsageError(
        f"the run waits, because the history of '{run.workflow_id if is_full else run.parent.workflow_id}' is too close to the "
        f"size limit for more results of a map ({byte_count} bytes). If it does not continue by itself, raise the limit with "
        "'raftoral namespace update --max-history-bytes', or set the option `store` for large values in all workers and clients"
    )


async def _fits_parent(client: Client, parent_id: str, sender_name: str, byte_count: int) -> bool:
    for seconds in _PAUSE_SECONDS:
        await asyncio.sleep(seconds)
        parent = None
        with ignoring("NOT_FOUND"):
            parent = await client.describe(parent_id)
        if not parent or parent.workflow_execution_info.HasField("close_time"):
            return True
        sender_count = max(sum(child.workflow_type_name == sender_name for child in parent.pending_children), 1)
        total = parent.workflow_execution_info.history_size_bytes + sender_count * byte_count
        if total > _RECEIVER_SHARE_MAX * client.limits.history_bytes:
            return False
        is_buffering = parent.pending_workflow_task.state == pb.PENDING_WORKFLOW_TASK_STATE_STARTED
        if not is_buffering or total + _BUFFERED_BYTE_COUNT_MAX <= _HISTORY_SHARE_MAX * client.limits.history_bytes:
            return True
    return False
