"""Several issuers, and the ways by which a node gets their keys."""

import http.server
import re
import signal
import threading

import pytest

from access.audited import parse
from access.authorities import Certificate
from access.jwt_issuer import Issuer, Key, code
from access.provider_profiles import Kubernetes
from operating.admin_listener import admin_node, ask, wait_until_ready
from support.http_client import PUT, send
from support.nodes import free_port, wait_for
from support.reference_data import REPOSITORY

ACCOUNT = "system:serviceaccount:shop:worker"


@pytest.fixture
def secured(tmp_path):
    (tmp_path / "cluster").write_text("a-token-of-the-cluster")
    (tmp_path / "access").write_text(f"subject {ACCOUNT} operator\nsubject ada admin\ngroup staff admin\n")
    return ["--cluster-token-file", "cluster", "--access-file", "access", "--in-memory"]


def test_people_and_service_accounts_share_a_cluster_and_not_their_roles(processes, tmp_path, secured):
    old, new = Certificate("old"), Certificate("new")
    tls = old.server_context(tmp_path / "api.pem")
    with Issuer() as people, Kubernetes(tls) as pods:
        (tmp_path / "ca.crt").write_text(old.pem)
        (tmp_path / "token").write_text(pods.bearer)
        with (tmp_path / "access").open("a") as file:
            file.write(f"group robots issuer={pods.url} reader\n")
        node = processes.node("--bootstrap", "--audit-log", "audit", *secured, *people.flags, *pods.flags).wait_until_running()
        worker = pods.sign(sub=ACCOUNT, aud=["raftoral"])
        for token in people.token(), worker, pods.sign(aud="raftoral", groups=["robots"]):
            wait_for("the keys", lambda token=token: code(node, token) == "OK")
        impostors = [
            people.token(sub=ACCOUNT, groups=["robots"], permissions=None),
            pods.sign(sub="ada", aud="raftoral", groups=["staff"], permissions=["temporal-system:admin"]),
        ]
        assert {code(node, token) for token in impostors} == {"PERMISSION_DENIED"}
        for forged in pods.sign(**people.claims()), pods.sign(sub=ACCOUNT, aud="flows"), people.token(sub=f"{pods.url}#{ACCOUNT}"):
            assert wait_for("a decision", lambda forged=forged: {code(node, forged)} - {"UNAVAILABLE"}) == {"UNAUTHENTICATED"}
        assert send(node, "POST", PUT, {"key": "k"}, authorization=f"Bearer {worker}").status == 200
        wait_for("the line", lambda: "/Put" in (tmp_path / "audit").read_text())
        assert parse((tmp_path / "audit").read_text())[-1]["caller"] == f"{pods.url}#{ACCOUNT}"

        tls.load_cert_chain(new.issue(tmp_path / "api.pem"))
        pods.bearer, pods.key = "rotated", Key()
        (tmp_path / "ca.crt").write_text(new.pem, encoding="utf-16")
        (tmp_path / "token").write_text(pods.bearer)
        node.send(signal.SIGHUP)
        wait_for("the new CA, token and key", lambda: code(node, pods.sign(sub=ACCOUNT, aud="raftoral")) == "OK")


def test_the_settings_file_of_the_manual_has_two_issuers(processes, tmp_path, secured):
    text = re.search(r"```ini\n(.*?)```", (REPOSITORY / "docs/operating/jwt.md").read_text(), re.DOTALL)[1]
    with Issuer() as people, Issuer() as pods:
        urls = [people.url, pods.url]
        (tmp_path / "settings").write_text(re.sub(r"https://\S+", lambda _: urls.pop(0), text))
        node = processes.node("--bootstrap", "--config", "settings", *secured, "--oidc-audience", "flows").wait_until_running()
        wait_for("both", lambda: code(node, people.token()) == code(node, pods.token(sub=ACCOUNT, aud="raftoral")) == "OK")


def issuers(count):
    return " ".join(f"--oidc-issuer http://127.0.0.1/{number} --oidc-audience a" for number in range(count))


@pytest.mark.parametrize(
    ("flags", "reason"),
    [
        (issuers(1) + " --oidc-issuer http://127.0.0.1/b", "needs --oidc-audience"),
        (f"{issuers(2)} {issuers(1)}", "give each once"),
        (f"{issuers(1)} {issuers(1)}", "give each once"),
        (issuers(2) + " --oidc-client-id a", "only at the first"),
        (issuers(3), "line 1: add issuer=URL"),
        (issuers(17), "at most 16"),
        (issuers(1) + " --oidc-parameter nonce=1", "cannot set nonce"),
        (issuers(1) + " --oidc-proxy ada:secret@127.0.0.1", "http://HOST:PORT"),
    ],
    ids=range(8),
)
def test_config_check_finds_mistakes_of_issuers(processes, secured, flags, reason):
    status, out, _ = processes.run("config", "check", "--address", "127.0.0.1:1", *secured, *flags.split())
    assert status == 1 and reason in out and "secret" not in out, out


