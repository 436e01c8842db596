"""The servers that only compare.py starts. Their ports are fixed, because the benchmark has a network namespace of its own."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator

from harness.measure import Server, wait_until
from harness.nodes import Failed

from throughput.sdk_workers import HOW_TO_INSTALL
from throughput.workflow_servers import NotInstalled, Running, postgresql

POSTGRESQL_FLAGS = ("-B", "1GB", "-N", 300)
NO_TELEMETRY = {"DO_NOT_TRACK": "1", "TEMPORAL_VERSION_CHECK_DISABLED": "1"}


def program_in(variable: str) -> str:
    if found := shutil.which(os.environ.get(variable, "")):
        return os.path.abspath(found)
    raise NotInstalled(f"the variable {variable} names no program ({HOW_TO_INSTALL})")


@contextlib.contextmanager
def listening(command: list[str], port: int, folder: str) -> Iterator[int]:
    """Yields the id of the process. It has a process group of its own, because the command may be a script."""
    server = Server(
        command[0], command, cwd=folder, env=os.environ | NO_TELEMETRY, stdout=subprocess.DEVNULL, start_new_session=True
    )
    server.port = port
    try:
        wait_until(f"{server.name} listens at port {port}", lambda: server.process.poll() is not None or server.listens())
        if server.process.returncode is not None:
            raise Failed(f"{' '.join(command)} has ended with code {server.process.returncode}")
        yield server.process.pid
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(server.process.pid, signal.SIGKILL)
        server.end()


def restate_settings(index: int, node_count: int) -> str:
    settings = {
        "node-name": f"n{index}",
        "disable-telemetry": True,
        "log-filter": "warn",
        "bind-address": f"127.0.0.1:{5122 + index}",
        "advertised-address": f"http://127.0.0.1:{5122 + index}",
        "auto-provision": index == 0,
        "default-replication": node_count // 2 + 1,
        # On 2 cores this is faster than the default of 24.
        "default-num-partitions": int(os.environ.get("PARTITIONS", str(2 * node_count))),
        "metadata-client.addresses": [f"http://127.0.0.1:{5122 + other}" for other in range(node_count)],
        "admin.bind-address": f"127.0.0.1:{9070 + index}",
        "ingress.bind-address": f"127.0.0.1:{8080 + index}",
    }
    return "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())


@contextlib.contextmanager
def restate(folder: pathlib.Path, node_count: int) -> Iterator[Running]:
    program, pids = program_in("RESTATE"), []
    with tempfile.TemporaryDirectory(dir=folder) as data, contextlib.ExitStack() as stack:
        for index in range(node_count):
            pathlib.Path(data, f"{index}.toml").write_text(restate_settings(index, node_count))
            pids.append(stack.enter_context(listening([program, "-c", f"{index}.toml"], 5122 + index, data)))
        # Its partitions elect their leaders after the port has opened.
        time.sleep(5 * node_count)
        yield Running("127.0.0.1:8080", pids)


@contextlib.contextmanager
def temporal_on_postgresql(folder: pathlib.Path) -> Iterator[Running]:
    program = program_in("TEMPORAL_SERVER")
    with (
        postgresql(folder, *POSTGRESQL_FLAGS, port=5432) as database,
        tempfile.TemporaryDirectory(dir=folder) as data,
        listening([program, data], 7233, data) as pid,
    ):
        # Its services take their shards, and learn of the namespace, after the port has opened.
        time.sleep(20)
        yield Running("127.0.0.1:7233", [pid, *database.pids])
