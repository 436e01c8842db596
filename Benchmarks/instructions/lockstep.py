"""A gRPC client whose calls leave in waves, each in one write. So a node forms the same batches on any machine."""

import socket
import struct
from collections.abc import Iterable

import hpack
from harness.measure import frame as grpc_message
from raftoral._wire import http2
from raftoral._wire.http2 import ACK, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PING, RESET, SETTINGS, frame
from raftoral._wire.link import USER_AGENT

WINDOW_BYTE_COUNT = 1 << 30
TIMEOUT_SECONDS = 300


class Lockstep:
    def __init__(self, address: str, token: str = "") -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.token = token
        self.next_stream = 1
        self.bodies: dict[int, bytes] = {}
        self.responses: dict[int, bytes] = {}
        settings = struct.pack(">HIHI", http2.TABLE_SIZE, 0, http2.WINDOW_SIZE, WINDOW_BYTE_COUNT)
        self.output = [
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            frame(SETTINGS, 0, 0, settings),
            frame(http2.WINDOW, 0, 0, struct.pack(">I", WINDOW_BYTE_COUNT)),
        ]
        self.wait([])

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def begin(self, path: str, request: bytes) -> int:
        """Adds a call to the next wave, with the headers that the Python SDK sends, and returns its stream."""
        headers = {
            ":method": "POST", ":scheme": "http", ":path": path, ":authority": "127.0.0.1", "grpc-timeout": "70S",
            "content-type": "application/grpc", "te": "trailers", "user-agent": USER_AGENT,
            "supported-features": "follows-next-run-id", "authorization": self.token and f"Bearer {self.token}",
        }  # fmt: skip
        # Like the SDK, it uses Huffman's code only with a long token. A node then has to decode that for each call.
        lines = [hpack.NeverIndexedHeaderTuple(name.encode(), text.encode()) for name, text in headers.items() if text]
        stream = self.next_stream
        self.next_stream += 2
        self.output.append(frame(HEADERS, END_HEADERS, stream, hpack.Encoder().encode(lines, huffman=bool(self.token))))
        self.output.append(frame(DATA, END_STREAM, stream, grpc_message(request)))
        return stream

    def wait(self, streams: list[int]) -> list[bytes]:
        """Sends the wave, and returns the responses of these calls."""
        self.socket.sendall(b"".join(self.output))
        self.output = []
        for stream in streams:
            while stream not in self.responses:
                self.read_frame()
        return [self.responses.pop(stream) for stream in streams]

    def call(self, path: str, requests: Iterable[bytes]) -> list[bytes]:
        return self.wait([self.begin(path, request) for request in requests])

    def read_frame(self) -> None:
        word, flags, stream = struct.unpack(">IBI", self.input.read(9))
        kind, body = word & 255, self.input.read(word >> 8)
        assert kind != GOAWAY, f"the node has ended the connection: {body!r}"
        if kind == DATA:
            self.bodies[stream] = self.bodies.get(stream, b"") + body
        if kind in (SETTINGS, PING) and not flags & ACK:
            self.output.append(frame(kind, ACK, 0, body if kind == PING else b""))
        if kind == RESET or kind in (DATA, HEADERS) and flags & END_STREAM:
            assert stream in self.bodies, f"a call has failed: {body!r}"
            self.responses[stream] = self.bodies.pop(stream)[len(grpc_message(b"")) :]
