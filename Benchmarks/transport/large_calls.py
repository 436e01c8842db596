"""The longest turn and the memory of a node with 200 calls of 1 MB at once, and with four clients that read no answers.
Exits with 1 if a turn exceeds 50 ms, the node exceeds --memory, or those clients take 64 MiB."""

from __future__ import annotations

import argparse
import base64
import contextlib
import http.client
import os
import pathlib
import select
import socket
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

import grpc
from harness.measure import PROGRAMS, ROOT, add_rows, field, frame, print_circumstances, resident_kibibytes, table
from harness.nodes import Grown, Node, build_grow, run

SERVICE = "/temporal.api.workflowservice.v1.WorkflowService/"
CALL_COUNT = 200
# Like an encrypted payload in JSON, it shrinks by only a quarter, which is the most work for gzip.
PAYLOAD = base64.b64encode(os.urandom(750_000))
TURN_MILLISECONDS_MAX = 50
UNREAD_MEBIBYTES_MAX = 64
# The work, its seconds, the repeated calls, the longest turn, the memory, and the limit of the memory.
Row = tuple[str, float, float, float, float, float]


def start_fields(number: int) -> bytes:
    name = b"large-%d" % number
    queue, payloads = field(1, b"large"), field(1, field(2, PAYLOAD))
    return field(2, name) + field(3, field(1, b"Large")) + field(4, queue) + field(5, payloads) + field(10, name)


def history_fields(number: int) -> bytes:
    return field(2, field(1, b"large-%d" % number))


def poll_fields(_: int) -> bytes:
    return field(2, field(1, b"large"))


STAGES = [
    ("starts", "StartWorkflowExecution", start_fields),
    ("reads", "GetWorkflowExecutionHistory", history_fields),
    ("polls", "PollWorkflowTaskQueue", poll_fields),
]


@contextlib.contextmanager
def watching_turns(node: Node) -> Iterator[list[float]]:
    """Collects the milliseconds of processor time that the loop uses while a trivial request waits. A busy machine adds nothing."""
    turns, done = [0.0], threading.Event()

    def used() -> float:
        return int(pathlib.Path(f"/proc/{node.process.pid}/schedstat").read_text().split()[0]) / 1e6

    def watch() -> None:
        with contextlib.closing(http.client.HTTPConnection(node.admin)) as connection:
            while not done.wait(0.005):
                connection.request("GET", "/readyz")
                start = now = used()
                while not select.select([connection.sock], [], [], 0.002)[0]:
                    turns.append(now - start)
                    now = used()
                connection.getresponse().read()

    with ThreadPoolExecutor(1) as pool:
        watcher = pool.submit(watch)
        try:
            yield turns
        finally:
            done.set()
        watcher.result()


def call_at_once(channels: Sequence[grpc.Channel], method: str, requests: Sequence[bytes]) -> int:
    """Repeats refused calls, as the SDKs do. Returns how many it has repeated."""
    repeated = 0
    for _ in range(100):
        calls = [
            channels[number % len(channels)].unary_unary(SERVICE + method).future(field(1, b"default") + request, timeout=120)
            for number, request in enumerate(requests)
        ]
        for call in calls:
            assert call.code() in (grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED), call.details()
        requests = [request for request, call in zip(requests, calls) if call.code() != grpc.StatusCode.OK]
        if not requests:
            return repeated
        repeated += len(requests)
        time.sleep(0.2)
    raise AssertionError(f"the node keeps refusing {method}")


def unread_requests(count: int) -> bytes:
    """All that a client sends who asks for one history so many times, with the widest windows."""

    def http2(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
        return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload

    fields = {":method": "POST", ":scheme": "http", ":path": SERVICE + "GetWorkflowExecutionHistory", ":authority": "localhost"}
    fields["content-type"] = "application/grpc"
    headers = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items()).encode()
    request = frame(field(1, b"default") + history_fields(0))
    start = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2(4, 0, 0, b"\0\4\x7f\0\0\0") + http2(8, 0, 0, b"\x7f\0\0\0")
    return start + b"".join(http2(1, 4, stream, headers) + http2(0, 1, stream, request) for stream in range(1, 2 * count, 2))


