"""Stores with the API of S3 on loopback, which check signatures, and a proxy with faults. As a program, this is moto's server.

with Moto(folder) as store, FaultyProxy(store) as proxy:
    processes.node("--archive", store.bucket(), ..., prefix=with_variables(proxy.variables))
    proxy.is_down = True
"""

import contextlib
import http.client
import http.server
import itertools
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
import urllib.parse
from unittest import mock

REGION = "eu-central-1"
# With these, neither boto3 nor a node finds the account of the developer.
ISOLATION = {"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull}
NODE_ACTIONS = ["s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:DeleteObject"]


def environment(variables):
    """That of this process, with no other settings of AWS than `variables`, and without proxies."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("AWS_") and not name.lower().endswith("_proxy")}
    return kept | ISOLATION | variables


def with_variables(variables):
    """The beginning of a command that runs with no other settings of AWS than `variables`."""
    removed = [f"--unset={name}" for name in os.environ if name.startswith("AWS_")]
    return ["env", *removed, *(f"{name}={value}" for name, value in (ISOLATION | variables).items())]


class Store(contextlib.AbstractContextManager):
    """A server process. `variables` lead a node to it, and `s3` is a client of boto3."""

    def __init__(self, command, folder, port):
        from support.nodes import wait_for

        self.port, self.endpoint, self._numbers = port, f"http://127.0.0.1:{port}", itertools.count()
        self.key = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "not/a+secret"}
        self._log = folder / f"store-{port}.log"
        with open(self._log, "w") as log:
            self._process = subprocess.Popen(command, cwd=folder, env=environment({}), stdout=log, stderr=log)
        with contextlib.ExitStack() as failure:
            failure.push(self)
            wait_for("the store listens", self._listens)
            self._prepare()
            failure.pop_all()

    def __exit__(self, *_):
        self._process.kill()
        self._process.wait()

    @property
    def variables(self):
        return {"AWS_ENDPOINT_URL": self.endpoint, "AWS_REGION": REGION, **self.key}

    def bucket(self):
        """The location of a new bucket."""
        name = f"bucket-{next(self._numbers)}"
        self.s3.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": REGION})
        return f"s3://{name}"

    def keys(self, location):
        bucket, _, prefix = location.removeprefix("s3://").partition("/")
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix)
        return [item["Key"] for page in pages for item in page.get("Contents", [])]

    def _listens(self):
        assert self._process.poll() is None, self._log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def _prepare(self):
        self.s3 = self._client("s3")

    def _client(self, service):
        import boto3

        with mock.patch.dict(os.environ, environment(self.variables), clear=True):
            return boto3.Session().client(service, REGION, endpoint_url=self.endpoint)


class Moto(Store):
    """Also has users, roles and STS."""

    def __init__(self, folder):
        from support.nodes import free_port

        port = free_port()
        super().__init__([sys.executable, os.path.abspath(__file__), str(port)], folder, port)

    def user(self, actions):
        """The variables with the key of a new user."""
        name = f"user-{next(self._numbers)}"
        self._iam.create_user(UserName=name)
        self._iam.put_user_policy(UserName=name, PolicyName=name, PolicyDocument=_policy(Action=actions, Resource="*"))
        key = self._iam.create_access_key(UserName=name)["AccessKey"]
        return {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}

    def role(self, actions):
        """The ARN of a new role."""
        name = f"role-{next(self._numbers)}"
        trust = _policy(Action="sts:AssumeRoleWithWebIdentity", Principal={"Federated": "localhost"})
        role = self._iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]
        self._iam.put_role_policy(RoleName=name, PolicyName=name, PolicyDocument=_policy(Action=actions, Resource="*"))
        return role["Arn"]

    def _prepare(self):
        self._iam = self._client("iam")
        self.key = self.user(["s3:*"])
        super()._prepare()


def _policy(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


class SeaweedFS(Store):
    def __init__(self, folder, program):
        from support.nodes import free_port

        key = {"accessKey": "tester", "secretKey": "not/a+secret"}
        (folder / "s3.json").write_text(json.dumps({"identities": [{"name": "tester", "credentials": [key], "actions": ["Admin"]}]}))
        ports = {f"{part}.{kind}": free_port() for part in ("master", "volume", "filer", "s3") for kind in ("port", "port.grpc")}
        flags = "-dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=200"
        flags += " -s3 -s3.config=s3.json -s3.port.iceberg=0 -s3.localSocket=s3.sock -filer.localSocket=filer.sock"
        command = [program, "server", *flags.split(), *(f"-{name}={port}" for name, port in ports.items())]
        super().__init__(command, folder, ports["s3.port"])

    def _prepare(self):
        from support.nodes import wait_for

        super()._prepare()
        # A new master pauses for up to 15 s after its first volume, and writes may hang meanwhile.
        self.s3.put_object(Bucket=self.bucket().removeprefix("s3://"), Key="first", Body=b"1")
        wait_for("SeaweedFS creates more volumes", lambda: len(list(self._log.parent.glob("*.dat"))) > 1)


class FaultyProxy(http.server.ThreadingHTTPServer):
    """Passes requests to a store. Its faults can be switched at any time. `tls` is the files of a certificate and its key."""

    request_queue_size = 128

    def __init__(self, store, tls=None):
        super().__init__(("127.0.0.1", 0), _Relay)
        self.store = store
        self.variables = store.variables | {"AWS_ENDPOINT_URL": f"{'https' if tls else 'http'}://localhost:{self.server_port}"}
        # Connections close without a request reaching the store.
        self.is_down = False
        # The store creates objects, but the connection closes in place of its answer.
        self.loses_answers = False
        # A write of a name that is taken replaces the object.
        self.ignores_condition = False
        self.fault_count = 0
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.is_down = True
        self.shutdown()
        self.server_close()


class _Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        # Nodes are killed in the middle of requests.
        with contextlib.suppress(OSError):
            super().handle()

    def relay(self):
        proxy, size = self.server, int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        if proxy.is_down or len(body) < size:
            return self.hang_up()
        del self.headers["Expect"]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", proxy.store.port)) as store:
            store.request(self.command, self.path, body or None, dict(self.headers))
            answer = store.getresponse()
            status, content = answer.status, answer.read()
        if proxy.loses_answers and (self.command, status) == ("PUT", 200):
            return self.hang_up()
        if proxy.ignores_condition and status == 412:
            _, bucket, key = urllib.parse.unquote(self.path).split("/", 2)
            proxy.store.s3.put_object(Bucket=bucket, Key=key, Body=body)
            status, content = 200, b""
        return self.wfile.write(b"HTTP/1.1 %d Relayed\r\nETag: 1\r\nContent-Length: %d\r\n\r\n%b" % (status, len(content), content))

    do_GET = do_PUT = do_POST = do_DELETE = relay

    def hang_up(self):
        self.server.fault_count += 1
        self.close_connection = True


def _serve_moto(port):
    from moto import settings
    from moto.server import DomainDispatcherApplication, create_backend_app
    from werkzeug.serving import run_simple

    moto, lock = DomainDispatcherApplication(create_backend_app), threading.Lock()

    def application(request, respond):
        # moto checks the condition of a write and then writes, without a lock of its own.
        with lock:
            # Only IAM and STS are called by POST. moto would demand a signature even with a web identity.
            settings.INITIAL_NO_AUTH_ACTION_COUNT = float("inf") if request["REQUEST_METHOD"] == "POST" else 0
            return moto(request, respond)

    run_simple("127.0.0.1", port, application, threaded=True)


if __name__ == "__main__":
    _serve_moto(int(sys.argv[1]))
