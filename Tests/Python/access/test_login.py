"""`raftoral login` and `logout`, and the calls of the node behind them."""

import contextlib
import http.client
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest

from access.jwt_issuer import Issuer, Key
from access.sign_in_servers import AUDIENCE, MockProvider, StrictProvider, before_release, sign_in_call, start_node
from support.http_client import send
from support.nodes import PATIENCE, Output, free_port, wait_for


@pytest.fixture(autouse=True)
def logins(tmp_path, monkeypatch):
    """The file of the logins. The browser only writes its URL into the file `opened`."""
    (tmp_path / "browser").write_text(f'#!/bin/sh\nprintf %s "$1" >{tmp_path}/url && mv {tmp_path}/url {tmp_path}/opened\n')
    (tmp_path / "browser").chmod(0o700)
    monkeypatch.setenv("BROWSER", str(tmp_path / "browser"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return tmp_path / "raftoral/logins.json"


@pytest.fixture
def provider():
    with StrictProvider() as running:
        yield running


@pytest.fixture
def node(processes, provider):
    return start_node(processes, provider, "--bootstrap")


def visit(url, form=None):
    parts = urlsplit(url)
    server, kind = SimpleNamespace(address=parts.netloc), "application/x-www-form-urlencoded"
    return send(server, "POST" if form else "GET", f"{parts.path}?{parts.query}", form, content_type=kind)


def authorize(url):
    return visit(url, b"sub=ada").headers["location"]


def log_in(processes, node):
    command, opened = processes.launch("login", "-a", node.address), processes.directory / "opened"
    wait_for("the browser", lambda: opened.exists() or not command.is_running)
    back = authorize(opened.read_text())
    opened.unlink()
    assert visit(back.replace("state=", "state=x")).status == 400
    assert visit(back).status == 200
    assert command.wait() == 0 and "as ada@example.test" in command.out.text, command.err.text


def expire(logins):
    [login] = json.loads(logins.read_text())
    logins.write_text(json.dumps([login | {"renewalMilliseconds": 0, "expiryMilliseconds": 0, "token": "x"}]))


def test_commands_use_and_renew_a_login_until_the_logout(processes, provider, node, logins):
    listing = ["namespace", "list", "-a", node.address]
    log_in(processes, node)
    assert logins.stat().st_mode & 0o777 == 0o600
    expire(logins)
    provider.answer = ("", 502)
    assert processes.run(*listing)[0] == 4
    provider.answer, provider.grants = None, []
    assert [command.wait() for command in [processes.launch(*listing, "--timeout", PATIENCE) for _ in range(3)]] == [0, 0, 0]
    assert provider.grants == ["refresh_token"]
    token = processes.run("login", "--print-token", "-a", node.address)[1].strip()
    assert send(node, "GET", "/api/v1/namespaces", authorization=f"Bearer {token}").status == 200
    assert token not in node.err.text
    assert processes.run("logout", "-a", node.address)[0] == 0
    assert provider.refresh_tokens == {} and logins.read_text() == "[]"
    code, _, error = processes.run(*listing)
    assert code == 5 and "raftoral login" in error


def test_a_login_goes_to_no_other_address_or_cluster(processes, provider, node):
    log_in(processes, node)
    assert processes.run("namespace", "list", "-a", f"localhost:{node.port}")[0] == 5
    node.end()
    other = start_node(processes, provider, "--bootstrap", port=node.port)
    assert processes.run("namespace", "list", "-a", other.address)[0] == 5


@before_release
def test_without_a_browser_the_person_pastes_an_address(processes, tmp_path, logins):
    (tmp_path / "secret").write_text("any\n")
    with MockProvider() as mock:
        node = start_node(processes, mock, "--bootstrap", "--oidc-client-secret-file", "secret")
        line = [processes.program, "login", "--no-browser", "-a", node.address]
        command = subprocess.Popen(line, stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0)
        try:
            said = Output(command.stderr)
            url = wait_for("the URL", lambda: re.search(r"(http://\S+)\n", said.text))[1]
            command.stdin.write(b"\xff" * 40_000 + b"\n")
            wait_for("the complaint", lambda: "Paste the whole address" in said.text)
            command.stdin.write(f" {authorize(url)} \r\n".encode())
            assert command.wait(PATIENCE) == 0 and not (tmp_path / "opened").exists()
        finally:
            command.kill()
            command.stdin.close()
        assert processes.run("backup", "--out", "backup", "-a", node.address)[0] == 0
        # The mock renews only its access token, which is no JWT.
        expire(logins)
        code, _, error = processes.run("status", "-a", node.address)
        assert code == 5 and "Run 'raftoral login' again" in error


@before_release
def test_a_device_waits_for_the_person(processes, node):
    code, out, error = processes.run("login", "--device", "-a", node.address)
    assert code == 0 and "WXYZ" in error and "ada@example.test" in out


@pytest.mark.parametrize("text", ["[{", "[]" + " " * (4 << 20)], ids=["damaged", "too large"])
def test_an_unreadable_file_is_named(processes, logins, text):
    logins.parent.mkdir()
    logins.write_text(text)
    code, _, error = processes.run("status", "-a", f"127.0.0.1:{free_port()}")
    assert code == 1 and str(logins) in error


def test_the_node_gives_only_a_valid_token_of_this_sign_in(provider, node):
    def finish(**changes):
        request = {"redirectUri": "http://127.0.0.1/", "codeVerifier": f"{len(provider.grants):043}"}
        back = authorize(sign_in_call(node, "BeginSignIn", state="s", **request).json["url"])
        return sign_in_call(node, "FinishSignIn", code=parse_qs(urlsplit(back).query)["code"][0], **request | changes)

    assert finish().json["name"] == "ada@example.test"
    assert finish(codeVerifier="x" * 43).status == 401
    for provider.changed_claims in ({"nonce": "other"}, {"aud": "other"}, {"iss": "other"}, {"exp": 1}):
        assert finish().status == 401
    for provider.answer, status in [("[" * 9_000, 401), (" " * 70_000, 503)]:
        assert finish().status == status
    for request in ({}, {"code": "c"}, {"refreshToken": "r", "deviceCode": "d"}, {"refreshToken": "r" * 70_000}):
        assert sign_in_call(node, "FinishSignIn", **request).status == 400
    assert set(sign_in_call(node, "GetSignIn").json) == {"issuer", "cluster"}


def test_calls_to_a_slow_provider_are_bounded(provider, node):
    def renew():
        return sign_in_call(node, "FinishSignIn", refreshToken="unknown").status

    provider.is_open.clear()
    with ThreadPoolExecutor(17) as pool:
        calls = [pool.submit(renew) for _ in range(17)]
        wait_for("a refusal", lambda: any(call.done() for call in calls))
        provider.is_open.set()
    assert [call.result() for call in calls].count(429) == 1 and renew() == 401


def test_no_address_or_client_of_a_proxy_holds_all_calls_to_the_provider(provider, node):
    def renew(host, client=None):
        with contextlib.closing(http.client.HTTPConnection(node.address, timeout=PATIENCE, source_address=(f"127.0.0.{host}", 0))) as link:
            headers = {"X-Forwarded-For": client} if client else {}
            link.request("POST", "/api/rpc/raftoral.SignInService/FinishSignIn", '{"refreshToken": "unknown"}', headers)
            return link.getresponse().read().decode()

    def hold(count, *sender):
        calls.extend(pool.submit(renew, *sender) for _ in range(count))
        wait_for("the provider has the calls", lambda: len(provider.grants) == len(calls))

    calls = []
    provider.is_open.clear()
    with ThreadPoolExecutor(64) as pool:
        hold(8, 1, "127.0.1.1")
        assert "8 sign-ins of this client" in renew(1, "127.0.1.9, 127.0.1.1")
        hold(8, 1, "127.0.1.2")
        assert "16 sign-ins from this address" in renew(1, "127.0.1.3")
        for host in 2, 3, 4:
            hold(16, host)
        assert "64 sign-ins already" in renew(5)
        provider.is_open.set()
    assert "invalid_grant" in renew(1, "127.0.1.1")


def test_a_token_that_cannot_be_checked_now_does_not_end_the_session(processes, provider):
    # The node tries each key of this id, so a few answers use up the provider's budget.
    keys = [Key() for _ in range(8)]
    for key in keys:
        key.public["kid"] = "shared"
    with Issuer(*keys) as issuer:
        issuer.document["token_endpoint"] = f"{provider.url}/oauth2/token"
        node = start_node(processes, issuer, "--bootstrap", "--oidc-client-id", AUDIENCE)
        provider.answer = dict.fromkeys(["access_token", "id_token"], Key().sign(issuer.claims(), kid="shared"))

        def postponed():
            answer = sign_in_call(node, "FinishSignIn", refreshToken="any")
            return "too many JWTs" in answer.json["message"] and answer.status

        assert wait_for("the end of the budget", postponed) == 429
