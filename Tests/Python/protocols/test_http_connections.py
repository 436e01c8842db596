"""HTTP/1.1 and HTTP/2 on a node's port: framing, limits, slow and leaving callers, the end of a node."""

import base64
import contextlib
import json
import random
import signal
import subprocess

import pytest

from support.http_client import GET, NAMESPACE, PUT, START, Raw, call, handled, head, metric
from support.nodes import PATIENCE, Processes, many_descriptors, wait_for

INFO = "/api/v1/system-info"
HISTORY = "/temporal.api.workflowservice.v1.WorkflowService/GetWorkflowExecutionHistory"


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("http"))
    try:
        yield processes.node("--bootstrap", "--in-memory", "--admin-address", "127.0.0.1:0").wait_until_running()
    finally:
        processes.end_all()


def post(path, value):
    body = json.dumps(value).encode()
    return head("POST", path, f"Content-Length: {len(body)}") + body


def long_poll(node, name):
    call(node, "POST", f"{NAMESPACE}/workflows/{name}", START)
    return f"{NAMESPACE}/workflows/{name}/history?waitNewEvent=true&historyEventFilterType=2"


def open_calls(node, count):
    wait_for(f"{count} open calls", lambda: metric(node, "raftoral_wire_open_calls") == count)


def curl(node, path, *flags, body=None):
    command = ["curl", "-sS", "-w", "%{http_code} %{http_version}", *flags, f"http://{node.address}{path}"]
    return subprocess.run(command, check=False, input=body, capture_output=True, timeout=PATIENCE).stdout


def test_requests_of_one_connection_are_answered_in_order(node):
    requests = [post(PUT, {"key": "order", "value": f"{n:04}"}) + b"\r\n" + post(GET, {"key": "order"}) for n in range(100)]
    with Raw(node, b"".join(requests)) as raw:
        for number in range(100):
            assert raw.answer()[0] == 200
            assert json.loads(raw.answer()[2])["value"] == f"{number:04}"
        raw.socket.sendall(head("HEAD", INFO) + head("GET", INFO, "Connection: close"))
        length = raw.answer(has_body=False)[1]["content-length"]
        assert len(raw.answer()[2]) == int(length) and raw.is_closed()


def test_a_chunked_request_may_come_byte_by_byte(node):
    chunks = b'5;x=y\r\n{"key\r\nC\r\n":"chunked"}\r\n0\r\nTrailer: dropped\r\n\r\n'
    with Raw(node) as raw:
        for byte in head("POST", PUT, "Empty:", "Transfer-Encoding: chunked") + chunks:
            raw.socket.sendall(bytes([byte]))
        assert raw.answer()[0] == 200
    assert call(node, "POST", GET, {"key": "chunked"})["revision"]


def test_only_a_wanted_body_is_asked_for(node):
    with Raw(node, head("POST", GET, "Content-Length: 11", "Expect: 100-continue")) as raw:
        assert raw.answer()[0] == 100
        raw.socket.sendall(b'{"key":"k"}' + head("POST", "/nothing", "Content-Length: 11", "Expect: 100-continue"))
        assert [raw.answer()[0], raw.answer()[0]] == [200, 404] and raw.is_closed()


CHUNKED = "Transfer-Encoding: chunked"
REFUSED = {
    "no HTTP": (b"\x00\x01\x02\x03", 400),
    "no host": (b"GET / HTTP/1.1\r\n\r\n", 400),
    "two hosts": (head("GET", "/", "Host: localhost"), 400),
    "no version": (b"GET /\r\nHost: localhost\r\n\r\n", 400),
    "two lengths": (head("POST", GET, "Content-Length: 2", "Content-Length: 3") + b"{} ", 400),
    "length and chunks": (head("POST", GET, "Content-Length: 5", CHUNKED) + b"0\r\n\r\n", 400),
    "space in a name": (head("POST", GET, "Transfer-Encoding : chunked") + b"0\r\n\r\n", 400),
    "negative length": (head("POST", GET, "Content-Length: -1"), 400),
    "bad chunk": (head("POST", GET, CHUNKED) + b"xyz\r\n", 400),
    "other coding": (head("POST", GET, "Transfer-Encoding: gzip, chunked"), 501),
    "long URL": (head("GET", "/" + "x" * 20_000), 431),
    "many headers": (head("GET", "/", *["a: b"] * 1000), 431),
    "long body": (head("POST", GET, f"Content-Length: {(4 << 20) + 1}"), 413),
    "long chunks": (head("POST", GET, CHUNKED) + (b"100000\r\n" + b" " * (1 << 20) + b"\r\n") * 5, 413),
}


@pytest.mark.parametrize("kind", REFUSED)
def test_a_bad_request_gets_a_refusal_and_ends_its_connection(node, kind):
    request, expected = REFUSED[kind]
    with Raw(node, request + head("GET", INFO)) as raw:
        status, _, body = raw.answer()
        assert status == expected and json.loads(body)["message"] and raw.is_closed()


