"""Conformance cases: what a step emits while its cluster is away. A proxy plays the outage."""

from grpc import StatusCode

from functions.proxied_sites import HEARTBEAT, refusal, shorten_leases, site  # noqa: F401
from functions.sites import needs_raftoral, result
from support.nodes import wait_for

# ruff: noqa: F811
pytestmark = needs_raftoral


def test_values_outlast_an_outage_that_is_longer_than_the_timeout(site):
    site.hooks[HEARTBEAT] = refusal(StatusCode.UNAVAILABLE)
    site.open_gate("up")
    site.worker(timeout=0)
    run = site.start("pays", {"emits": True})
    wait_for("a second call has failed", lambda: site.proxy.methods.count(HEARTBEAT) >= 3 or run.status() != "running")
    site.hooks.clear()
    assert result(run) == "paid" and [chunk.kind for chunk in run.stream()] == ["value"]


def test_a_batch_that_alone_is_refused_does_not_hold_up_its_step(site):
    shorten_leases(site, 3)
    site.hooks[HEARTBEAT] = lambda call: call.fail(StatusCode.UNAVAILABLE) if len(call.request.details.payloads) > 1 else None
    site.open_gate("up")
    worker = site.worker(timeout=0)
    run = site.start("pays", {"emits": True})
    assert result(run) == "paid" and [chunk.kind for chunk in run.stream()] == ["truncated"]
    assert run.id in worker.err.text
