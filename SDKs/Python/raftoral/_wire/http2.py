"""Unary gRPC in the frames of HTTP/2 (RFC 9113). The calls of one iteration of the event loop share their writes.

Usually neither side uses HPACK's dynamic table, so header blocks are encoded and decoded only once.
"""

import asyncio
import struct
from urllib.parse import unquote_to_bytes

import hpack

from .._errors import log
from .connection import PREFIX, STREAM_ID_MAX, TICK_SECONDS, Connection, Stream
from .link import ANSWER_BYTE_COUNT_MAX, USER_AGENT, Done, Peers
from .statuses import GRPC_CODES, HTTP_CODES, RESET_CODES
from .uplink import SMALL_BYTE_COUNT_MAX

DATA, HEADERS, RESET, SETTINGS, PUSH, PING, GOAWAY, WINDOW, CONTINUATION = 0, 1, 3, 4, 5, 6, 7, 8, 9
END_STREAM, ACK, END_HEADERS, PADDED, PRIORITY = 1, 1, 4, 8, 32
_HAS_EXTRAS = PADDED | PRIORITY
TABLE_SIZE, ENABLE_PUSH, STREAM_COUNT, WINDOW_SIZE = 1, 2, 3, 4
NO_ERROR, PROTOCOL_ERROR, FLOW_CONTROL_ERROR, CANCEL = 0, 1, 3, 8
FRAME_BYTE_COUNT_MAX = 16_384
# The headers or trailers of one answer.
HEADER_BYTE_COUNT_MAX = 1 << 20
# What waits for a server that does not read.
UNREAD_BYTE_COUNT_MAX = 256 << 20
# So many pieces, each usually a whole request, leave at once. The server works on them while this process makes the next.
_BATCH_PIECE_COUNT = 32
_WINDOW_BYTE_COUNT, _WINDOW_BYTE_COUNT_MAX = 1 << 30, 2**31 - 1
_CACHED_BLOCK_COUNT = 100
# A longer token gets Huffman's code, because proxies limit a header's encoded size. Plain text is faster to read.
_PLAIN_BYTE_COUNT_MAX = 1 << 10
_HEAD, _WORD = struct.Struct(">IBI"), struct.Struct(">I")
_HEAD_BYTE_COUNT, _PREFIX_BYTE_COUNT = _HEAD.size, PREFIX.size
_HEAD_AND_PREFIX = struct.Struct(">IBIBI")
_Ending = tuple[Done, str, bytes]


def frame(kind: int, flags: int, stream: int, data: bytes = b"") -> bytes:
    return _HEAD.pack(len(data) << 8 | kind, flags, stream) + data


