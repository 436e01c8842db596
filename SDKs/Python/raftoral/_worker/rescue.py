"""Delivers a result from another thread, while the code that follows its step blocks the event loop."""

import asyncio
import contextlib
import threading

from .._errors import CallError
from .._wire import schema as pb
from .._wire.channel import Channel
from .reports import Completed, Delivery


class Rescue:
    # The result on which the event loop is deciding, and the one that the last look has found.
    waiting: Delivery | None = None
    seen: Delivery | None = None

    def look(self) -> None:
        """The watchdog's thread calls it at intervals."""
        delivery = self.waiting
        if delivery and delivery is self.seen and not delivery.is_duplicated:
            delivery.is_duplicated = True
            threading.Thread(target=lambda: asyncio.run(_deliver(delivery)), name="raftoral-rescue", daemon=True).start()
        self.seen = delivery


async def _deliver(delivery: Delivery) -> None:
    """The server takes one result for an attempt, so this call may race with the event loop's. That one reports any failure."""
    blocked = delivery.lease.client.channel
    with contextlib.closing(Channel(blocked.settings)) as channel, contextlib.suppress(CallError):
        channel.peers.token, channel.peers.offset = blocked.peers.token, blocked.peers.offset
        channel.turn = blocked.turn
        await channel.exchange(pb.RespondActivityTaskCompleted, Completed.FromString(delivery.data))
