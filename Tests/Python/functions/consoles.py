"""Lets a test call the functions and handles of an app in another process, in either language, by Python's names."""

import contextlib
import json
import subprocess
import threading
import uuid

from functions.sites import command_of
from support.nodes import PATIENCE


class Refused(Exception):
    """Has the class and the message of the app's error."""


class Console(contextlib.AbstractContextManager):
    def __init__(self, language, address, portable=False, salted=False, blocking=False):
        self.queue = f"runs-{uuid.uuid4().hex[:8]}"
        given = json.dumps({"address": address, "queue": self.queue, "portable": portable, "salted": salted, "blocking": blocking})
        self.process = subprocess.Popen([*command_of(language, "runs"), given], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.obey, self.pay, self.limited, self.foreign = (Proxy(self, name, {}) for name in ("obey", "pay", "limited", "foreign"))

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def ask(self, order):
        """`serve`, `stop`, or a call: the function, its options, the kind and id of a handle, the method, arguments and keywords."""
        print(json.dumps(order), file=self.process.stdin, flush=True)
        (limit := threading.Timer(2 * PATIENCE, self.process.kill)).start()
        line = self.process.stdout.readline()
        limit.cancel()
        assert line, f"the app has crashed or hung in {order}"
        if "error" in (answer := json.loads(line)):
            raise Refused(answer["error"])
        return answer.get("value")


class Proxy:
    def __init__(self, console, name, options, kind=None, id=None):
        self.console, self.name, self.chosen, self.kind, self.id = console, name, options, kind, id

    def options(self, **options):
        return Proxy(self.console, self.name, options)

    def handle(self, id):
        return Proxy(self.console, self.name, {}, "handle", id)

    def schedule_handle(self, id):
        return Proxy(self.console, self.name, {}, "schedule_handle", id)

    def __getattr__(self, method):
        def call(*args, **keywords):
            value = self.console.ask([self.name, self.chosen, self.kind and [self.kind, self.id], method, args, keywords])
            return self.handle(value) if method == "start" else self.schedule_handle(value) if method == "schedule" else value

        return call
