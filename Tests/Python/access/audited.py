"""Nodes with tokens and an audit log."""

import hashlib
import itertools
import json

from access.tenant_sweep import Tenant
from access.tokens import access_flags, bearer
from support.http_client import PUT, call
from support.nodes import wait_for
from support.temporal_player import Player

MARKS = itertools.count()


def flags(folder):
    """Further tokens are `ada` and `robot`. Tests read the status without one."""
    found = access_flags(folder)
    with (folder / "access").open("a") as file:
        for name, role in [("ada", "operator"), ("robot", "worker")]:
            file.write(f"\ntoken {name} sha256:{hashlib.sha256(f'secret-of-{name}'.encode()).hexdigest()} {role}")
        file.write("\nanyone reader\n")
    return [*found, "--in-memory", "--admin-address", "127.0.0.1:0"]


def caller(node, name):
    return Tenant(node, f"secret-of-{name}")


def player(node, name, scene, kind=Player):
    return kind(caller(node, name).channel, scene)


def await_level(client):
    """This call needs protocol level 8."""
    resend = "/api/rpc/raftoral.DiagnosisService/ResendCallbacks"
    wait_for("protocol level 8", lambda: client.by_http("POST", resend)[0] != 503)


def put(node, key):
    call(node, "POST", PUT, {"key": key}, **bearer("root"))


def parse(text):
    return [json.loads(line) for line in text.split("\n")[:-1]]


class Trail:
    """A file that the nodes share."""

    def __init__(self, path, *nodes):
        self.path, self.nodes, self.offset = path, nodes, 0
        self.take()

    def take(self):
        """The lines since the last call. A node keeps their order, so a change at each node marks their end."""
        mark = f"mark-{next(MARKS)}."
        for node in self.nodes:
            put(node, mark)
        wait_for("the marks", lambda: self.path.read_text().count(f'{mark}"}}}}\n') == len(self.nodes))
        text = self.path.read_text()[self.offset :]
        self.offset += len(text)
        assert "secret" not in text
        return [line for line in parse(text) if line.get("target") != {"key": mark}]

    def brief(self):
        return [(line.get("caller"), line["method"].rpartition("/")[2], line["outcome"]) for line in self.take()]
