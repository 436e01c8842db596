"""The same calls through the library `grpcio`."""

import asyncio
from typing import Any

import grpc

from .._errors import UsageError
from .link import ANSWER_BYTE_COUNT_MAX, USER_AGENT, Done, Peers, authority
from .settings import read_text

# The library can neither pace an upload nor show its progress. So larger requests have a connection of their own, where
# pings are patient, and their deadlines allow for this rate.
SMALL_BYTE_COUNT_MAX = 16 << 10
UPLOAD_BYTES_PER_SECOND_MIN = 4 << 10
_UPLOAD_PING_SECONDS = 30
# The code, the answer or the message, and the details of a failure.
_Ending = tuple[str, bytes, bytes]


def _ping_options(pause: float, patience: float) -> dict[str, int]:
    return {
        "keepalive_time_ms": int(pause * 1_000), "http2.max_pings_without_data": 0,
        "keepalive_timeout_ms": int(patience * 1_000), "http2.ping_timeout_ms": int(patience * 1_000),
    }  # fmt: skip


class GrpcioLink:
    def __init__(self, peers: Peers, turn: int, delay: float) -> None:
        self.peers, self.loop, self.is_open = peers, asyncio.get_running_loop(), True
        self.calls: set[asyncio.Task[_Ending]] = set()
        self.uploads: dict[Any, int] = {}
        self.dialed: float | None = None
        self.opening = asyncio.Task(self.open(turn, delay), loop=self.loop)
        self.closing: asyncio.Future[Any] | None = None

    async def open(self, turn: int, delay: float) -> list[Any]:
        """Returns the channels for small and for large requests. Each connects on first use."""
        peers, settings, (name, port) = self.peers, self.peers.settings, self.peers.name(turn)
        await asyncio.sleep(delay)
        target = authority(await peers.resolve(turn), port)
        self.dialed = self.loop.time()
        options = {
            "max_receive_message_length": ANSWER_BYTE_COUNT_MAX, "enable_retries": 0, "enable_http_proxy": 0,
            "use_local_subchannel_pool": 1, "min_reconnect_backoff_ms": int(peers.connect_seconds() * 1_000),
            "default_authority": peers.authority(turn), "ssl_target_name_override": settings.server_name or name,
            "primary_user_agent": USER_AGENT,
        }  # fmt: skip
        paces = (peers.ping_seconds, peers.pong_seconds), (_UPLOAD_PING_SECONDS, _UPLOAD_PING_SECONDS)
        named = [[(f"grpc.{key}", value) for key, value in (options | _ping_options(*pace)).items()] for pace in paces]
        if not settings.uses_tls:
            return [grpc.aio.insecure_channel(target, one) for one in named]
        files = [
            read_text(path).encode() if path else None for path in (settings.ca, settings.key or settings.cert, settings.cert)
        ]
        return [grpc.aio.secure_channel(target, grpc.ssl_channel_credentials(*files), one) for one in named]

    @property
    def is_greeted(self) -> bool:
        if not self.is_open or not self.opening.done() or self.opening.exception():
            return False
        return bool(self.opening.result()[0].get_state() == grpc.ChannelConnectivity.READY)

    def has_room(self) -> bool:
        return self.is_open and len(self.calls) < self.peers.stream_count_max

    def call(self, path: str, request: bytes, timeout: float, done: Done) -> object:
        def end(task: asyncio.Task[_Ending]) -> None:
            self.calls.remove(task)
            if not self.is_open and not self.calls:
                self.close()
            if not task.cancelled():
                done(*task.result()[:2])

        task = asyncio.Task(self.exchange(path, request, timeout), loop=self.loop)
        task.add_done_callback(end)
        self.calls.add(task)
        return task

    async def exchange(self, path: str, request: bytes, timeout: float) -> _Ending:
        metadata = [("supported-features", "follows-next-run-id")]
        metadata += [("authorization", f"Bearer {self.peers.token}")] if self.peers.token else []
        call, is_upload = None, len(request) > SMALL_BYTE_COUNT_MAX
        try:
            channel = (await asyncio.shield(self.opening))[is_upload]
            if is_upload:
                timeout += (len(request) + sum(self.uploads.values())) / UPLOAD_BYTES_PER_SECOND_MIN
            call = channel.unary_unary(path)(request, timeout=timeout, metadata=metadata)
            if is_upload:
                self.uploads[call] = len(request)
            answer = await call
        except grpc.aio.AioRpcError as error:
            if channel.get_state() != grpc.ChannelConnectivity.READY:
                self.lose_node()
            return error.code().name, (error.details() or "").encode(), (error.trailing_metadata() or {}).get("grpc-status-details-bin", b"")
        except (OSError, ValueError, UsageError, grpc.aio.UsageError) as error:
            self.is_open = False
            return "UNAVAILABLE", str(error).encode(), b""
        except asyncio.CancelledError:
            if (task := asyncio.current_task()) and task.cancelling():
                raise
            return "UNAVAILABLE", b"the connection is lost", b""
        finally:
            self.uploads.pop(call, None)
        if self.dialed:
            self.peers.note_connection(self.loop.time() - self.dialed)
            self.dialed = None
        return "OK", answer, b""

    def lose_node(self) -> None:
        if self.is_open and self.dialed and self.loop.time() - self.dialed > self.peers.pong_seconds:
            self.peers.silent_count += 1
        self.is_open = False
        # Their own pings would notice it only after the leases have ended.
        for upload in self.uploads:
            upload.cancel()

    def flush(self) -> None:
        """The library has threads for its writes."""

    def details(self, call: Any) -> bytes:
        return bytes(call.result()[2])

    def may_have_sent(self, call: object) -> bool:
        """The library does not tell."""
        return True

    def cancel(self, call: Any) -> None:
        call.cancel()

    def close(self, reason: str = "") -> None:
        self.is_open = False
        for call in self.calls:
            call.cancel(reason)
        if not self.closing and not self.opening.cancel() and not self.opening.cancelled() and not self.opening.exception():
            self.closing = asyncio.gather(*(channel.close() for channel in self.opening.result()))