def test_a_node_takes_keys_from_a_peer_or_is_not_ready(processes, secured):
    with Issuer() as issuer:
        first = processes.node("--bootstrap", *secured, *issuer.flags).wait_until_running()
        joining = ["--peers", first.address, "--discovery-timeout", 300, *secured]
        cut_off = admin_node(processes, *joining, *issuer.flags, "--oidc-proxy", f"http://127.0.0.1:{free_port()}").wait_until_running()
        old = issuer.token()
        wait_for("the first key", lambda: code(cut_off, old) == "OK")
        issuer.keys = [Key()]
        first.send(signal.SIGHUP)
        wait_for("the second key", lambda: send(cut_off, "GET", "/api/v1/namespaces", authorization=f"Bearer {old}").status != 200)
        assert code(cut_off, issuer.token()) == "OK"
        wait_until_ready(cut_off)
        misspelt = admin_node(processes, *joining, "--oidc-issuer", f"http://127.0.0.1:{free_port()}", "--oidc-audience", "flows")
        wait_for("the reason", lambda: "it has no keys" in ask(misspelt, "/readyz")[2])


def test_a_proxy_leads_to_a_provider_with_tls(processes, tmp_path, monkeypatch):
    authority, seen = Certificate("company"), set()
    (tmp_path / "ca").write_text(authority.pem)
    tls, closed = authority.server_context(tmp_path / "provider.pem"), f"127.0.0.1:{free_port()}"
    monkeypatch.setenv("no_proxy", "127.0.0.1")

    class Tunnel(http.server.BaseHTTPRequestHandler):
        def do_CONNECT(self):
            seen.add((self.path, self.headers["Proxy-Authorization"]))
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            with tls.wrap_socket(self.connection, server_side=True) as inner:
                issuer.finish_request(inner, self.client_address)

    with Issuer() as issuer, http.server.ThreadingHTTPServer(("127.0.0.1", 0), Tunnel) as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
        issuer.url = f"https://{closed}/realm"
        issuer.document = {"issuer": issuer.url, "jwks_uri": f"{issuer.url}/keys"}
        flags = ["--oidc-audience", "flows", "--oidc-ca", "ca", "--oidc-proxy", f"http://a:b%40@localhost:{proxy.server_port}"]
        node = processes.node("--bootstrap", "--oidc-issuer", issuer.url, *flags).wait_until_running()
        wait_for("the keys", lambda: code(node, issuer.token()) == "OK")
        proxy.shutdown()
    assert seen == {(closed, "Basic YTpiQA==")}


def test_no_issuer_becomes_the_first_unnoticed(processes, tmp_path):
    check = ["config", "check", "--config", "settings", "--address", "127.0.0.1:1"]
    lines = "oidc-issuer = http://127.0.0.1/a\noidc-audience = a\n"
    (tmp_path / "settings").write_text("[issuer]\n" + lines)
    assert "Set the first one" in processes.run(*check)[1]
    (tmp_path / "settings").write_text(lines)
    assert "replaces this issuer" in processes.run(*check, *issuers(1).split())[1]


def test_a_node_that_returns_in_an_outage_learns_of_a_withdrawn_key(processes, tmp_path, secured):
    with Issuer() as issuer:
        first = processes.node("--bootstrap", *secured, *issuer.flags).wait_until_running()
        flags, old = ["--peers", first.address, "--data-dir", "data", "--non-voter", *secured[:-1], *issuer.flags], issuer.token()
        second = processes.node(*flags).wait_until_running()
        wait_for("the copy", (tmp_path / "data/oidc-keys").exists)
        wait_for("the node serves", lambda: code(second, old) == "OK")
        second.end()
        issuer.keys = [Key()]
        wait_for("the new key", lambda: code(first, issuer.token()) == "OK")
        issuer.fault = (503, "")
        first.send(signal.SIGHUP)
        wait_for("the outage", lambda: "status is 503" in first.err.text)
        second = processes.node(*flags, port=second.port).wait_until_running()
        wait_for("the key of the peer", lambda: code(second, issuer.token()) == "OK")
        assert code(second, old) != "OK"
