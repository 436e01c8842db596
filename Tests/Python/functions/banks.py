"""A site whose workers serve python_objects.py, or its twin in TypeScript."""

import contextlib

import pytest

from functions.sites import Site, result
from support.nodes import Processes

RECEIVE = ["receive"]


def add(cents):
    return ["add", cents]


def call(key, *orders, **options):
    return ["call", key, options, orders]


def start(key, *orders, **options):
    return ["start", key, options, orders]


class Bank(Site):
    def __init__(self, processes, address, language, **options):
        super().__init__(processes, address, language, **{"program": "objects", "cache": 1000, **options})
        self.accounts = self.app.remote_object(self.queue, queue=self.queue)

    def invoke(self, method, key, *arguments, **options):
        return self.client.start(self.accounts.remote_method(method).of(key).options(**options), *arguments)

    def begin(self, key, *orders, **options):
        return self.invoke("do", key, orders, **options)

    def do(self, key, *orders, **options):
        return result(self.begin(key, *orders, **options))

    def hold(self, key, *orders, **options):
        """A call that has obeyed the orders, and waits for the signal `go`."""
        self.await_events(holder := self.begin(key, *orders, RECEIVE, **options), "workflow_task_completed")
        return holder

    def handle(self, key, id):
        return self.client.handle(self.accounts.remote_method("do").of(key), id)

    def script(self, *orders):
        return self.result("script", orders)

    def outside(self, action, key, *orders, **options):
        """Uses the client of the worker's language."""
        return self.script(["outside", action, key, options, orders])[0]

    def read(self, key):
        return self.client.read(self.accounts, key)

    def cents(self, *keys):
        return [(self.read(key) or {"cents": 0})["cents"] for key in keys]


@pytest.fixture(scope="module")
def banks(program, address, tmp_path_factory):
    def served(language, cache_size):
        if (language, cache_size) not in made:
            made[language, cache_size] = stack.enter_context(Bank(processes, address, language, cache=cache_size))
            made[language, cache_size].worker()
        return made[language, cache_size]

    made, processes = {}, Processes(program, tmp_path_factory.mktemp("banks"))
    with contextlib.ExitStack() as stack:
        stack.callback(processes.end_all)
        yield served


@pytest.fixture
def bank(banks, language, cache_size):
    """The tests of a module share its worker, so each uses its own keys."""
    return banks(language, cache_size)
