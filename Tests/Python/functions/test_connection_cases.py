"""Conformance cases: what RFC 9113, RFC 7541 and gRPC's documents ask of a client, against peers that answer as proxies do."""

import base64
import random
import struct

import pytest
from raftoral._wire import schema as pb

from functions.callers import caller, callers  # noqa: F401
from functions.peer_certificates import certificate, serving  # noqa: F401
from functions.scripted_peer import GRPC, Peer, headers, success, window
from support import http2_frames as h2
from support.nodes import free_port, wait_for

# ruff: noqa: F811
ONCE = {"timeout": 0}
OWN = pytest.mark.parametrize(("language", "library"), [("python", False), ("typescript", False), ("typescript", True)])


def reset(code):
    return lambda request: h2.frame(h2.RST_STREAM, 0, request.stream, struct.pack(">I", code))


def page(fields, content=b""):
    return lambda request: headers(request, fields) + h2.frame(h2.DATA, h2.END_STREAM, request.stream, content)


def refusal(fields):
    return lambda request: headers(request, fields, h2.END_STREAM)


def only(method, answer):
    return lambda request: (answer if method in request.fields[":path"] else success)(request)


def ending(caller, peer, action="connect", **fields):
    """The outcome as a text. A busy machine may keep the peer silent for too long, which says nothing about its answer."""
    return wait_for("the peer answers", lambda: "does not respond" not in (text := str(caller(peer.address, action, **fields))) and text)


ENDINGS = {
    "a status beside HTTP 204": (refusal({":status": "204", "grpc-status": "14", "grpc-message": "down"}), "UNAVAILABLE: GetSystemInfo: down"),
    "a status before empty data": (page(GRPC | {"grpc-status": "5"}), "NOT_FOUND"),
    "a page": (page({":status": "200", "content-type": "text/html"}, b"<p>Sign in"), "UNKNOWN"),
    "a cut answer": (page(GRPC, h2.message(b"")), "INTERNAL"),
    "reset 2": (reset(2), "INTERNAL"),
    "reset 7": (reset(7), "UNAVAILABLE"),
    "reset 8": (reset(8), "CANCELLED"),
    "reset 11": (reset(11), "RESOURCE_EXHAUSTED"),
    "reset 12": (reset(12), "PERMISSION_DENIED"),
}


@OWN
@pytest.mark.parametrize("name", ENDINGS)
def test_a_call_ends_with_the_status_that_grpc_prescribes(caller, library, name):
    with Peer(ENDINGS[name][0]) as peer:
        assert ending(caller, peer, connection=ONCE, library=library).startswith(ENDINGS[name][1])


@OWN
def test_a_goaway_is_reported_with_its_code_and_text(caller, library):
    with Peer(lambda _: h2.frame(h2.GOAWAY, payload=struct.pack(">II", 0, 11) + b"overload")) as peer:
        assert "code 11" in (text := ending(caller, peer, connection=ONCE, library=library)) and "overload" in text


@OWN
def test_a_client_names_itself_widens_its_window_and_ends_with_a_goaway(caller, library):
    with Peer() as peer:
        assert caller(peer.address, "connect", library=library) is None
        assert any(int.from_bytes(increment) > 1 << 24 for increment in peer.frames[h2.WINDOW_UPDATE])
        assert peer.requests[0].fields.get("user-agent") == f"raftoral-{caller.language}"
        assert wait_for("GOAWAY", lambda: peer.frames[h2.GOAWAY])[0][4:8] == bytes(4)


@pytest.mark.parametrize(
    ("frame", "code"),
    [(window(0, 0), 1), (window(1, 0), 1), (window(0, 2**31 - 1), 3), (window(1, 2**31 - 1), 3), (h2.settings((4, 2**31)), 3)],
    ids=["nothing", "nothing for a stream", "overflow", "overflow of a stream", "overflow by settings"],
)
def test_an_impossible_window_ends_the_connection(caller, frame, code):
    with Peer(lambda request: frame + success(request)) as peer:
        assert "a window" in ending(caller, peer, connection=ONCE)
        wait_for("GOAWAY", lambda: struct.pack(">II", 0, code) in peer.frames[h2.GOAWAY])


def test_a_long_token_fits_the_8_kib_of_nginx(caller):
    token = base64.urlsafe_b64encode(random.Random(1).randbytes(6_750)).decode() + bytes(range(32, 127)).decode()
    with Peer() as peer:
        assert caller(peer.address, "connect", connection={"token": token}) is None
        assert peer.requests[0].fields["authorization"] == f"Bearer {token}" and len(peer.frames[h2.HEADERS][0]) < 8_192


def test_a_peer_may_use_the_dynamic_table_until_it_has_taken_the_settings(caller):
    def answer(request):
        trailers = {"trace": str(request.stream % 300), "grpc-status": "0"}
        return headers(request, GRPC) + h2.frame(h2.DATA, 0, request.stream, bytes(5)) + headers(request, trailers, h2.END_STREAM)

    with Peer(answer, takes_settings=False) as peer:
        assert ending(caller, peer, "signal", sizes=[1] * 100, connection=ONCE) == "None"


