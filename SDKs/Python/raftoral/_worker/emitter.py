"""Sends what an attempt emits in batches. docs/internals/formats.md has their form."""

import asyncio
import collections
import contextlib
import threading
from collections.abc import Callable

from .. import _values as values
from .._errors import CallError, UsageError, log
from .._wire import schema as pb
from .._wire.channel import PASSING_CODES
from .._wire.names import STREAM_SIGNAL
from .lease import Lease
from .reports import REFUSAL_COUNT_MAX, RESEND_SECONDS

BATCH_SECONDS = 0.1
# One batch, and so one value.
BATCH_BYTE_COUNT_MAX = 256 << 10
# The values of an attempt that wait to be sent. Beyond that, its stream is truncated.
UNSENT_BYTE_COUNT_MAX = 16 << 20
# Temporal's server does not bound a stream, so the worker ends it at this part of the history's limits.
_FOREIGN_SHARE_MAX = 0.5


class Emitter:
    def __init__(self, lease: Lease, is_aborted: Callable[[], bool]) -> None:
        self.lease, self.client, self.task = lease, lease.client, lease.task
        self.is_aborted = is_aborted
        self.lock, self.is_finished = threading.Lock(), asyncio.Event()
        self.unsent: collections.deque[bytes] = collections.deque()
        self.byte_count = self.sequence = 0
        self.is_truncated = False
        self.sending = asyncio.run_coroutine_threadsafe(self.send_all(), lease.channel.loop)

    def add(self, value: bytes) -> None:
        if len(value) > BATCH_BYTE_COUNT_MAX:
            raise UsageError(f"an emitted value has {len(value)} bytes, and may have {BATCH_BYTE_COUNT_MAX}: emit it in parts")
        with self.lock:
            self.is_truncated |= self.byte_count + len(value) > UNSENT_BYTE_COUNT_MAX
            if not self.is_truncated:
                self.unsent.append(value)
                self.byte_count += len(value)

    async def finish(self) -> None:
        self.is_finished.set()
        await asyncio.wrap_future(self.sending)

    def take_batch(self) -> bytes:
        with self.lock:
            parts, room = [], BATCH_BYTE_COUNT_MAX
            while self.unsent and len(self.unsent[0]) <= room:
                parts.append(self.unsent.popleft())
                room -= len(parts[-1]) + 1
                self.byte_count -= len(parts[-1])
        return b"[" + b",".join(parts) + b"]"

    async def send_all(self) -> None:
        """A stream that fails never fails its step."""
        reason: object = f"more than {UNSENT_BYTE_COUNT_MAX} bytes have waited to be sent"
        try:
            while self.unsent or not (self.is_finished.is_set() or self.is_truncated or self.client.channel.is_closed):
                if self.byte_count < BATCH_BYTE_COUNT_MAX:
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(self.is_finished.wait(), BATCH_SECONDS)
                if self.unsent:
                    await self.send(self.take_batch())
        except Exception as error:  # noqa: BLE001
            self.is_truncated = True
            reason = error
        if self.is_truncated:
            if not self.is_aborted():
                step = f"{self.task.activity_id} in {self.task.workflow_execution.workflow_id!r}"
                log.warning("the stream of %s is truncated, so the step continues without sending its values: %s", step, reason)
            with contextlib.suppress(CallError):
                await self.send(None)

    async def send(self, content: bytes | None) -> None:
        """Outlasts an outage, as the attempt's result does. It gives up a batch that fails while heartbeats succeed."""
        self.sequence += 1
        refusal_count, heard = 0, self.lease.answered
        while True:
            try:
                return await self.send_once(content)
            except CallError as error:
                refusal_count += self.lease.answered > heard
                heard = self.lease.answered
                is_passing = error.code in PASSING_CODES or error.code == "UNAUTHENTICATED"
                if not is_passing or refusal_count >= REFUSAL_COUNT_MAX or self.client.channel.is_closed or self.lease.is_upload_overdue():
                    raise
            await asyncio.sleep(RESEND_SECONDS)

    async def send_once(self, content: bytes | None) -> None:
        task, client, batch = self.task, self.client, pb.Payloads()
        label = {
            "step": task.activity_id,
            "began": task.started_time.ToMilliseconds(),
            "attempt": task.attempt,
            "sequence": self.sequence,
        }
        batch.payloads.add(metadata={"encoding": STREAM_SIGNAL.encode()}, data=values.to_json(label))
        if content:
            batch.payloads.add(metadata={"encoding": b"json/plain"}, data=content)
        if not client.limits.takes_streams and self.sequence == 1:
            await client.learn_limits()
        if client.limits.takes_streams:
            heartbeat = pb.RecordActivityTaskHeartbeatRequest(task_token=task.task_token, details=batch)
            await client.call(pb.RecordActivityTaskHeartbeat, heartbeat)
            return
        run = task.workflow_execution
        if content and self.sequence % 10 == 1:
            info = (await client.describe(run.workflow_id, run.run_id)).workflow_execution_info
            share = max(info.history_length / client.limits.history_events, info.history_size_bytes / client.limits.history_bytes)
            if share > _FOREIGN_SHARE_MAX:
                raise UsageError(
                    "this server stores streams as signals, and the run's history has passed half of its limit. "
                    "Emit fewer values, or continue as new earlier"
                )
        signal = pb.SignalWorkflowExecutionRequest(workflow_execution=run, signal_name=STREAM_SIGNAL, input=batch)
        await client.call(pb.SignalWorkflowExecution, signal)
