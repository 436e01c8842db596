"""A server of HTTP/2 whose answers a test writes as frames. It records what its clients send, and can read slowly."""

import collections
import contextlib
import socket
import socketserver
import struct
import threading
import time

import hpack

from support import http2_frames as h2

# `offset` counts the bytes of all requests before its end.
Request = collections.namedtuple("Request", "stream fields body offset encoder")
GRPC = {":status": "200", "content-type": "application/grpc"}


def window(stream, increment):
    return h2.frame(h2.WINDOW_UPDATE, 0, stream, struct.pack(">I", increment))


def headers(request, fields, flags=0):
    return h2.frame(h2.HEADERS, h2.END_HEADERS | flags, request.stream, request.encoder.encode(fields))


def success(request, content=b""):
    data = h2.frame(h2.DATA, 0, request.stream, h2.message(content))
    return headers(request, GRPC) + data + headers(request, {"grpc-status": "0"}, h2.END_STREAM)


class _Handler(socketserver.BaseRequestHandler):
    def handle(self):
        peer, connection = self.server, self.request
        peer.connections.append(time.monotonic())
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            if peer.tls:
                connection = stack.enter_context(peer.tls.wrap_socket(connection, server_side=True))
            self.converse(peer, stack.enter_context(connection.makefile("rb")), connection)

    def converse(self, peer, source, connection):
        def write(data):
            # What the client has sent before it closed is still to be read.
            with contextlib.suppress(OSError):
                connection.sendall(b"" if peer.is_mute else data)

        decoder, encoder, fields, bodies = hpack.Decoder(), hpack.Encoder(), {}, collections.defaultdict(bytearray)
        source.read(len(h2.PREFACE))
        time.sleep(peer.greeting_seconds)
        write(h2.settings((h2.INITIAL_WINDOW_SIZE, 1 << 30)) + window(0, 1 << 30))
        while len(head := source.read(9)) == 9:
            kind, flags, stream, body = head[3], head[4], int.from_bytes(head[5:]), source.read(int.from_bytes(head[:3]))
            if kind != h2.DATA:
                peer.frames[kind].append(body)
            if kind == h2.SETTINGS and not flags and peer.takes_settings:
                encoder.header_table_size = dict(struct.iter_unpack(">HI", body)).get(1, encoder.header_table_size)
                write(h2.frame(h2.SETTINGS, h2.ACK))
            elif kind == h2.PING and not flags:
                write(h2.frame(h2.PING, h2.ACK, 0, body))
            elif kind == h2.HEADERS:
                fields[stream] = dict(decoder.decode(body))
            elif kind == h2.DATA:
                time.sleep(len(body) / peer.bytes_per_second)
                peer.offset += len(body)
                bodies[stream] += body
                if flags & h2.END_STREAM:
                    peer.requests.append(request := Request(stream, fields.pop(stream), bodies.pop(stream)[5:], peer.offset, encoder))
                    answer = peer.answer(request)
                    for piece in [answer] if isinstance(answer, bytes) else answer:
                        write(piece)


class Peer(socketserver.ThreadingTCPServer):
    """`answer` makes bytes, or pieces of them, of each request. Its windows are wide, so only TCP holds a client back."""

    daemon_threads = True
    tls, bytes_per_second, greeting_seconds, takes_settings, is_mute = None, float("inf"), 0, True, False

    def __init__(self, answer=success, **behavior):
        super().__init__(("127.0.0.1", 0), _Handler)
        vars(self).update(behavior)
        self.answer, self.address = answer, f"127.0.0.1:{self.server_address[1]}"
        self.connections, self.requests, self.frames, self.offset = [], [], collections.defaultdict(list), 0
        threading.Thread(target=self.serve_forever, args=[0.02]).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
