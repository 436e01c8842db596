"""The child process of a `Keeper`. It reads lines of JSON, and sends heartbeats for as long as its worker shows signs of life."""

import asyncio
import json
import os
import sys
import threading
from typing import Any

from .._wire.channel import Channel
from .._wire.settings import Settings
from .heartbeats import Heartbeats

# A worker whose event loop has been silent for so many of its app's leases is frozen, and others must take over.
SILENT_LEASE_COUNT_MAX = 6
_TICK_SECONDS = 0.1


class _Renewer:
    def __init__(self, addresses: list[str], options: dict[str, str], ping_seconds: float, lease_seconds: float) -> None:
        self.channel = Channel(Settings(addresses, options))
        self.channel.peers.ping_seconds = ping_seconds
        self.patience = SILENT_LEASE_COUNT_MAX * lease_seconds
        self.heard = self.channel.loop.time()
        self.leases: dict[int, Heartbeats] = {}

    def read(self) -> None:
        try:
            for line in sys.stdin.buffer:
                self.channel.loop.call_soon_threadsafe(self.obey_all, json.loads(line))
        finally:
            os._exit(0)

    def obey_all(self, messages: list[list[Any]]) -> None:
        self.heard = self.channel.loop.time()
        for words in messages:
            self.obey(words)

    def obey(self, words: list[Any]) -> None:
        match words:
            case ["pulse", token]:
                self.channel.peers.token = self.channel.settings.token = token
            case ["keep", key, heartbeat, seconds, offset]:
                self.leases[key] = Heartbeats(self.channel, seconds, self.heard + offset, bytes.fromhex(heartbeat))
            case ["drop", key]:
                self.leases.pop(key, None)
            case ["clear"]:
                self.leases.clear()

    def renew(self, now: float) -> None:
        for lease in self.leases.values() if now - self.heard < self.patience else ():
            if not lease.is_void:
                lease.renew_if_due(now, 1 / 4)


async def _serve(first_line: bytes) -> None:
    parent, renewer = os.getppid(), _Renewer(*json.loads(first_line))
    threading.Thread(target=renewer.read, daemon=True).start()
    # A process that the worker has forked keeps the pipe open after the worker's death.
    while os.getppid() == parent:
        await asyncio.sleep(_TICK_SECONDS)
        renewer.renew(renewer.channel.loop.time())
    # An ordinary exit would wait for the lock of the reading thread.
    os._exit(0)


def main() -> None:
    if line := sys.stdin.buffer.readline():
        asyncio.run(_serve(line))
