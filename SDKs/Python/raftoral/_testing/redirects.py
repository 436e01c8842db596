"""Leads the connections that the code under test makes to the test's server, from any thread or event loop."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from typing import Any, TypeVar

from .._app import App
from .._client.client import Client
from .._errors import UsageError
from .._replay.internals import running_loop
from .._wire import schema as pb
from .._wire.channel import Channel
from .._wire.loops import run_on
from .._wire.pool import Method, Request, Response
from .._wire.settings import Settings
from .._worker.worker import ServeOptions
from .replacements import Replacements
from .strict import StrictClient, StrictWorker

T = TypeVar("T")
_BLOCKED = "a blocking call has stopped the test's event loop: use the fixture `durable` in a plain def, or an async client"


async def _forward(host: Client, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
    if host.channel.is_closed:
        raise UsageError("the test's server has stopped: end the web app and its requests before the test ends")
    probe = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(asyncio.sleep(0), host.channel.loop))
    try:
        await asyncio.wait_for(probe, host.settings.timeout)
    except TimeoutError:
        raise UsageError(_BLOCKED) from None
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(call(), host.channel.loop))


class _ForwardingChannel(Channel):
    """It opens no socket, so its event loop may end at any time."""

    def __init__(self, host: Client) -> None:
        super().__init__(host.settings)
        self.host = host
        # It never sees the bytes of a response.
        self.has_seen_reference = True

    async def exchange(self, *args: Any, **kwargs: Any) -> Any:
        return await _forward(self.host, lambda: self.host.channel.exchange(*args, **kwargs))


class _Guest(StrictClient):
    """A client in another event loop. The test's own client waits for it, because only one may unlock the clock."""

    def __init__(self, host: StrictClient) -> None:
        super().__init__(host.settings, host.mistake)
        self.host, self.limits, self.is_raftoral = host, host.limits, host.is_raftoral

    async def hold(self, method: Method[Request, Response], request: Request, execution: pb.WorkflowExecution) -> Response:
        self.check_caller()
        return await _forward(self.host, lambda: self.host.hold(method, request, execution))


class Redirect:
    """One app in a test."""

    def __init__(self, app: App, client: StrictClient, options: Any, steps: Replacements, takes_all: bool, allows_pauses: bool) -> None:
        self.app, self.client, self.options, self.steps, self.takes_all = app, client, options, steps, takes_all
        self.allows_pauses = allows_pauses
        self.own_worker, self.lock = contextlib.AsyncExitStack(), asyncio.Lock()
        # The test's own worker runs while this is 0.
        self.pause_count = 1

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        await self.count_pause(-1)
        self.app._tests.append(self)
        try:
            yield
        finally:
            try:
                await self.count_pause(1)
            finally:
                self.app._tests.remove(self)

    async def count_pause(self, change: int) -> None:
        async with self.lock:
            self.pause_count += change
            await self.own_worker.aclose()
            if not self.pause_count:
                worker = StrictWorker(self.app, self.client, self.options, self.steps, self.allows_pauses)
                await self.own_worker.enter_async_context(worker.running())

    def takes(self, settings: Settings, has_address: bool) -> bool:
        return (self.takes_all or not has_address) and settings.addresses != self.client.settings.addresses

    def replaces(self, client: Client) -> bool:
        """For a client that has connected before the test began. That of another test stays."""
        return not isinstance(client, StrictClient) and self.takes(client.settings, has_address=True)

    def guest(self) -> Client:
        guest = _Guest(self.client)
        guest.channel = _ForwardingChannel(self.client)
        return guest

    def run(self, work: Awaitable[T], timeout: float | None = None) -> T:
        if running_loop() is self.client.channel.loop:
            raise UsageError(_BLOCKED)
        return run_on(self.client.channel.loop, asyncio.wait_for(work, timeout))

    @contextlib.asynccontextmanager
    async def block(self, options: ServeOptions | None) -> AsyncIterator[None]:
        """Stands in for `connect`, or with options for `serve`. Steps then run in the loop that has the lifespan's pools."""
        guest = _Guest(self.client)
        async with self.app._open(guest):
            if options is None:
                yield
                return
            await _forward(self.client, lambda: self.count_pause(1))
            try:
                # No other worker is left for the queues that `only` would leave out.
                merged = {name: value for name, value in options.items() if name != "only"} | self.options
                async with StrictWorker(self.app, guest, merged, self.steps, self.allows_pauses).running():
                    yield
            finally:
                if not self.client.channel.is_closed:
                    await _forward(self.client, lambda: self.count_pause(-1))