class Bench:
    def __init__(self, folder: pathlib.Path, mebibytes: int) -> None:
        self.folder, self.mebibytes = folder, mebibytes
        self.certificate, self.key = folder / "node.pem", folder / "node.key"
        name = ("-subj", "/CN=node", "-addext", "subjectAltName=IP:127.0.0.1")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *name, "-keyout", self.key, "-out", self.certificate)

    def node(self, *flags: object) -> Node:
        return Node(PROGRAMS / "raftoral", self.folder / "node", "--bootstrap", "--memory", f"{self.mebibytes}MiB", *flags)

    def connect(self, node: Node, kind: str) -> grpc.Channel:
        options = [("grpc.use_local_subchannel_pool", 1)]
        if kind == "tls":
            channel = grpc.secure_channel(node.address, grpc.ssl_channel_credentials(self.certificate.read_bytes()), options)
        else:
            channel = grpc.insecure_channel(node.address, options, grpc.Compression.Gzip if kind == "gzip" else None)
        channel.unary_unary(SERVICE + "GetSystemInfo")(b"", timeout=60)
        return channel

    def calls(self, kind: str, connection_count: int) -> Iterator[Row]:
        flags = ("--tls-cert", self.certificate, "--tls-key", self.key, "--tls-ca", self.certificate) if kind == "tls" else ()
        with self.node(*flags) as node, contextlib.ExitStack() as stack:
            channels = [stack.enter_context(self.connect(node, kind)) for _ in range(connection_count)]
            for name, method, make in STAGES:
                began = time.monotonic()
                with watching_turns(node) as turns:
                    repeated = call_at_once(channels, method, [make(number) for number in range(CALL_COUNT)])
                work = f"{name}, {kind}, connections: {connection_count}"
                yield work, time.monotonic() - began, repeated, max(turns), node.peak_mebibytes, self.mebibytes

    def workflows(self) -> Iterator[Row]:
        with self.node() as node:
            grown = Grown(build_grow(self.folder), node, "waiting", CALL_COUNT, "-c", CALL_COUNT, "-b", len(PAYLOAD), "-a", 3)
            yield "workflows with 3 activities", grown.seconds, grown["retries"], grown.stall_milliseconds, node.peak_mebibytes, self.mebibytes

    def unread(self, seconds: float = 5) -> Iterator[Row]:
        with self.node() as node, contextlib.ExitStack() as stack:
            node.call("StartWorkflowExecution", start_fields(0))
            before = resident_kibibytes(node.process.pid) / 1024
            host, port = node.address.split(":")
            with watching_turns(node) as turns:
                for _ in range(4):
                    stack.enter_context(socket.create_connection((host, int(port)))).sendall(unread_requests(CALL_COUNT))
                time.sleep(seconds)
            yield "added by four clients that read nothing", seconds, 0, max(turns), node.peak_mebibytes - before, UNREAD_MEBIBYTES_MAX

    def measure(self, name: str) -> list[Row]:
        if name in ("workflows", "unread"):
            return list(getattr(self, name)())
        return [*self.calls(name, 1), *self.calls(name, CALL_COUNT)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ["plain", "gzip", "tls", "workflows", "unread"])
    parser.add_argument("--memory", type=int, default=1024, help="of the node, in MiB")
    arguments = parser.parse_args()
    print_circumstances("Large calls")
    (ROOT / ".build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="large-calls-", dir=ROOT / ".build") as folder:
        bench = Bench(pathlib.Path(folder), arguments.memory)
        rows = [row for name in arguments.rows for row in bench.measure(name)]
    cells = [[work, f"{seconds:.1f}", *(f"{figure:.0f}" for figure in figures)] for work, seconds, *figures in rows]
    table(["work", "seconds", "repeated calls", "longest turn, ms", "peak MiB", "at most"], cells)
    return any(turn > TURN_MILLISECONDS_MAX or peak >= limit for *_, turn, peak, limit in rows)


if __name__ == "__main__":
    sys.exit(main())
