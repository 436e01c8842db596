"""An app's connection to its cluster."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any

from .._errors import CallError, UsageError
from .._replay.loop import RunLoop
from .._wire import values
from .._wire.channel import Channel
from .._wire.link import RARE_PING_SECONDS
from .._wire.messages import Message, method
from .._wire.settings import Settings

if TYPE_CHECKING:
    from .._worker.worker import Worker

# The deadline of a call that waits for a run. Proxies often end silent calls after a minute.
WAIT_SECONDS = 45
# For how long connecting tries the addresses, unless `timeout` is shorter.
CONNECT_SECONDS = 15
# A node that has just started tells its former features. For this long, it is asked again for one that it lacks.
_CATCH_UP_SECONDS = 3
_PAUSING = "on_max_attempts='pause'", "pause steps", "choose 'fail'"
_BINDING = "the option undo", "let a compensation wait for its step", "call the saga's undo(...) before the step"
_LIMITS = method("GetWorkerLimits")


class Client:
    def __init__(self, settings: Settings) -> None:
        self.settings, self.channel, self.process_id = settings, Channel(settings), os.getpid()
        self.identity = f"{os.getpid()}@{socket.gethostname()}"
        self.worker: Worker | None = None
        # Temporal's server does not tell its limits, so these are its defaults.
        self.limits = _LIMITS.response(history_events=51_200, history_bytes=50 << 20, payload_bytes=2 << 20)
        self.is_raftoral = False

    async def open(self) -> None:
        await self.channel.open()
        patience = min(CONNECT_SECONDS, self.settings.timeout)
        await self.channel.exchange(method("GetSystemInfo"), method("GetSystemInfo").request(), patience=patience)
        if (error := await self.learn_limits()) and error.code in ("NOT_FOUND", "UNAUTHENTICATED"):
            raise error

    async def learn_limits(self, patience: float = 0) -> CallError | None:
        try:
            self.limits = await self.channel.exchange(_LIMITS, _LIMITS.request(namespace=self.settings.namespace), 3, patience)
        except CallError as error:
            if error.code == "UNIMPLEMENTED" and self.channel.peers.ping_seconds < RARE_PING_SECONDS:
                # Temporal's server closes a connection that pings every second.
                self.channel.peers.ping_seconds = RARE_PING_SECONDS
                self.channel.change_node()
            return error
        self.is_raftoral = True
        return None

    async def require_pauses(self, chooser: str, patience: float, is_bound: bool = False) -> None:
        """Only a fresh answer shows that the server cannot pause. Without one, it raises the error of the call."""
        end = self.channel.loop.time() + min(patience / 2, _CATCH_UP_SECONDS)
        while not self.limits.pauses_steps:
            error = await self.learn_limits(min(patience, self.settings.timeout))
            if error and error.code != "UNIMPLEMENTED":
                raise error
            if self.limits.pauses_steps:
                return
            if error or self.channel.loop.time() > end:
                option, lack, remedy = _BINDING if is_bound else _PAUSING
                raise UsageError(
                    f"{chooser} has {option}, but this server cannot {lack}: "
                    f"use a Raftoral cluster whose nodes are all newer than 0.5.0, or {remedy}"
                )
            await asyncio.sleep(0.1)

    def check_caller(self) -> None:
        if isinstance(loop := asyncio.get_running_loop(), RunLoop):
            loop.refuse("a durable function cannot call the cluster itself: use ctx.child, ctx.start_child, ctx.send, or a step")
        if loop is not self.channel.loop or os.getpid() != self.process_id:
            raise UsageError("the app was connected in another event loop or process: connect it here, or use connect_blocking")

    def check_payload(self, message: Message, what: str) -> None:
        """With a codec only the server knows the final size."""
        if not self.settings.codec:
            values.check_size(message, what, self.limits.payload_bytes)

    async def ask(self, name: str, waits: bool = False, /, **fields: Any) -> Message:
        """One call through the codec."""
        self.check_caller()
        request = await self.channel.encode(method(name).request(namespace=self.settings.namespace, **fields))
        return await self.channel.decode(await self.channel.exchange(method(name), request, WAIT_SECONDS if waits else 15))

    async def wait(self, name: str, /, **fields: Any) -> Message:
        """A call that the server holds until something happens."""
        while True:
            try:
                return await self.ask(name, True, **fields)
            except CallError as error:
                if error.code != "DEADLINE_EXCEEDED":
                    raise

    async def pages(self, execution: Message, token: bytes = b"", **fields: Any) -> AsyncIterator[Message]:
        """The pages of a history."""
        call = self.wait if fields.get("wait_new_event") else self.ask
        while True:
            page = await call("GetWorkflowExecutionHistory", execution=execution, next_page_token=token, **fields)
            yield page.history
            if not (token := page.next_page_token):
                return
