"""A worker that begins to serve once its cluster responds."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

from .._errors import CallError, UsageError, log
from .._wire.channel import PASSING_CODES
from .worker import Worker

# The wait before the next try. After each refusal it doubles, up to the maximum.
RETRY_SECONDS_MIN, RETRY_SECONDS_MAX = 1, 30


@contextlib.asynccontextmanager
async def serving(make_worker: Callable[[], Worker]) -> AsyncIterator[None]:
    """Runs a worker during the block. With the option `lazy`, the block begins first."""
    worker = make_worker()
    async with contextlib.AsyncExitStack() as stack:
        # An app without functions is refused at once.
        if not worker.client.settings.is_lazy or not worker.app._has_code:
            await stack.enter_async_context(worker.running())
            yield
            return
        starter = worker.channel.spawn(_start(worker, make_worker, stack))
        try:
            yield
        finally:
            starter.cancel()
            await asyncio.wait([starter])


async def _start(first: Worker, make_worker: Callable[[], Worker], stack: contextlib.AsyncExitStack) -> None:
    pause, patience, queue = RETRY_SECONDS_MIN, 0.0, first.app.queue
    while True:
        try:
            await first.client.ready(patience)
            # A worker adapts to the server when it is made, and cannot run twice.
            await stack.enter_async_context(make_worker().running())
            log.info("the app '%s' serves", queue)
            return
        except Exception as error:  # noqa: BLE001
            if isinstance(error, CallError) and error.code in PASSING_CODES:
                log.warning("the app '%s' will serve once the cluster responds: %s", queue, error)
                pause = RETRY_SECONDS_MIN
            else:
                is_unexpected = not isinstance(error, CallError | UsageError)
                log.error("the app '%s' cannot serve, and will retry: %s", queue, error, exc_info=is_unexpected)
                pause = min(2 * pause, RETRY_SECONDS_MAX)
        patience = RETRY_SECONDS_MAX
        await asyncio.sleep(pause)
