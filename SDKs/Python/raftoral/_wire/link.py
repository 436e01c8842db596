"""What a transport has to offer: unary calls over one connection."""

import asyncio
import dataclasses
import random
import socket
from collections.abc import Callable
from typing import Protocol

from .settings import Settings

USER_AGENT = "raftoral-python"
# One answer of the server.
ANSWER_BYTE_COUNT_MAX = 128 << 20
# The pause between pings for servers that punish frequent ones.
RARE_PING_SECONDS = 30.0
# A server that has not answered a ping within this time is left.
PONG_SECONDS_MAX = 1.5
# Connecting gets a second more than a ping. That doubles up to this time while no address answers.
CONNECT_SECONDS_MAX = 20
# In the place of a code: the connection has ended while the call waited behind other uploads.
UNSENT = "UNSENT"

# Gets `OK` and the answer, or another code and its message in UTF-8. It is called once, and never within `call`.
Done = Callable[[str, bytes], None]


@dataclasses.dataclass
class Peers:
    """What the links of one channel share."""

    settings: Settings
    token: str = ""
    ping_seconds: float = 1
    # What a peer has demanded.
    ping_seconds_min: float = 1
    pong_seconds: float = PONG_SECONDS_MAX
    stream_count_max: int = 100
    # The attempts to connect that have timed out, and the addresses of the name that was resolved last.
    silent_count: int = 0
    host_count: int = 1
    # Spreads the clients over the addresses of one name.
    offset: int = dataclasses.field(default_factory=lambda: random.SystemRandom().randrange(1 << 16))

    def name(self, turn: int) -> tuple[str, int]:
        return self.settings.addresses[turn % len(self.settings.addresses)]

    def authority(self, turn: int) -> str:
        """A proxy routes by it, so it has the name that TLS has asked for."""
        host, port = self.name(turn)
        return authority(self.settings.server_name or host, port)

    def node_count(self) -> int:
        return len(self.settings.addresses) * self.host_count

    def connect_seconds(self) -> float:
        first = self.pong_seconds + 1
        return max(first, min(first * (1 << min(self.silent_count // self.node_count(), 8)), CONNECT_SECONDS_MAX))

    def note_connection(self, seconds: float) -> None:
        if seconds < self.pong_seconds:
            self.silent_count = 0

    def slow_pings(self) -> None:
        self.ping_seconds = self.ping_seconds_min = max(RARE_PING_SECONDS, 2 * self.ping_seconds)

    async def resolve(self, turn: int) -> str:
        """The turns go through the names, and then through the addresses of each."""
        found = await asyncio.get_running_loop().getaddrinfo(*self.name(turn), type=socket.SOCK_STREAM)
        hosts = sorted({str(one[4][0]) for one in found})
        self.host_count = len(hosts)
        return hosts[(self.offset + turn // len(self.settings.addresses)) % len(hosts)]


def authority(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


class Link(Protocol):
    # False once it takes no further calls. It closes after its last one.
    is_open: bool

    @property
    def is_greeted(self) -> bool:
        """Whether the peer has sent its settings."""

    def has_room(self) -> bool: ...
    def call(self, path: str, request: bytes, timeout: float, done: Done) -> object:
        """Returns what `cancel` takes. `timeout` does not run while the request or the answer makes progress."""

    def details(self, call: object) -> bytes:
        """The trailer `grpc-status-details-bin` of a call that has ended."""

    def flush(self) -> None: ...
    def may_have_sent(self, call: object) -> bool: ...
    def cancel(self, call: object) -> None: ...
    def close(self, reason: str = ...) -> None: ...
