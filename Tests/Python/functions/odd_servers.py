"""Servers and proxies between an SDK and its node: those of others, and ours, which send unusual or broken frames."""

import contextlib
import socket
import socketserver
import struct
import threading

import hpack

from support import http2_frames as h2
from support.nodes import Program, free_port, wait_for

PADDED, HAS_PRIORITY, STREAM_COUNT = 8, 32, 3
# Each closes a connection with GOAWAY after some calls, or allows only few at once.
PROXIES = {
    "nginx": """daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; client_max_body_size 0;
        client_body_temp_path body; proxy_temp_path body; fastcgi_temp_path body; uwsgi_temp_path body; scgi_temp_path body;
        keepalive_requests 30; server {{ listen 127.0.0.1:{port} http2; location / {{ grpc_pass {target}; }} }} }}""",
    "haproxy": "global\n maxconn 200\n tune.h2.max-concurrent-streams {streams}\nlisten node\n mode http\n timeout connect 1m\n timeout client 1m\n"
    " timeout server 1m\n bind 127.0.0.1:{port} proto h2\n server one {target} proto h2\n",
}


def listening(processes, port, *command):
    processes.started.append(server := Program(list(map(str, command)), processes.directory))

    def listens():
        assert server.is_running, server.err.text
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_for(command[0], listens)
    return f"127.0.0.1:{port}"


def proxy(processes, name, target, streams):
    (path := processes.directory / "proxy.conf").write_text(PROXIES[name].format(port=(port := free_port()), target=target, streams=streams))
    flags = ["-e", "stderr", "-p", processes.directory, "-c"] if name == "nginx" else ["-db", "-f"]
    return listening(processes, port, f"/usr/sbin/{name}", *flags, path)


def echo_server(processes, *flags):
    common = ["--no-tls", "--address=127.0.0.1", "--echo-upload", "--trailer=grpc-status: 0"]
    return listening(processes, port := free_port(), "/usr/sbin/nghttpd", *common, *flags, port)


@contextlib.contextmanager
def scripted(answer):
    """`answer` makes the frames for the first request of each connection. The connection then ends."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                self.rfile.read(len(h2.PREFACE))
                while head := self.rfile.read(9):
                    body = self.rfile.read(int.from_bytes(head[:3]))
                    if head[3] == h2.DATA:
                        self.wfile.writelines(answer(body))
                        self.connection.shutdown(socket.SHUT_WR)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def unusual_frames(random, body, status="0"):
    """A valid answer with padding, priorities, continuations, Huffman codes and frames that mean nothing."""

    def padded(kind, flags, content):
        return h2.frame(kind, flags | PADDED, 1, bytes([count := random.randrange(9)]) + content + bytes(count))

    def headers(flags, *fields):
        block = encoder.encode(fields, random.random() < 0.5)
        cut = random.randrange(len(block))
        return [padded(h2.HEADERS, flags | HAS_PRIORITY, bytes(5) + block[:cut]), h2.frame(h2.CONTINUATION, h2.END_HEADERS, 1, block[cut:])]

    encoder, cut = hpack.Encoder(), random.randrange(len(body))
    encoder.header_table_size = 0
    return [
        h2.settings((STREAM_COUNT, 1), (99, 1)), h2.frame(h2.SETTINGS, h2.ACK), h2.frame(h2.PING, payload=bytes(8)), h2.frame(77, 255, 1, b"?"),
        *headers(0, (":status", "200"), ("content-type", "application/grpc"), ("any", bytes(range(256)))),
        padded(h2.DATA, 0, body[:cut]), h2.frame(h2.GOAWAY, payload=struct.pack(">II", 1, 0)),
        h2.frame(h2.WINDOW_UPDATE, 0, 1, struct.pack(">I", 9)), padded(h2.DATA, 0, body[cut:]),
        *headers(h2.END_STREAM, ("grpc-status", status), ("grpc-message", "100% %ff")),
    ]  # fmt: skip


def broken_frames(random, body):
    frames = unusual_frames(random, body, random.choice("05"))
    for _ in range(random.randint(1, 3)):
        index = random.randrange(len(frames))
        changed = bytearray(frames[index])
        changed[random.randrange(len(changed))] = random.randrange(256)
        invented = h2.frame(random.randrange(10), random.randrange(64), random.randrange(3), random.randbytes(random.randrange(10)))
        frames[index : index + 1] = random.choice([[changed], [changed], [invented, frames[index]], [], [random.choice(frames)]])
    return frames
