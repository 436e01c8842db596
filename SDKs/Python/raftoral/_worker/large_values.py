"""The transfers of workflow tasks and replays. They come before the code runs, so no code can catch their errors.

A workflow task has no heartbeats, so a transfer may outlast it. The worker keeps what it has transferred for the task's retry.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable, Iterator

from google.protobuf.message import Message

from .._client.client import Client
from .._client.readers import offload_readable
from .._errors import UsageError, log
from .._wire import schema as pb
from .._wire.transfers import Transferred, survey

# A replay has all values of its history in memory. Their limit is this multiple of the history's, which an operator can raise.
HISTORY_FACTOR = 32
# The bytes that all runs download at a time. A single run may exceed it.
LOADING_BYTE_COUNT_MAX = 256 << 20
# What is kept for retries. A single run may exceed the bytes.
KEPT_BYTE_COUNT_MAX, KEPT_RUN_COUNT_MAX, KEPT_SECONDS = 512 << 20, 1_000, 600
# After this time a failed transfer fails its task, which the server retries.
PATIENCE_SECONDS = 0.3


class LargeValues:
    def __init__(self, client: Client) -> None:
        self.client = client
        # By workflow id, with the bytes and the end of the first transfer. The oldest is first.
        self.kept: dict[str, tuple[Transferred, int, float]] = {}
        self.loading_byte_count = 0
        self.line, self.has_room = asyncio.Lock(), asyncio.Event()

    @contextlib.contextmanager
    def keeping(self, workflow_id: str) -> Iterator[Transferred]:
        done = self.kept[workflow_id][0] if workflow_id in self.kept else Transferred()
        try:
            yield done
        finally:
            if done.objects or done.uploads:
                since = self.kept[workflow_id][2] if workflow_id in self.kept else self.client.channel.loop.time()
                self.kept[workflow_id] = done, sum(one.size for one in done.objects), since
                total = sum(byte_count for _, byte_count, _ in self.kept.values())
                while len(self.kept) > KEPT_RUN_COUNT_MAX or total > KEPT_BYTE_COUNT_MAX and len(self.kept) > 1:
                    total -= self.kept.pop(next(other for other in self.kept if other != workflow_id))[1]

    def forget(self, workflow_id: str) -> None:
        self.kept.pop(workflow_id, None)

    def expire(self, now: float) -> None:
        while self.kept and now - self.kept[oldest := next(iter(self.kept))][2] > KEPT_SECONDS:
            self.forget(oldest)

    @contextlib.asynccontextmanager
    async def room(self, byte_count: int) -> AsyncIterator[None]:
        if byte_count:
            async with self.line:
                while self.loading_byte_count and self.loading_byte_count + byte_count > LOADING_BYTE_COUNT_MAX:
                    self.has_room.clear()
                    await self.has_room.wait()
        self.loading_byte_count += byte_count
        try:
            yield
        finally:
            self.loading_byte_count -= byte_count
            self.has_room.set()

    async def load(self, workflow_id: str, events: Iterable[pb.HistoryEvent], earlier_byte_count: int = 0) -> int:
        """Puts the values into the events. Returns their bytes, with those of the earlier events."""
        if not self.client.channel.has_seen_reference:
            return 0
        found = survey(events, earlier_byte_count)
        total = earlier_byte_count + found.byte_count
        if not found.places:
            return total
        if total > HISTORY_FACTOR * self.client.limits.history_bytes:
            await self.client.learn_limits()
        if total > HISTORY_FACTOR * self.client.limits.history_bytes:
            raise UsageError(
                f"the large values of the history have {total} bytes, which is over {HISTORY_FACTOR} times its limit: raise "
                "that with 'raftoral namespace update --max-history-bytes', and use children or ctx.continue_as_new"
            )
        with self.keeping(workflow_id) as done:
            async with self.room(sum(one.size for _, one in found.places if one not in done.objects)):
                await self.client.channel.transfers.fetch(found, PATIENCE_SECONDS, done)
        return total

    async def load_requests(self, workflow_id: str, requests: Iterable[Message]) -> None:
        """An update or a query is not in the history yet. If it keeps a reference, the run rejects it and continues."""
        for request in requests if self.client.channel.has_seen_reference else ():
            try:
                with self.keeping(workflow_id) as done:
                    # Queries could add objects without end, because no completed task releases them.
                    is_kept = not isinstance(request, pb.WorkflowQuery) or sum(one.size for one in done.objects) < KEPT_BYTE_COUNT_MAX
                    await self.client.channel.transfers.resolve(request, PATIENCE_SECONDS, done if is_kept else None)
            except Exception as error:  # noqa: BLE001
                log.warning("the run %r rejects an update or a query: %s", workflow_id, error)

    async def offload(
        self, workflow_id: str, message: Message, parent: pb.WorkflowExecution | None = None, moves_all: bool = False
    ) -> None:
        """With `moves_all`, each value moves that is larger than its reference."""
        with self.keeping(workflow_id) as done:
            await offload_readable(self.client.channel, message, PATIENCE_SECONDS, done, parent, moves_all)
