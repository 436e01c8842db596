"""Who may call over HTTP: other websites, tokens, certificates; and what the log and the metrics say of callers."""

import json
import subprocess

import grpc
import pytest
import raftoral_pb2 as pb

from access.certificates import make_certificates, server_flags
from access.tokens import ROLES, access_flags, bearer
from support.http_client import GET, NAMESPACE, PUT, START, Raw, call, handled, head, metric, send
from support.json_log import lines, logged
from support.nodes import PATIENCE, Processes, failure


@pytest.fixture(scope="module")
def open_node(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("open"))
    try:
        flags = ["--http-host", "Flows.example", "--http-host", "proxy.example:8443", "--admin-address", "127.0.0.1:0"]
        yield processes.node("--bootstrap", *flags).wait_until_running()
    finally:
        processes.end_all()


@pytest.fixture
def guarded(processes, tmp_path):
    return processes.node("--bootstrap", "--admin-address", "127.0.0.1:0", *access_flags(tmp_path)).wait_until_running()


FOREIGN = [
    {"host": "evil.example"},
    {"host": "evil.example:80", "origin": "http://evil.example:80"},
    {"host": "localhost.evil.example"},
    {"host": "127.0.0.1.evil.example"},
    {"host": ""},
    {"origin": "http://evil.example"},
    {"origin": "null"},
    {"origin": "http://127.0.0.1:1"},
    {"origin": "https://proxy.example:1"},
    # DNS rebinding through a proxy that replaces Host.
    {"origin": "http://evil.example", "raftoral_page": "1"},
    {"origin": "http://evil.example", "raftoral_page": "1", "sec_fetch_site": "same-origin"},
    {"origin": "https://evil.example", "raftoral_page": "1"},
    {"origin": "http://127.0.0.1:1", "raftoral_page": "1", "sec_fetch_site": "same-site"},
    {"sec_fetch_site": "cross-site"},
    {"sec_fetch_site": "same-site"},
]


@pytest.mark.parametrize("headers", FOREIGN, ids=str)
def test_another_website_can_neither_read_nor_change(open_node, headers):
    before = metric(open_node, "raftoral_wire_foreign_requests_total")
    for method, path, body in [("POST", PUT, {"key": "foreign"}), ("GET", f"{NAMESPACE}/workflows", None), ("OPTIONS", PUT, None)]:
        answer = send(open_node, method, path, body, **headers)
        assert answer.outcome == (403, 7) and not any(name.startswith("access-control") for name in answer.headers)
    assert "revision" not in call(open_node, "POST", GET, {"key": "foreign"})
    assert metric(open_node, "raftoral_wire_foreign_requests_total") == before + 3


def test_the_host_also_counts_in_a_whole_url_and_over_http2(open_node):
    with Raw(open_node, head("GET", "http://evil.example/")) as raw:
        assert raw.answer()[0] == 403
    for header in ("Host: evil.example", "Origin: http://evil.example"):
        command = ["curl", "-s", "--http2-prior-knowledge", "-H", header, f"http://{open_node.address}/api/v1/system-info"]
        assert json.loads(subprocess.run(command, check=False, capture_output=True, timeout=PATIENCE).stdout)["code"] == 7


def test_the_page_itself_and_proxies_may_call(open_node):
    for host in ("localhost:1", "LOCALHOST.", "app.localhost", "[::1]:1", "[::1]", "127.0.0.2", "flows.example:81"):
        call(open_node, "POST", GET, {"key": "k"}, host=host, origin=f"http://{host}", sec_fetch_site="same-origin")
    call(open_node, "POST", GET, {"key": "k"}, origin="https://proxy.example:8443")
    call(open_node, "GET", "/api/v1/system-info", sec_fetch_site="none")
    # A link from elsewhere.
    assert send(open_node, "GET", "/", sec_fetch_site="cross-site").status == 200


def test_a_url_is_no_host(processes):
    code, _, error = processes.run("--address", "127.0.0.1:0", "--http-host", "https://flows.example")
    assert code != 0 and "--http-host must be HOST or HOST:PORT" in error