@OWN
def test_uploads_that_wait_for_their_turn_move_to_the_next_connection(caller, library):
    goaway = h2.frame(h2.GOAWAY, payload=struct.pack(">II", 2**31 - 1, 0))
    with Peer(only("Signal", lambda request: goaway + success(request)), bytes_per_second=1e6) as peer:
        assert ending(caller, peer, "signal", sizes=[30_000] * 20, connection=ONCE, library=library) == "None"
        assert len(peer.connections) > 1


@pytest.mark.parametrize("library", [False, True], ids=["builtin", "library"])
@pytest.mark.parametrize("fields", [{":status": "413"}, GRPC | {"grpc-status": "8", "grpc-message": "Received message larger than max (9 vs. 5)"}])
def test_a_request_that_is_too_large_is_not_repeated(caller, library, fields):
    with Peer(only("Signal", refusal(fields))) as peer:
        text = caller(peer.address, "signal", sizes=[50_000], library=library, connection={"timeout": 5})
        assert text.startswith("OUT_OF_RANGE") and "limit of your proxy" in text
        assert sum(len(request.body) > 50_000 for request in peer.requests) == 1


def test_connections_back_off_while_a_proxy_has_no_node(caller):
    with Peer(only("Signal", refusal({":status": "503"}))) as peer:
        assert caller(peer.address, "signal", sizes=[1] * 20, connection={"timeout": 1.5}).startswith("UNAVAILABLE")
        assert 1 < len(peer.connections) <= 9 + 2 * (peer.connections[-1] - peer.connections[0])


def test_a_refusal_is_reported_although_the_last_node_was_out_of_reach(caller):
    with Peer(lambda request: headers(request, GRPC | {"grpc-status": "14", "grpc-message": "upgrade node 3"}, h2.END_STREAM)) as peer:
        addresses = ",".join([peer.address, *(f"127.0.0.1:{free_port()}" for _ in range(4))])
        for _ in range(4):
            assert "upgrade node 3" in caller(addresses, "connect", connection={"timeout": 0.5})


def test_connecting_gets_more_time_after_it_has_timed_out(caller):
    with Peer(greeting_seconds=3.2) as peer:
        assert caller(peer.address, "connect") is None


def test_a_passing_404_does_not_slow_the_pings_for_good(caller):
    limits = [refusal({":status": "404"})]

    def answer(request):
        if "GetWorkerLimits" in request.fields[":path"]:
            # The field `has_objects`, for which an app with a class asks until it gets an answer.
            return limits.pop()(request) if limits else success(request, pb.GetWorkerLimitsResponse(has_objects=True).SerializeToString())
        return b"" if "Poll" in request.fields[":path"] else success(request)

    with Peer(answer) as peer:
        assert caller(peer.address, "serve", method="hold") is None
        assert peer.frames[h2.PING]


def test_a_message_field_that_occurs_twice_is_merged(caller):
    # `workflow_execution_info`, once with the status "completed" and once with a history's length.
    with Peer(only("Describe", lambda request: success(request, b"\x12\x02\x28\x02" + b"\x12\x02\x30\x07"))) as peer:
        assert caller(peer.address, "status") == "completed"


@OWN
def test_the_server_name_is_the_authority_and_the_certificate_must_have_it(caller, library, certificate):
    trust = {"tls_ca": certificate, "tls_server_name": "flows.test"}
    with Peer(tls=serving(certificate, "h2")) as peer:
        for wrong in trust | {"tls_server_name": "other.test"}, {"tls_ca": certificate}, {"tls_server_name": "flows.test"}:
            assert ending(caller, peer, connection=wrong | ONCE, library=library).startswith("UNAVAILABLE") and not peer.requests
        assert caller(peer.address, "connect", connection=trust, library=library) is None
        assert peer.requests[0].fields[":authority"] == peer.address.replace("127.0.0.1", "flows.test")


def test_a_peer_without_alpn_gets_no_call_until_it_has_spoken_http2(caller, certificate):
    trust = {"tls_ca": certificate, "tls_server_name": "flows.test"}
    with Peer(tls=serving(certificate), is_mute=True) as peer:
        text = wait_for("a handshake", lambda: (seen := caller(peer.address, "connect", connection=trust | ONCE)) and peer.frames[h2.SETTINGS] and seen)
        assert not peer.requests and "ALPN" in text
        peer.is_mute = False
        assert caller(peer.address, "connect", connection=trust) is None


@pytest.mark.parametrize("language", ["typescript"])
def test_await_using_closes_a_connection(caller):
    with Peer() as peer:
        assert "is not connected" in caller(peer.address, "status", disposed=True)
