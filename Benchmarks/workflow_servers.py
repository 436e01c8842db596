"""The servers that workflows.py compares. Each starts with an empty directory, and ends with its `with` block."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import pathlib
import select
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator

from growth_nodes import Failed, Node, free_port, run
from measure import Server, wait_until
from temporal_load import reference_data


@dataclasses.dataclass
class Running:
    address: str
    pids: list[int]
    # The first node, if the server is Raftoral.
    node: Node | None = None


def succeeds(*command: object) -> bool:
    return subprocess.run(list(map(str, command)), capture_output=True, check=False, timeout=60).returncode == 0


@contextlib.contextmanager
def raftoral(folder: pathlib.Path, program: pathlib.Path, node_count: int) -> Iterator[Running]:
    with Node(program, folder / "node-1", "--bootstrap") as first, contextlib.ExitStack() as stack:
        nodes = [first, *(stack.enter_context(first.joined(f"node-{number + 1}")) for number in range(1, node_count))]
        yield Running(first.address, [node.process.pid for node in nodes], first)


@contextlib.contextmanager
def development_server(folder: pathlib.Path) -> Iterator[Running]:
    """Temporal's, in memory, without its rate limits, and without its checks for new versions."""
    program, port = pathlib.Path(sys.executable).with_name("temporal"), free_port()
    command: list[object] = [program, "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", port]
    command += ["--log-level", "error"]
    for setting in {*(reference_data() / "tuned.txt").read_text().split(), "frontend.enableServerVersionCheck=false"}:
        command += ["--dynamic-config-value", setting]
    environment = {**os.environ, "TEMPORAL_VERSION_CHECK_DISABLED": "1", "HOME": str(folder)}
    server = Server("temporal", command, stdout=subprocess.PIPE, env=environment)
    try:
        assert server.process.stdout is not None
        # It prints its addresses when it is ready.
        if not select.select([server.process.stdout], [], [], 60)[0] or not server.process.stdout.readline():
            raise Failed(f"the development server does not start: {' '.join(map(str, command))}")
        yield Running(f"127.0.0.1:{port}", [server.process.pid])
    finally:
        server.end()


@contextlib.contextmanager
def postgresql(folder: pathlib.Path) -> Iterator[Running]:
    """Debian's, with default settings: each commit waits for `fdatasync`."""
    versions = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not versions:
        raise Failed("PostgreSQL is missing: install Debian's package postgresql")
    programs, port = versions[-1].parent, free_port()
    # PostgreSQL refuses to run as root, which every user is in the benchmark's namespace. A nested one shows another user id.
    unprivileged = ["unshare", "--map-user=nobody", "--map-group=nogroup"]
    with tempfile.TemporaryDirectory(dir=folder) as data:
        run(*unprivileged, programs / "initdb", "-D", data, "--username", "postgres", "--auth", "trust", "--encoding", "UTF8")
        command = [*unprivileged, programs / "postgres", "-D", data, "-h", "127.0.0.1", "-p", port, "-k", ""]
        server = Server("postgres", command, stdout=subprocess.DEVNULL)
        try:
            wait_until("PostgreSQL is ready", lambda: succeeds(programs / "pg_isready", "-h", "127.0.0.1", "-p", port))
            yield Running(f"127.0.0.1:{port}", [server.process.pid])
        finally:
            # Unlike SIGKILL, this also ends its children and frees its shared memory.
            server.process.send_signal(signal.SIGQUIT)
            server.process.wait(60)
