"""What workflow tasks need of the worker that owns them."""

import asyncio
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Protocol

from .._client.client import Client
from .._replay.definitions import Host
from .._replay.operations import Step
from .._replay.run import Run
from .._wire import schema as pb
from .._wire.channel import Channel
from .cache import Cache
from .large_values import LargeValues
from .points import Points
from .stalls import Stalls


class _Steps(Protocol):
    def eager_slot_count(self) -> int: ...
    def reserve(self, step: Step, /) -> bool: ...
    def release(self, steps: Iterable[Step], /) -> None: ...
    def take(self, task: pb.PollActivityTaskQueueResponse, sent: float, step: Step | None, /) -> None: ...
    def withdraw(self, tickets: set[bytes], /) -> None: ...


class RunWorker(Host, Protocol):
    client: Client
    channel: Channel
    loop: asyncio.AbstractEventLoop
    is_stopping: bool
    sender: dict[str, Any]
    version: dict[str, Any]
    sticky_queue: dict[str, Any]

    @property
    def steps(self) -> _Steps: ...
    def report(self, workflow_id: str, error: BaseException) -> None: ...


class TaskOwner(Protocol):
    worker: RunWorker
    cache: Cache
    large: LargeValues
    points: Points
    stalls: Stalls
    makes_forecasts: bool
    version_fields: bytes
    plain_fields: bytes
    sticky_fields: bytes

    def new_run(self, execution: pb.WorkflowExecution) -> Run: ...
    def after(self, work: Coroutine[Any, Any, Any], then: Callable[[Any, BaseException | None], None]) -> None: ...
    async def history(self, execution: pb.WorkflowExecution, token: bytes = b"") -> list[pb.HistoryEvent]: ...
    def release(self, run_id: str, result: pb.Payloads | None) -> None: ...
    def end_task(self, run_id: str) -> None: ...
