"""Tests of durable functions, on a server that skips time.

    def test_an_order_expires(durable):
        client = durable(app, steps={charge: lambda order: "receipt"})
        assert client.start(buy, order).result() == "expired"

Every workflow task replays its run, and compares the arguments of steps with those of the former replay. A mistake in a function
is raised at once, instead of leaving its run to wait for a fix. So is the last error of a step that pauses.
"""

import asyncio
import contextlib
import os
import re
import shutil
import uuid
from collections.abc import AsyncIterator, Callable, Mapping
from pathlib import Path
from typing import Any, Self, Unpack

from ._app import App
from ._client.blocking import BlockingClient
from ._errors import UsageError
from ._testing import replacements
from ._testing.histories import replay_file
from ._testing.redirects import Redirect
from ._testing.server import program
from ._testing.strict import StrictClient
from ._wire import schema as pb
from ._wire.channel import Channel
from ._wire.codec import Codec
from ._wire.loops import LoopThread
from ._wire.messages import Duration
from ._wire.settings import Settings, check_names
from ._wire.stores import Location
from ._worker.worker import ServeOptions

__all__ = ["BlockingEnvironment", "Environment", "replay", "serve", "serve_blocking"]
# The keys are names or functions. A mapping is invariant in its keys, so a union would refuse a `dict[str, ...]`.
Replacements = Mapping[Any, Callable[..., Any]] | None
# This retention keeps all runs.
_RETENTION = {"seconds": 876_000 * 3_600}


class Environment:
    """A test environment. Its clock skips to the next timer while a test waits for a result."""

    def __init__(self, client: StrictClient, address: str) -> None:
        self._client, self.address = client, address

    async def skip(self, span: Duration) -> None:
        """Moves the clock forward, and runs what becomes due."""
        await self._client.skip(span)


class BlockingEnvironment(BlockingClient):
    """What the fixture `durable` returns."""

    _apps: tuple[App, ...] = ()

    def __enter__(self) -> Self:
        # The code under test may call before the test does. But a test may also define its functions later.
        if all(app._has_code for app in self._apps):
            _ = self._thread
        return self

    def skip(self, span: Duration) -> None:
        """The blocking form of `Environment.skip`."""
        client = self._thread.client
        assert isinstance(client, StrictClient)
        self._thread.run(client.skip(span))


@contextlib.asynccontextmanager
async def _server(namespace: str) -> AsyncIterator[str]:
    try:
        path: str | None = program()
    except FileNotFoundError:
        path = shutil.which("raftoral")
    if not path:
        raise UsageError("tests need the program raftoral: put it on PATH, or set RAFTORAL_TEST_SERVER to a running test server")
    variables = {name: value for name, value in os.environ.items() if not name.startswith("RAFTORAL_")}
    server = await asyncio.create_subprocess_exec(
        path, "test-server", "-n", namespace, stdout=asyncio.subprocess.PIPE, env=variables
    )
    try:
        assert server.stdout
        async for line in server.stdout:
            if found := re.search(r"test server .* at (\S+),", line.decode()):
                yield found[1]
                return
        raise UsageError(f"'{path} test-server' has ended: see its output")
    finally:
        with contextlib.suppress(ProcessLookupError):
            server.kill()
        await server.communicate()


@contextlib.asynccontextmanager
async def _own_namespace(settings: Settings) -> AsyncIterator[str]:
    """Keeps tests apart that share a server. It is deleted afterwards, because a run without a worker would keep the server from skipping time."""
    channel, name = Channel(settings), f"test-{uuid.uuid4()}"
    with contextlib.closing(channel):
        await channel.open()
        await channel.exchange(
            pb.RegisterNamespace, pb.RegisterNamespaceRequest(namespace=name, workflow_execution_retention_period=_RETENTION)
        )
        try:
            yield name
        finally:
            await channel.exchange(pb.DeleteNamespace, pb.DeleteNamespaceRequest(namespace=name))


@contextlib.asynccontextmanager
async def serve(
    app: App, *others: App, steps: Replacements = None, redirect_all: bool = True, allow_pauses: bool = False, **options: Unpack[ServeOptions]
) -> AsyncIterator[Environment]:
    """Starts a test server, and serves the apps. `steps` maps the functions or the names of steps to their replacements.

    The block raises `UsageError` at its end if a replacement was never used while a step ran for real.
    A step that uses up its attempts and pauses raises its last error in the test, unless `allow_pauses` is true.

    Meanwhile, all connections of the apps lead to this server. With `redirect_all=False`, one that names an address keeps it.
    """
    check_names(options, ServeOptions)
    async with contextlib.AsyncExitStack() as stack:
        # The variables of a real cluster must not reach a test.
        given: Any = {"namespace": "default", "tls": False, "token": "", "token_file": "", "cache": 0, "grace": 0, **options}
        given["lazy"] = False
        if not (address := os.environ.get("RAFTORAL_TEST_SERVER")):
            address = await stack.enter_async_context(_server(given["namespace"]))
        elif "namespace" not in options:
            given["namespace"] = await stack.enter_async_context(_own_namespace(Settings(address, given)))
        mistake: asyncio.Future[BaseException] = asyncio.get_running_loop().create_future()
        replaced = replacements.Replacements(steps or {})
        for one in *others, app:
            client = StrictClient(Settings(address, given), mistake)
            await stack.enter_async_context(one._open(client))
            await stack.enter_async_context(Redirect(one, client, given, replaced, redirect_all, allow_pauses).running())
        yield Environment(client, address)
        if mistake.done() and not hasattr(mistake.result(), "_was_raised"):
            raise mistake.result()
        replaced.check()


def serve_blocking(
    app: App, *others: App, steps: Replacements = None, redirect_all: bool = True, allow_pauses: bool = False, **options: Unpack[ServeOptions]
) -> BlockingEnvironment:
    """Like `serve`, for a test without an event loop. Use it in a `with` block."""

    @contextlib.asynccontextmanager
    async def connect() -> AsyncIterator[StrictClient]:
        async with serve(app, *others, steps=steps, redirect_all=redirect_all, allow_pauses=allow_pauses, **options) as environment:
            yield environment._client

    environment = BlockingEnvironment(connect)
    environment._apps = app, *others
    # Gevent can start the server only from its main thread.
    environment._start_loop = LoopThread
    return environment


def replay(app: App, path: str | Path, *, codec: Codec | None = None, store: Location | None = None) -> int:
    """Replays the app's runs from a `raftoral export` file against the current code, and returns their count.

    It runs no step and needs no server. Raises the error of the first run that `App.check` would list.
    """
    return replay_file(app, path, codec, store)
