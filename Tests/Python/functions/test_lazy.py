"""With the option `lazy`, a process starts while its cluster is down."""

import signal

import grpc
import pytest

from functions.sites import Site, needs_raftoral
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, free_port, wait_for

pytestmark = needs_raftoral


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="lazy", call="serve", timeout=PATIENCE) as opened:
        yield opened


def test_a_worker_and_its_start_wait_for_the_cluster(site, processes):
    port = free_port()
    waiting, stopped = (site.worker(address=f"127.0.0.1:{port}", starts=starts) for starts in (True, False))
    wait_for("the warnings", lambda: all("will serve once the cluster responds" in one.err.text for one in (waiting, stopped)))
    stopped.send(signal.SIGTERM)
    assert stopped.wait() == 0
    processes.node("--bootstrap", "--no-busy-wait", port=port)
    assert waiting.wait() == 0 and "result 42" in waiting.out.text


def test_nothing_is_sent_before_the_abilities_are_known(site):
    codes = {"GetWorkerLimits": grpc.StatusCode.UNAVAILABLE}
    with Proxy(site.address, lambda call: (code := codes.get(call.method)) and call.fail(code)) as proxy:
        worker = site.worker(address=proxy.address, starts=True)
        caller = site.worker(address=proxy.address, starts=True, call="connect", timeout=0.5)
        assert caller.wait() == 0 and "error" in caller.out.text and "outcome is unknown" not in caller.out.text
        wait_for("the warning", lambda: "will serve once" in worker.err.text)
        assert set(proxy.methods) <= {"GetSystemInfo", "GetWorkerLimits"}
        codes.clear()
        assert worker.wait() == 0 and "result 42" in worker.out.text


def test_a_refused_worker_takes_no_work_until_the_server_fits(site):
    codes = {"GetWorkerLimits": grpc.StatusCode.UNIMPLEMENTED}
    with Proxy(site.address, lambda call: (code := codes.get(call.method)) and call.fail(code)) as proxy:
        worker = site.worker(address=proxy.address, has_objects=True)
        wait_for("the refusal", lambda: "has no objects" in worker.err.text)
        assert set(proxy.methods) == {"GetSystemInfo", "GetWorkerLimits"}
        codes.clear()
        assert site.result("double", 4) == 8
