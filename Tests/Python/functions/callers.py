"""A client of each language in a process of its own, which the tests of one module share."""

import json
import subprocess
import threading
import uuid

import pytest

from functions.sites import command_of
from support.grpc_proxy import channel_to
from support.nodes import PATIENCE
from support.temporal_player import Player


class Caller:
    def __init__(self, language, packages=None):
        self.language, self.packages, self.process = language, packages, None

    def __call__(self, address, action, id="order", **fields):
        """Returns the result of the action, or the text of its error.

        The action is `connect`, `serve`, `start`, `start unnamed`, or a method of a handle. `signal once` and `update once` send a
        `message` of a name, a value and an id. The function has a `name`, a `queue` and a `schedule`, or is `remote`, or is a `method`
        of the wallet with the key `id`. `app`, `connection` and `options` have options. `sealed` and `store` change `arguments`.
        """
        if not self.process:
            command = command_of(self.language, "caller", self.packages)
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        order = {"address": address, "action": action, "id": id, "queue": id, "name": "Order", **fields}
        print(json.dumps(order, default=str), file=self.process.stdin, flush=True)
        (limit := threading.Timer(2 * PATIENCE, self.process.kill)).start()
        line = self.process.stdout.readline()
        limit.cancel()
        if not line:
            self.close()
        assert line, f"the caller has crashed or hung in {action}"
        return json.loads(line)

    def close(self):
        if process := self.process:
            self.process = None
            process.kill()
            process.communicate()


@pytest.fixture(scope="module")
def callers():
    made = {language: Caller(language) for language in ("python", "typescript")}
    yield made
    for one in made.values():
        one.close()


@pytest.fixture
def caller(callers, language):
    return callers[language]


@pytest.fixture
def player(address):
    with channel_to(address) as channel:
        yield Player(channel, f"order-{uuid.uuid4().hex[:8]}")
