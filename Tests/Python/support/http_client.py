"""Requests over HTTP/1.1, by Python's client or byte by byte."""

import http.client
import json
import re
import socket

from support.nodes import PATIENCE, wait_for

NAMESPACE = "/api/v1/namespaces/default"
PUT, GET = "/api/rpc/raftoral.VariableService/Put", "/api/rpc/raftoral.VariableService/Get"
START = {"workflowType": {"name": "Waits"}, "taskQueue": {"name": "unpolled"}}


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def outcome(self):
        """The status of HTTP, and the code of an error."""
        return self.status, self.json.get("code")


def send(node, method, path, body=None, **headers):
    """A body of bytes goes as it is. Underscores in the names of headers are hyphens."""
    connection = http.client.HTTPConnection(node.address, timeout=PATIENCE)
    try:
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        connection.request(method, path, data, {name.replace("_", "-"): value for name, value in headers.items()})
        return Answer(connection.getresponse())
    finally:
        connection.close()


def call(node, method, path, body=None, **headers):
    answer = send(node, method, path, body, **headers)
    assert answer.status == 200, answer.body
    return answer.json


def head(method, path, *fields):
    return "\r\n".join([f"{method} {path} HTTP/1.1", "Host: localhost", *fields, "", ""]).encode()


class Raw:
    """One connection."""

    def __init__(self, node, first=b""):
        self.socket = socket.create_connection(("127.0.0.1", node.port), timeout=PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.socket.sendall(first)

    def answer(self, has_body=True):
        """Status, headers and body."""
        status = int(self.file.readline().split()[1])
        headers = http.client.parse_headers(self.file)
        return status, headers, self.file.read(int(headers.get("content-length", 0))) if has_body else b""

    def is_closed(self):
        try:
            return self.file.read() == b""
        except ConnectionResetError:
            return True

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()


def metric(node, series):
    """Of a node with --admin-address; 0 if there is no such series."""
    found = wait_for("the admin listener", lambda: re.search(r"Admin server listening on http://(\S+)", node.out.text))
    connection = http.client.HTTPConnection(found[1], timeout=PATIENCE)
    try:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    finally:
        connection.close()
    return sum(float(line.split()[-1]) for line in lines if line.rpartition(" ")[0] == series)


def handled(node, method, code):
    return metric(node, f'raftoral_grpc_server_handled_total{{method="{method}",code="{code}"}}')
