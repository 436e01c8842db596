"""Conformance case 25: the SDKs' own HTTP/2 against other implementations, and connections as production has them."""

import hashlib
import multiprocessing
import random
import signal
import time

import pytest
import raftoral

from access.certificates import peer_flags, server_flags
from functions import odd_servers
from functions.programs import probe
from functions.sites import IS_LONG, Site, needs_raftoral, result
from support import http2_frames as h2
from support.nodes import free_port, wait_for

LARGEST = (2 << 20) - 100


def test_25_nghttpd_with_padding_small_windows_and_exhausted_stream_ids(processes, language):
    address = odd_servers.echo_server(processes, "--padding=200", "--window-bits=16", "--connection-window-bits=16")
    sizes = [0, 1, 16_379, 16_380, 65_530, 65_531, 4 << 20, LARGEST] + [100] * 300
    assert probe(language, address, sizes=sizes) == {"OK": len(sizes)}
    assert probe(language, address, sizes=[10] * 10, first_id=2**31 - 5) == {"OK": 10}


def test_25_unusual_frames_are_read_and_broken_ones_end_each_call_once(language):
    drawn, count = random.Random(1), 20_000 if IS_LONG else 500
    with odd_servers.scripted(lambda body: [b"".join(odd_servers.unusual_frames(drawn, body))]) as address:
        assert probe(language, address, sizes=[20], rounds=50) == {"OK": 50}
    with odd_servers.scripted(lambda body: [b"".join(odd_servers.broken_frames(drawn, body))]) as address:
        ends = probe(language, address, sizes=[20], rounds=count)
    assert ends.total() == count and {"OK", "NOT_FOUND", "UNAVAILABLE", "INTERNAL"} <= ends.keys()


def test_25_an_endless_answer_is_refused(language):
    with odd_servers.scripted(lambda _: [h2.settings()] + [h2.frame(h2.DATA, 0, 1, bytes(16_384))] * 8_200) as address:
        assert probe(language, address, sizes=[1]) == {"INTERNAL": 1}


@pytest.mark.parametrize("library", [False, pytest.param(True, marks=pytest.mark.variant)], ids=["builtin", "library"])
@pytest.mark.parametrize("name", odd_servers.PROXIES)
def test_25_a_proxy_with_goaway_or_few_streams_passes_the_largest_payload(processes, address, language, name, library):
    # grpcio does not tell the limit of streams, so below 100 its calls would wait behind the polls.
    streams = 100 if library and language == "python" else 5
    with Site(processes, odd_servers.proxy(processes, name, address, streams), language, library=library) as site:
        site.worker()
        assert site.result("many", 60, True) == 60 and len(site.result("sized", LARGEST)) == LARGEST


@needs_raftoral
@pytest.mark.parametrize("library", [False, True], ids=["builtin", "library"])
def test_25_tls_a_client_certificate_and_a_renewed_token_with_the_role_worker(processes, certs, language, library):
    def allow(token, encoding):
        digest = hashlib.sha256(token.encode()).hexdigest()
        (processes.directory / "access").write_text(f"cert ada admin\ntoken shop sha256:{digest} worker\n")
        token_file.write_text(f"{token}\r\n", encoding)

    token_file = processes.directory / "token"
    allow("first-token-of-the-worker", "utf-8-sig")
    flags = ["--access-file", "access", "--tls-client-auth", "optional", *server_flags(certs), *peer_flags(certs)]
    node = processes.node("--bootstrap", *flags).wait_until_running()
    known = {"tls_cert": certs / "client.pem", "tls_key": certs / "client.key"}
    with Site(processes, node.address, language, library=library, tls_ca=certs / "ca.pem") as site:
        site.configure({"tls_ca": certs / "ca.pem", **known})
        refused = site.worker()
        assert refused.wait() != 0 and "UNAUTHENTICATED" in refused.err.text
        worker = site.worker(token_file=token_file)
        assert len(site.result("sized", LARGEST)) == LARGEST
        allow("second-token-of-the-worker", "utf-16")
        node.send(signal.SIGHUP)
        site.open_gate("speak")
        assert list(site.start("speaks").stream())[-1].value == "z"
        worker.send(signal.SIGTERM)
        assert worker.wait() == 0
        site.worker(**known)
        assert site.result("many", 2, False) == 2
        deceived = site.worker(tls_ca=certs / "peer-ca.pem", timeout=0.3, **known)
        assert deceived.wait() != 0 and "certificate" in deceived.err.text.lower()


@needs_raftoral
def test_25_a_worker_leaves_a_dead_address_and_a_frozen_node(processes, language):
    nodes = processes.cluster(3)
    with Site(processes, nodes[1].address, language, lease=3) as site:
        site.worker(address=f"127.0.0.1:{free_port()},{nodes[2].address},localhost:{nodes[0].port}")
        assert site.result("many", 2, False) == 2
        nodes[2].send(signal.SIGSTOP)
        assert site.result("many", 3, False) == 3


@pytest.mark.skipif(not IS_LONG, reason="it takes five minutes: make release-check PARTS=functions")
def test_25_five_idle_minutes(processes, address, language):
    with Site(processes, address, language) as site:
        worker = site.worker()
        time.sleep(300)
        assert site.result("many", 2, False) == 2 and worker.err.text == ""


def test_25_the_blocking_client_survives_a_fork(processes, address):
    with Site(processes, address, "python") as site:
        site.worker()
        run = site.start("waiting")
        (child := multiprocessing.get_context("fork").Process(target=run.signal, args=["end", "from the child"])).start()
        assert result(run) == "from the child"
        wait_for("the child ends well", lambda: child.exitcode == 0)
        with pytest.raises(raftoral.CallError, match="NOT_FOUND"):
            run.signal("end")