def test_damaged_requests_leave_nothing_behind(node):
    source = random.Random(29)
    whole = [post(GET, {"key": "k"}), head("POST", GET, CHUNKED) + b"2\r\n{}\r\n0\r\n\r\n", head("GET", f"{NAMESPACE}/workflows?a=%")]
    for _ in range(500):
        request = bytearray(b"".join(source.choices(whole, k=3)))
        for _ in range(source.randrange(4)):
            request[source.randrange(len(request))] = source.randrange(256)
        with Raw(node, request[: source.randrange(len(request) + 1)]):
            pass
    for name in ("connections", "open_calls", "open_call_bytes", "outbound_buffered_bytes"):
        wait_for(f"no {name}", lambda name=name: metric(node, f"raftoral_wire_{name}") == 0)


def test_silent_and_slow_callers_are_cut(node):
    with Raw(node) as silent, Raw(node, b"PR") as undecided, Raw(node, head("GET", INFO)[:-2]) as slow:
        call(node, "GET", INFO)
        assert slow.answer()[0] == 408
        assert silent.is_closed() and undecided.is_closed() and slow.is_closed()


def test_http2_and_a_wish_to_upgrade(node):
    body = json.dumps({"key": "large", "value": base64.b64encode(bytes(900_000)).decode()}).encode()
    assert curl(node, PUT, "--http2-prior-knowledge", "--data-binary", "@-", body=body).endswith(b"200 2")
    answer = curl(node, GET, "--http2-prior-knowledge", "-d", '{"key": "large"}')
    assert json.loads(answer[:-5])["value"] == json.loads(body)["value"]
    assert curl(node, PUT, "--http2-prior-knowledge", "--data-binary", "@-", body=b" " * ((4 << 20) + 1)).endswith(b"413 2")
    assert curl(node, "/", "--http2-prior-knowledge", "--head").endswith(b"\r\n\r\n200 2")
    assert curl(node, GET, "--http2", "-d", '{"key": "k"}').endswith(b"200 1.1")


@pytest.mark.parametrize("version", ["--http1.1", "--http2-prior-knowledge"])
def test_a_long_poll_ends_when_its_caller_leaves(node, version):
    before = handled(node, HISTORY, "CANCELLED")
    url = f"http://{node.address}{long_poll(node, version)}"
    with subprocess.Popen(["curl", "-s", version, url], stdout=subprocess.DEVNULL) as caller:
        open_calls(node, 1)
        caller.kill()
    open_calls(node, 0)
    assert handled(node, HISTORY, "CANCELLED") == before + 1


def test_a_caller_that_reads_nothing_holds_one_answer(node):
    call(node, "POST", PUT, {"key": "unread", "value": base64.b64encode(bytes(900_000)).decode()})
    with Raw(node, post(GET, {"key": "unread"}) * 200):
        wait_for("the system takes no more", lambda: metric(node, "raftoral_wire_outbound_buffered_bytes") > 0)
        call(node, "GET", INFO)
        assert metric(node, "raftoral_wire_outbound_buffered_bytes") < 1_300_000
    wait_for("it is released", lambda: metric(node, "raftoral_wire_outbound_buffered_bytes") == 0)


def test_a_node_that_shuts_down_answers_what_has_begun(processes):
    node = processes.node("--bootstrap").wait_until_running()
    health = head("POST", "/api/rpc/grpc.health.v1.Health/Check", "Content-Length: 2", "Expect: 100-continue")
    with Raw(node, head("GET", INFO)) as idle, Raw(node, health) as begun:
        assert [idle.answer()[0], begun.answer()[0]] == [200, 100]
        node.send(signal.SIGTERM)
        assert idle.is_closed()
        begun.socket.sendall(b"{}")
        status, headers, body = begun.answer()
        assert (status, headers["connection"], json.loads(body)) == (200, "close", {"status": "NOT_SERVING"})
    assert node.wait() == 0


def test_without_a_majority_calls_fail_and_the_page_stays(processes):
    survivor, *others = processes.cluster(3, "--admin-address", "127.0.0.1:0")
    with Raw(survivor, head("GET", path := long_poll(survivor, "orphan"))) as waiting:
        # Until a majority has confirmed its read, the call fails like any other.
        wait_for("the call waits for the run", lambda: metric(survivor, "raftoral_waiting_results") == 1)
        for other in others:
            other.end()
        status, _, body = waiting.answer()
        assert status == 200 and json.loads(body)["nextPageToken"] and json.loads(body)["history"] == {}
    with Raw(survivor, head("GET", path)) as again:
        assert again.answer()[0] == 503
    assert call(survivor, "POST", "/api/rpc/raftoral.ClusterService/Status")["nodeId"] == "1"
    assert curl(survivor, "/").endswith(b"200 1.1")


def test_idle_connections_make_room_and_a_waiting_one_stays(processes):
    few_descriptors = ("prlimit", "--nofile=512:512")
    node = processes.node("--bootstrap", "--admin-address", "127.0.0.1:0", prefix=few_descriptors).wait_until_running()
    with contextlib.ExitStack() as stack:
        begun = stack.enter_context(Raw(node, head("POST", GET, "Content-Length: 11", "Expect: 100-continue")))
        assert begun.answer()[0] == 100
        for _ in range(many_descriptors(600)):
            assert stack.enter_context(Raw(node, head("GET", INFO))).answer()[0] == 200
        assert node.status().node_id == 1 and metric(node, "raftoral_wire_connections_evicted_total") > 0
        begun.socket.sendall(b'{"key":"k"}')
        assert begun.answer()[0] == 200
