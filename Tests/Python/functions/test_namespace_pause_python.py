"""A worker learns from its task that the namespace pauses a step after its last attempt."""

import threading

from grpc import StatusCode

from functions.sites import Site, needs_raftoral, result
from support.commands import succeed
from support.grpc_proxy import Proxy
from support.nodes import wait_for

pytestmark = needs_raftoral
HEARTBEAT = "RecordActivityTaskHeartbeat"


def test_a_lost_lease_aborts_no_last_attempt_that_the_namespace_would_pause(processes, address):
    silent = threading.Event()

    def hook(call):
        if call.method == HEARTBEAT and silent.is_set():
            call.fail(StatusCode.ABORTED)
        if call.method != "PollActivityTaskQueue":
            return None
        # Only the worker's lease is short, so that a busy machine ends none on the node.
        (task := call.forward()).heartbeat_timeout.seconds = 3
        return task

    succeed(processes, "namespace", "create", "shop", "--address", address)
    succeed(processes, "namespace", "update", "shop", "--on-max-attempts", "pause", "--address", address)
    with Proxy(address, hook) as proxy, Site(processes, address, "python", program="payments", lease=120, namespace="shop") as site:
        site.worker(address=proxy.address)
        inheriting, failing = (site.start("pays", {"choice": choice}) for choice in (None, "fail"))
        site.await_effect("begins", 2)
        silent.set()
        assert result(failing) == "half"
        count = proxy.methods.count(HEARTBEAT) + 15
        wait_for("further heartbeats", lambda: proxy.methods.count(HEARTBEAT) >= count or "aborted" in site.effects(inheriting))
        site.open_gate("up")
        assert result(inheriting) == "paid" and site.effects(inheriting) == ["begins"]
