"""Conformance cases: the error of a write says that its outcome is unknown, if any try may have reached a node."""

import struct

import pytest
from grpc import StatusCode
from raftoral._wire import schema as pb

from functions.callers import caller, callers, player  # noqa: F401
from functions.scripted_peer import GRPC, Peer, headers, success
from support import http2_frames as h2
from support.grpc_proxy import Proxy

# ruff: noqa: F811
UNKNOWN, SAFE, UNSAFE = "The outcome is unknown", "safe to repeat", "could act twice"
WRITES = [
    ("start", {}, SAFE),
    ("start", {"options": {"reuse": True}}, UNSAFE),
    ("start", {"options": {"signal": ["go", 1]}}, UNSAFE),
    ("signal", {"sizes": [1]}, UNSAFE),
    ("update", {}, SAFE),
    ("cancel", {}, SAFE),
    ("terminate", {}, SAFE),
]


@pytest.mark.parametrize("library", [False, True], ids=["builtin", "library"])
def test_a_refusal_settles_the_outcome_only_on_the_first_try(caller, address, player, library):
    def hook(call):
        if not call.method.startswith(("Get", "Describe")):
            call.fail(codes.pop() if codes else StatusCode.PERMISSION_DENIED)

    player.start()
    with Proxy(address, hook) as proxy:
        for action, fields, remedy in WRITES:
            codes = [StatusCode.UNAVAILABLE]
            doubted, refused = (caller(proxy.address, action, player.name, library=library, **fields) for _ in range(2))
            assert refused.startswith("PERMISSION_DENIED") and UNKNOWN not in refused
            assert doubted.startswith(f"{refused}. {UNKNOWN}") and f"'{player.name}'" in doubted and remedy in doubted


@pytest.mark.parametrize("is_sent", [False, True], ids=["unsent", "sent"])
def test_a_start_whose_node_goes_away_names_its_generated_id_if_it_was_sent(caller, is_sent):
    def answer(request):
        if not request.fields[":path"].endswith("StartWorkflowExecution" if is_sent else "GetWorkerLimits"):
            return success(request)
        peer.shutdown()
        peer.server_close()
        last = headers(request, GRPC | {"grpc-status": "14"}, h2.END_STREAM) if is_sent else success(request)
        return h2.frame(h2.GOAWAY, payload=struct.pack(">II", request.stream, 0)) + last

    with Peer(answer) as peer:
        error = caller(peer.address, "start unnamed", connection={"timeout": 0.3})
    assert error.startswith("UNAVAILABLE: StartWorkflowExecution") and (UNKNOWN in error) == is_sent
    if is_sent:
        assert f"'{pb.StartWorkflowExecutionRequest.FromString(bytes(peer.requests[-1].body)).workflow_id}'" in error


def test_an_accepted_update_whose_result_cannot_be_read_names_its_generated_id(caller, address):
    def hook(call):
        if call.method == "UpdateWorkflowExecution":
            ids.append(call.request.request.meta.update_id)
            return call.types[1](stage="UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_ACCEPTED")
        return call.fail(StatusCode.PERMISSION_DENIED) if ids else None

    ids = []
    with Proxy(address, hook) as proxy:
        error = caller(proxy.address, "update")
    assert UNKNOWN in error and ids[0] in error
