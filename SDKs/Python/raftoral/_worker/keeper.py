"""Keeps leases while many threads run or large values are converted, through a child process.

Python gives its global lock to the threads in turn. Beside 100 that compute, each system call of the event loop waits for half a
second, and a thread for heartbeats would wait as long. A conversion holds the lock for seconds, and any step may return a large value.
The worker still sends its own heartbeats, to hear of cancellations.
"""

import contextlib
import json
import math
import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from .._client.client import Client
from .._errors import log
from .._wire.loops import are_threads_greenlets
from .lease import Lease
from .renewer import SILENT_LEASE_COUNT_MAX

# The child is needed once the event loop might get the lock less often than this within a lease: by default, from 20 threads on.
_TURN_COUNT_MIN = 100
# The event loop is starved if one of its ticks takes this part of a lease, and at least so many seconds.
_LAG_SHARE_MAX = 0.05
_LAG_SECONDS_MIN = 0.5
# What waits for a child that does not read. Beyond that it is replaced.
UNREAD_BYTE_COUNT_MAX = 16 << 20
# The least time between two starts of the child.
_RESTART_SECONDS = 60
# A service manager signals all processes of a service, and the leases must outlast the worker's grace.
_PROGRAM = f"""
import signal, sys
signal.signal(signal.SIGTERM, signal.SIG_IGN)
signal.signal(signal.SIGINT, signal.SIG_IGN)
sys.path[:] = sys.argv[1:]
from {__package__}.renewer import main
main()
"""


def _interpreter() -> str:
    """In uWSGI or in a frozen program, `sys.executable` is that program."""
    for path in Path(sys.executable or ""), Path(sys.prefix, "bin/python3"):
        if path.name.lower().startswith(("python", "pypy")) and path.is_file():
            return str(path)
    raise FileNotFoundError("this program has no Python interpreter")


class Keeper:
    child: subprocess.Popen[bytes] | None = None
    # Whether the child is told of all attempts.
    is_active = False
    # Whether threads have delayed the event loop within the last lease, and whether enough of them still run.
    was_starved = is_starved = False

    def __init__(self, client: Client, lease_seconds: float) -> None:
        self.client, self.lease_seconds = client, lease_seconds
        # Under gevent only tests have a worker, whose thread cannot start a process.
        self.has_store = client.settings.store is not None and not are_threads_greenlets()
        # For how long the event loop may be blocked before steps lose their leases, however few threads run.
        self.patience = lease_seconds * (SILENT_LEASE_COUNT_MAX if self.has_store else 1)
        # The messages of one iteration of the event loop share a line.
        self.told: list[tuple[object, ...]] = []
        self.unsent = bytearray()
        self.ticked = client.channel.loop.time()
        self.started = self.lagged = -math.inf

    def is_needed(self, thread_count: int) -> bool:
        return self.has_store or self.is_crowded(thread_count)

    def is_crowded(self, thread_count: int) -> bool:
        return thread_count * sys.getswitchinterval() * _TURN_COUNT_MIN >= self.lease_seconds

    def keep(self, leases: Iterable[Lease]) -> None:
        """Call it before the task of a body is created. The child then gets the leases before that body computes."""
        if not self.child and self.client.channel.loop.time() - self.started > _RESTART_SECONDS:
            self.start()
        if not self.child:
            return
        if not self.is_active:
            self.is_active = True
            self.tell("pulse", self.client.channel.peers.token)
        for lease in leases:
            self.tell("keep", id(lease), lease.heartbeat().hex(), lease.seconds, lease.confirmed - self.client.channel.loop.time())

    def drop(self, lease: Lease) -> None:
        self.tell("drop", id(lease))

    def start(self) -> None:
        self.started = self.client.channel.loop.time()
        try:
            command = [_interpreter(), "-P", "-B", "-c", _PROGRAM, *map(str, sys.path)]
            self.child = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        except OSError as error:
            return self.fail(error)
        # Windows has it from Python 3.12 on.
        if self.child.stdin and hasattr(os, "set_blocking"):
            os.set_blocking(self.child.stdin.fileno(), False)
        settings = self.client.settings
        options = {f"tls_{name}": str(getattr(settings, name) or "") for name in ("ca", "cert", "key", "server_name")}
        options |= {"tls": str(settings.uses_tls), "transport": settings.transport, "token": "", "token_file": ""}
        addresses = [f"[{host}]:{port}" for host, port in settings.addresses]
        self.add_line([addresses, options, self.client.channel.peers.ping_seconds, self.lease_seconds])

    def add_line(self, content: object) -> None:
        self.unsent += json.dumps(content).encode() + b"\n"

    def tell(self, *words: object) -> None:
        if not self.told:
            self.client.channel.loop.call_soon(self.flush)
        self.told.append(words)

    def flush(self) -> None:
        if self.told:
            self.add_line(self.told)
            self.told.clear()
        if self.unsent and self.child and self.child.stdin:
            try:
                del self.unsent[: self.child.stdin.write(self.unsent) or 0]
            except OSError as error:
                self.fail(error)
            if len(self.unsent) > UNREAD_BYTE_COUNT_MAX:
                self.fail("it does not read")

    def tick(self, now: float, thread_count: int) -> None:
        if self.is_active and now - self.ticked > max(_LAG_SECONDS_MIN, self.lease_seconds * _LAG_SHARE_MAX):
            self.lagged = now
        self.ticked = now
        self.was_starved = self.is_active and now - self.lagged < self.lease_seconds
        self.is_starved = self.was_starved and self.is_crowded(thread_count)
        if self.is_active:
            self.is_active = self.was_starved or self.is_needed(thread_count)
            self.tell("pulse", self.client.channel.peers.token) if self.is_active else self.tell("clear")
        self.flush()

    def fail(self, reason: object) -> None:
        log.warning("the process that renews leases has failed (%s). If steps compute or values are large, raise `lease`", reason)
        self.close()

    def close(self) -> None:
        child, self.child = self.child, None
        self.is_active = False
        self.told.clear()
        self.unsent.clear()
        if child:
            with contextlib.suppress(OSError), child:
                child.kill()
