"""What official gRPC clients do by default is no attack: PINGs for the sake of their estimators, calls whose deadlines expire."""

import threading

import grpc
import pytest

from protocols.echo_server import FLOODS_TOTAL, Server
from support.nodes import PATIENCE


@pytest.fixture
def server():
    started = Server()
    yield started
    started.end()


def check_one_connection(server, before):
    assert server.counted(FLOODS_TOTAL) == 0
    assert server.counted("raftoral_wire_connections_accepted_total") == before + 1


def test_go(server, go_client):
    before = server.counted("raftoral_wire_connections_accepted_total")
    go_client("calls", f"127.0.0.1:{server.port}")
    check_one_connection(server, before)


def test_python(server):
    """Deadlines of 1.5 ms, 30 calls at once, beside a stream."""
    before = server.counted("raftoral_wire_connections_accepted_total")
    with grpc.insecure_channel(f"127.0.0.1:{server.port}", options=[("grpc.use_local_subchannel_pool", 1)]) as channel:
        grpc.channel_ready_future(channel).result(PATIENCE)
        echo, never = (channel.unary_unary(f"/echo.Echo/{name}", lambda m: m, lambda m: m) for name in ("Unary", "Never"))
        more = threading.Event()

        def messages():
            yield b"first"
            more.wait(PATIENCE)
            yield b"last"

        stream = channel.stream_stream("/echo.Echo/Stream", lambda m: m, lambda m: m)(messages())
        assert next(stream) == b"first"
        slots, codes = threading.Semaphore(30), set()

        def done(call):
            codes.add(call.code())
            slots.release()

        for number in range(6000):
            slots.acquire()
            (never if number % 2 else echo).future(b"hurried", timeout=0.0015).add_done_callback(done)
        for _ in range(30):
            slots.acquire()
        assert codes <= {grpc.StatusCode.OK, grpc.StatusCode.DEADLINE_EXCEEDED}
        more.set()
        assert next(stream) == b"last"
    check_one_connection(server, before)