def test_roles_hold_as_for_grpc(guarded):
    call(guarded, "POST", "/api/v1/namespaces", {"namespace": "shop", "workflowExecutionRetentionPeriod": "86400s"}, **bearer("root"))
    requests = [
        ("GET", "/", None),
        ("GET", f"{NAMESPACE}/workflows", None),
        ("POST", PUT, {"key": "k"}),
        ("POST", "/api/v1/namespaces/shop/workflows/w", START | {"requestId": "r"}),
        # The path decides about the namespace.
        ("POST", f"{NAMESPACE}/workflows/w?namespace=shop", START | {"namespace": "shop", "requestId": "r"}),
        ("POST", "/api/v1/namespaces/default/update", {}),
    ]
    found = {name: [send(guarded, *request, **bearer(name)).status for request in requests] for name in ["stranger", *ROLES]}
    assert found == {
        "stranger": [200, 401, 401, 401, 401, 401],
        "board": [200, 200, 403, 403, 403, 403],
        "deploy": [200, 200, 200, 200, 200, 403],
        "shop": [200, 403, 403, 200, 403, 403],
        "root": [200, 200, 200, 200, 200, 200],
    }
    assert send(guarded, "POST", PUT).headers["www-authenticate"] == "Bearer"
    assert "secret" not in guarded.err.text


def test_each_change_is_logged_with_its_caller(guarded):
    call(guarded, "GET", f"{NAMESPACE}/workflows", **bearer("deploy"))
    for number in range(30):
        call(guarded, "POST", PUT, {"key": f"k{number}"}, **bearer("deploy"))
    assert send(guarded, "POST", f"{NAMESPACE}/workflows/a%0Ab/terminate", **bearer("root")).status == 404
    logged(guarded, "change", caller="root", namespace="default", workflowId="a\nb", outcome="NOT_FOUND")
    changes = lines(guarded, "change", caller="deploy", outcome="OK")
    assert [line.get("key") for line in changes] == [f"k{number}" for number in range(30)]


def test_refused_callers_are_logged_and_counted(guarded):
    method = "/raftoral.VariableService/Put"
    put = lambda name: guarded.variables.Put(pb.PutRequest(key="k"), timeout=PATIENCE, metadata=list(bearer(name).items()))
    for _ in range(300):
        assert failure(lambda: put("stranger")).code() == grpc.StatusCode.UNAUTHENTICATED
    assert send(guarded, "POST", PUT).status == 401
    assert failure(lambda: put("board")).code() == grpc.StatusCode.PERMISSION_DENIED
    assert send(guarded, "POST", PUT, **bearer("shop")).status == 403
    assert send(guarded, "GET", f"{NAMESPACE}/workflows", **bearer("shop")).status == 403
    for caller in ("board", "shop"):
        logged(guarded, "refusing a caller that lacks the role", caller=caller, method=method, neededRole="application")
    logged(guarded, "refusing a caller that lacks the role", caller="shop", neededRole="reader or worker")
    assert 0 < len(lines(guarded, "refusing a caller that is not known", method=method)) < 300
    assert [handled(guarded, method, code) for code in ("UNAUTHENTICATED", "PERMISSION_DENIED")] == [301, 2]


@pytest.mark.parametrize(("flag", "version"), [("--http2", "2"), ("--http1.1", "1.1"), ("--no-alpn", "1.1")])
def test_tls_with_tokens_and_certificates(processes, tmp_path, flag, version):
    certs = make_certificates(tmp_path / "certs", CLIENT="ada")
    flags = [*server_flags(certs), "--tls-client-auth", "optional", *access_flags(tmp_path)]
    node = processes.node("--bootstrap", *flags).wait_until_running()

    def put(*more):
        command = ["curl", "-sS", flag, "--cacert", certs / "ca.pem", "-w", "%{http_code} %{http_version}", "-d", '{"key": "k"}']
        done = subprocess.run([*command, *more, f"https://{node.address}{PUT}"], check=False, capture_output=True, text=True, timeout=PATIENCE)
        return done.stdout.splitlines()[-1]

    assert put() == f"401 {version}"
    assert put("--oauth2-bearer", "secret-of-deploy") == f"200 {version}"
    assert put("--cert", certs / "client.pem", "--key", certs / "client.key") == f"200 {version}"
    logged(node, "change", caller="ada")
    logged(node, "the web UI and the HTTP API are served", url=f"https://{node.address}/")
