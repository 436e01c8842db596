"""An identity provider with a form for people, and nginx. Both listen on loopback."""

import base64
import contextlib
import hashlib
import re
import secrets
import socket
import threading
import time

import flask
import oidc_provider_mock
import pytest
from authlib.jose import jwt
from oidc_provider_mock._storage import storage
from werkzeug.serving import make_server

from support import run_options
from support.http_client import send
from support.nodes import PATIENCE, Program, free_port, wait_for

before_release = pytest.mark.skipif(not run_options.IS_FULL, reason="scripts/release-check.sh login runs it")
AUDIENCE = "raftoral"
PEOPLE = {
    "ada": {"email": "ada@example.test", "permissions": ["temporal-system:admin"]},
    "bo": {"email": "bo@example.test", "permissions": ["shop:read"]},
    "cy": {"email": "cy@example.test"},
}


class MockProvider:
    """oidc-provider-mock without CORS, and without its stylesheet, which is on the internet. It demands a secret, and takes any."""

    def __init__(self):
        people = [oidc_provider_mock.User(sub=name, claims=claims) for name, claims in PEOPLE.items()]
        self.app = oidc_provider_mock.app(require_nonce=True, user_claims=people)
        self.app.after_request(self.rewrite)
        self.server = make_server("127.0.0.1", 0, self.app, threaded=True)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.flags = ["--oidc-issuer", self.url, "--oidc-audience", AUDIENCE]

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=[0.05], daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()

    def rewrite(self, response):
        response.headers.remove("Access-Control-Allow-Origin")
        if response.mimetype == "text/html":
            response.data = re.sub(rb"<link[^>]*>", b"", response.data)
            response.headers["Content-Security-Policy"] = "default-src 'none'; style-src 'unsafe-inline'"
        return response


class StrictProvider(MockProvider):
    """Adds what the mock lacks: public clients, PKCE, refresh tokens that work once, revocation, and devices."""

    def __init__(self):
        super().__init__()
        self.app.before_request(self.intercept)
        self.challenges, self.refresh_tokens, self.grants = set(), {}, []
        self.changed_claims, self.answer = {}, None
        self.is_open = threading.Event()
        self.is_open.set()

    def rewrite(self, response):
        if flask.request.path.endswith("openid-configuration"):
            added = {"revocation_endpoint": f"{self.url}/revoke", "device_authorization_endpoint": f"{self.url}/device"}
            return flask.jsonify(response.json | added)
        return super().rewrite(response)

    def intercept(self):
        request = flask.request
        if request.args.get("code_challenge_method") == "S256":
            self.challenges.add((request.args["nonce"], request.args["code_challenge"] + "="))
        if request.path == "/revoke":
            del self.refresh_tokens[request.form["token"]]
            return ""
        if request.path == "/device":
            return {"device_code": "of-ada", "user_code": "WXYZ", "verification_uri": self.url, "interval": 1}
        if request.path != "/oauth2/token":
            return None
        assert request.form["client_id"] == AUDIENCE and not request.authorization
        self.grants.append(request.form["grant_type"].rpartition(":")[2])
        self.is_open.wait(PATIENCE)
        return self.answer or self.grant(request.form) or ({"error": "invalid_grant"}, 400)

    def grant(self, form):
        if form.get("device_code") == "of-ada":
            return self.tokens("ada") if self.grants.count("device_code") > 1 else ({"error": "authorization_pending"}, 400)
        if person := self.refresh_tokens.pop(form.get("refresh_token"), None):
            return self.tokens(person)
        if code := storage.get_authorization_code(form.get("code")):
            storage.remove_authorization_code(code.code)
            challenge = base64.urlsafe_b64encode(hashlib.sha256(form["code_verifier"].encode()).digest()).decode()
            if (code.nonce, challenge) in self.challenges and code.redirect_uri == form["redirect_uri"]:
                return self.tokens(code.user_id, nonce=code.nonce)
        return None

    def tokens(self, person, **claims):
        refresh_token = secrets.token_hex() + "+&="
        self.refresh_tokens[refresh_token] = person
        claims |= {"iss": self.url, "aud": AUDIENCE, "sub": person, "exp": int(time.time()) + 3600, "jti": secrets.token_hex()}
        token = jwt.encode({"alg": "RS256"}, claims | PEOPLE[person] | self.changed_claims, storage.jwk).decode()
        return {"access_token": "opaque", "id_token": token, "refresh_token": refresh_token}


@contextlib.contextmanager
def nginx(folder, server, listen=""):
    """Runs one process with these lines for its `server` block, and gives its port."""
    port = free_port()
    paths = "".join(f"{kind}_temp_path {folder}/nginx;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "nginx.conf").write_text(
        f"daemon off; master_process off; pid {folder}/nginx.pid; events {{}}\n"
        f"http {{ access_log off; {paths} server {{ listen 127.0.0.1:{port} {listen}; {server} }} }}"
    )
    process = Program(["/usr/sbin/nginx", "-e", "stderr", "-c", folder / "nginx.conf"], folder)

    def listens():
        assert process.is_running, process.err.finish()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_for("nginx listens", listens)
        yield port
    finally:
        process.end()


def sign_in_call(node, method, **request):
    return send(node, "POST", f"/api/rpc/raftoral.SignInService/{method}", request)


def start_node(processes, provider, *flags, port=None):
    """Returns once the node knows the provider."""
    node = processes.node("--in-memory", *provider.flags, *flags, port=port).wait_until_running()
    wait_for("the node knows the provider", lambda: sign_in_call(node, "SignOut").status == 200)
    return node