class HTTP2Link(Connection):
    def __init__(self, peers: Peers, turn: int, delay: float) -> None:
        super().__init__(peers, turn, delay)
        self.streams: dict[int, Stream] = {}
        self.heads: dict[tuple[str, float | None, str], bytes] = {}
        # The fields of header blocks, and whether they tell of a failure.
        self.blocks: dict[bytes, tuple[dict[bytes, bytes], bool]] = {}
        self.decoder = hpack.Decoder(HEADER_BYTE_COUNT_MAX)
        # The stream, flags and bytes of a header block that is being continued.
        self.partial: tuple[int, int, bytes] | None = None
        self.input, self.received, self.is_acknowledged = b"", 0, False
        # The code of our GOAWAY, and what that of the peer has said.
        self.error_code, self.farewell = NO_ERROR, ""
        settings = struct.pack(">HIHIHI", TABLE_SIZE, 0, ENABLE_PUSH, 0, WINDOW_SIZE, _WINDOW_BYTE_COUNT)
        self.output: list[bytes | memoryview] = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", frame(SETTINGS, 0, 0, settings)]
        self.output.append(frame(WINDOW, 0, 0, _WORD.pack(_WINDOW_BYTE_COUNT)))

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.flush()

    def connection_lost(self, error: Exception | None) -> None:
        advice = "" if self.is_greeted else "; check the TLS settings"
        self.close(f"the connection is lost{f' ({error})' if error else ''}{self.farewell}{advice}")

    # Requests

    def call(self, path: str, request: bytes, timeout: float, done: Done) -> object:
        """Most requests leave at once, as one frame of known headers and one of data."""
        length, stream = len(request), self.next_id
        size = _PREFIX_BYTE_COUNT + length
        head = self.heads.get((path, timeout, self.peers.token))
        fits = length <= SMALL_BYTE_COUNT_MAX and size <= self.window and size <= self.stream_window
        # Only a ready link knows headers. The general path sees to the last stream ids.
        if not (head and fits) or len(head) > FRAME_BYTE_COUNT_MAX or stream > STREAM_ID_MAX // 2:
            return super().call(path, request, timeout, done)
        call = self.streams[stream] = Stream(path, b"", timeout, self.age + timeout + TICK_SECONDS, done)
        call.id, call.used = stream, size
        self.calls[call] = None
        self.next_id = stream + 2
        self.window -= size
        headers = _HEAD.pack(len(head) << 8 | HEADERS, END_HEADERS, stream)
        self.write(b"".join((headers, head, _HEAD_AND_PREFIX.pack(size << 8 | DATA, END_STREAM, stream, 0, length), request)))
        if len(self.output) >= _BATCH_PIECE_COUNT:
            self.flush()
        return call

    def send(self, call: Stream, byte_count: int) -> int:
        rest = memoryview(call.rest)
        length = len(rest)
        size = min(length, byte_count, self.window, self.stream_window - call.used)
        if size <= 0:
            return 0
        # The server's deadline would count the time of the upload.
        head = b"" if call.id else self.begin(call, call.timeout if length <= FRAME_BYTE_COUNT_MAX else None)
        self.window -= size
        call.used += size
        call.deadline = self.age + call.timeout + TICK_SECONDS
        self.write(head)
        for start in range(0, size, FRAME_BYTE_COUNT_MAX):
            end = min(start + FRAME_BYTE_COUNT_MAX, size)
            self.output += _HEAD.pack((end - start) << 8 | DATA, END_STREAM if end == length else 0, call.id), rest[start:end]
        call.rest = rest[size:] or b""
        if len(self.output) >= _BATCH_PIECE_COUNT:
            self.flush()
        return size

    def begin(self, call: Stream, timeout: float | None) -> bytes:
        """Returns the frames of its headers."""
        call.id = stream = self.next_id
        self.streams[stream] = call
        self.next_id = stream + 2
        head = self.heads.get((call.path, timeout, self.peers.token)) or self.encode_head(call.path, timeout)
        if stream == 1:
            # A table of size 0 fits whatever size the server allows (RFC 7541 §4.2).
            head = b"\x20" + head
        kind, frames = HEADERS, b""
        while (size := len(head)) > FRAME_BYTE_COUNT_MAX:
            frames += frame(kind, 0, stream, head[:FRAME_BYTE_COUNT_MAX])
            kind, head = CONTINUATION, head[FRAME_BYTE_COUNT_MAX:]
        return frames + _HEAD.pack(size << 8 | kind, END_HEADERS, stream) + head

    def encode_head(self, path: str, timeout: float | None) -> bytes:
        token = self.peers.token
        fields = {
            ":method": "POST", ":scheme": "https" if self.peers.settings.uses_tls else "http", ":path": path,
            ":authority": self.authority, "grpc-timeout": f"{min(round(timeout * 1000), 99_999_999)}m" if timeout else "",
            "content-type": "application/grpc", "te": "trailers", "user-agent": USER_AGENT,
            "supported-features": "follows-next-run-id", "authorization": token and f"Bearer {token}",
        }  # fmt: skip
        if len(self.heads) >= _CACHED_BLOCK_COUNT:
            self.heads.clear()
        lines = [hpack.NeverIndexedHeaderTuple(name.encode(), text.encode()) for name, text in fields.items() if text]
        head = self.heads[path, timeout, token] = hpack.Encoder().encode(lines, len(token) > _PLAIN_BYTE_COUNT_MAX)
        return head

    def reset(self, call: Stream) -> None:
        if self.streams.pop(call.id, None):
            self.write(frame(RESET, 0, call.id, _WORD.pack(CANCEL)))

    def ping(self) -> None:
        self.write(frame(PING, 0, 0, bytes(8)))

    def ask_for_receipt(self) -> None:
        # Every peer acknowledges settings in order (RFC 9113 §6.5.3). gRPC's servers would punish so many pings.
        self.write(frame(SETTINGS, 0, 0))

    def say_goodbye(self) -> None:
        # RFC 9113 §6.8. The peer has begun no stream, so the last one is 0.
        self.output = [frame(GOAWAY, 0, 0, bytes(4) + _WORD.pack(self.error_code))]
        self.flush()

    def write(self, data: bytes) -> None:
        if not self.output:
            self.loop.call_soon(self.flush)
        self.output.append(data)

    def flush(self) -> None:
        if self.output and self.transport and not self.transport.is_closing():
            if self.transport.get_write_buffer_size() > UNREAD_BYTE_COUNT_MAX:
                self.loop.call_soon(self.close, "it does not read")
                return
            self.transport.write(b"".join(self.output))
            self.output = []

    # Answers

    def data_received(self, data: bytes) -> None:
        self.heard, self.pinged = self.age, None
        data, start = self.input + data, 0
        length = len(data)
        ended: list[_Ending] = []
        try:
            while (middle := start + _HEAD_BYTE_COUNT) <= length and not self.is_closed:
                word, flags, stream = _HEAD.unpack_from(data, start)
                if (size := word >> 8) > FRAME_BYTE_COUNT_MAX:
                    raise ValueError("a frame is too long")
                if (end := middle + size) > length:
                    break
                if (kind := word & 255) > HEADERS or flags & _HAS_EXTRAS or self.partial:
                    answer = self.take_unusual(kind, flags, stream & STREAM_ID_MAX, data[middle:end])
                elif kind == HEADERS:
                    answer = self.take_headers(stream & STREAM_ID_MAX, flags, data[middle:end])
                else:
                    answer = self.take_data(stream & STREAM_ID_MAX, flags, data[middle:end], size)
                if answer:
                    ended.append(answer)
                start = end
        except (ValueError, struct.error, hpack.HPACKError) as error:
            self.error_code = self.error_code or PROTOCOL_ERROR
            self.close(
                f"the server's response is not valid HTTP/2 ({error}): check that this is the gRPC port of a node, "
                "that the TLS settings match, and that any proxy forwards HTTP/2"
            )
        self.input = data[start:]
        if self.urgent or self.uploads:
            self.pump()
        for done, code, content in ended:
            try:
                done(code, content)
            except (KeyboardInterrupt, SystemExit):
                raise
            except BaseException:  # noqa: BLE001
                log.exception("cannot handle a response from %s. Other calls continue; please report this", self.address)

    def take_unusual(self, kind: int, flags: int, stream: int, body: bytes) -> _Ending | None:
        if self.partial:
            if kind != CONTINUATION or stream != self.partial[0] or len(self.partial[2]) > HEADER_BYTE_COUNT_MAX:
                raise ValueError("its headers are malformed or too long")
            (_, first_flags, block), self.partial = self.partial, None
            return self.take_headers(stream, first_flags | flags & END_HEADERS, block + body)
        if kind > HEADERS:
            self.take_control(kind, flags, stream, body)
            return None
        size = len(body)
        if flags & PADDED:
            if not body or body[0] >= len(body):
                raise ValueError("a frame is shorter than its padding")
            body = body[1 : len(body) - body[0]]
        if kind == HEADERS:
            return self.take_headers(stream, flags, body[5:] if flags & PRIORITY else body)
        return self.take_data(stream, flags, body, size)

    def take_data(self, stream: int, flags: int, body: bytes, padded_size: int) -> _Ending | None:
        self.received += padded_size
        if self.received > _WINDOW_BYTE_COUNT // 4:
            self.write(frame(WINDOW, 0, 0, _WORD.pack(self.received)))
            self.received = 0
        if call := self.streams.get(stream):
            call.pieces.append(body)
            call.byte_count += _HEAD_BYTE_COUNT + padded_size
            if call.byte_count > ANSWER_BYTE_COUNT_MAX:
                self.fail(call, "INTERNAL", "the response is too long")
            elif flags & END_STREAM:
                return self.finish(call, True)
            elif body:
                call.deadline = self.age + call.timeout + TICK_SECONDS
        return None

    def take_headers(self, stream: int, flags: int, block: bytes) -> _Ending | None:
        if not flags & END_HEADERS:
            self.partial = stream, flags, block
            return None
        if (known := self.blocks.get(block)) is None:
            fields = {bytes(name): bytes(value) for name, value in self.decoder.decode(block, raw=True)}
            known = fields, fields.get(b"grpc-status", b"0") != b"0" or fields.get(b":status", b"200") > b"200"
            if len(self.blocks) >= _CACHED_BLOCK_COUNT or self.decoder.header_table.dynamic_entries:
                self.blocks.clear()
            elif len(block) < 1_000:
                self.blocks[block] = known
        if not (call := self.streams.get(stream)):
            return None
        call.fields, has_failed = known
        if flags & END_STREAM:
            return self.finish(call, True)
        return self.finish(call, False) if has_failed else None

    def finish(self, call: Stream, has_ended: bool) -> _Ending:
        if call.rest or not has_ended:
            self.cancel(call)
        else:
            del self.calls[call], self.streams[call.id]
        # The status of HTTP counts only without one of gRPC, wherever a proxy has put that.
        if (status := call.fields.get(b"grpc-status")) is None:
            http = call.fields.get(b":status", b"200")
            if http == b"200" and call.pieces and call.fields.get(b"content-type", b"").startswith(b"application/grpc"):
                return call.done, "INTERNAL", b"the response is cut off before its status"
            text = b"%s: the response is HTTP %s without a gRPC status" % (self.address.encode(), http)
            return call.done, HTTP_CODES.get(http, "UNKNOWN"), text
        if status != b"0":
            return call.done, GRPC_CODES.get(status, "UNKNOWN"), unquote_to_bytes(call.fields.get(b"grpc-message", b""))
        data = b"".join(call.pieces)
        message = data[_PREFIX_BYTE_COUNT:]
        if data[:_PREFIX_BYTE_COUNT] != PREFIX.pack(0, len(message)):
            return call.done, "INTERNAL", b"the response is not one whole, uncompressed message"
        return call.done, "OK", message

    def take_control(self, kind: int, flags: int, stream: int, body: bytes) -> None:
        call = self.streams.get(stream)
        if kind == WINDOW and (call or not stream):
            self.take_window(call, _WORD.unpack(body)[0] & _WINDOW_BYTE_COUNT_MAX)
        elif kind == RESET and call:
            (code,) = _WORD.unpack(body)
            # No reset answers a reset (RFC 9113 §5.4.2).
            del self.streams[stream]
            # A server cancels a call at its deadline, which the ticks know only roughly.
            is_late = code == CANCEL and self.age + 3 * TICK_SECONDS >= call.deadline
            status = "DEADLINE_EXCEEDED" if is_late else RESET_CODES.get(code, "INTERNAL")
            self.fail(call, status, f"it has reset the stream with the code {code}")
        elif kind == SETTINGS and flags & ACK:
            if self.is_acknowledged and self.uplink.due:
                self.take_receipt()
            self.is_acknowledged = True
        elif kind == SETTINGS:
            self.take_settings(dict(struct.iter_unpack(">HI", body)))
        elif kind == PING and not flags & ACK:
            self.write(frame(PING, ACK, 0, body))
        elif kind == GOAWAY:
            self.take_goaway(body)
        elif kind in (PUSH, CONTINUATION):
            raise ValueError("a frame is out of place")

    def take_window(self, call: Stream | None, increment: int) -> None:
        # RFC 9113 §6.9. The error of a stream may end its connection, too (§5.4).
        if not increment:
            raise ValueError("a window grows by 0")
        if call:
            call.used -= increment
        else:
            self.window += increment
        self.check_window(self.stream_window - call.used if call else self.window)

    def check_window(self, byte_count: int) -> None:
        if byte_count > _WINDOW_BYTE_COUNT_MAX:
            self.error_code = FLOW_CONTROL_ERROR
            raise ValueError("a window overflows")

    def take_settings(self, given: dict[int, int]) -> None:
        self.stream_window = given.get(WINDOW_SIZE, self.stream_window)
        # The windows of open streams change by as much (RFC 9113 §6.9.2).
        self.check_window(self.stream_window - min([0, *(call.used for call in self.streams.values())]))
        self.peers.stream_count_max = max(1, given.get(STREAM_COUNT, self.peers.stream_count_max))
        self.write(frame(SETTINGS, ACK, 0))
        if not self.is_greeted:
            self.take_greeting()

    def take_goaway(self, body: bytes) -> None:
        last, code = struct.unpack_from(">II", body)
        self.is_open = False
        self.farewell = f" (GOAWAY with the code {code} and the text {body[8:208].decode(errors='replace')!r})"
        if body[8:] == b"too_many_pings":
            self.peers.slow_pings()
        for unseen in [call for call in self.calls if not 0 < call.id <= last & STREAM_ID_MAX]:
            self.turn_away(unseen, f"the server refuses new calls{self.farewell}")
