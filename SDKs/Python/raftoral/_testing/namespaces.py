"""Keeps tests apart that share a server."""

import contextlib
import uuid
from collections.abc import AsyncIterator

from .._wire import schema as pb
from .._wire.channel import Channel
from .._wire.settings import Settings

# This retention keeps all runs.
_RETENTION = {"seconds": 876_000 * 3_600}


@contextlib.asynccontextmanager
async def own_namespace(settings: Settings) -> AsyncIterator[str]:
    """It is deleted afterwards, because a run without a worker would keep the server from skipping time."""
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
