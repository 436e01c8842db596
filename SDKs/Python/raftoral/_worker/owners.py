"""What workflow tasks need of the worker that owns them."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from .._replay.definitions import Host
from .._replay.run import Run
from .._wire import schema as pb
from .._wire.channel import Channel
from .cache import Cache
from .large_values import LargeValues
from .points import Points
from .polls import Poller
from .stalls import Stalls
from .steps import Steps


class RunWorker(Host, Poller, Protocol):
    channel: Channel
    loop: asyncio.AbstractEventLoop
    sticky_queue: dict[str, Any]
    steps: Steps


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
