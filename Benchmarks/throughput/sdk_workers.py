"""Finds and measures the programs that are client and worker of an SDK in one process.

Each takes MODE ADDRESS STEPS AT_ONCE SECONDS, and checks every result. It prints `begin` after a warm-up, and
`end COUNT P50 P99 MAX` after its last workflow, with times in milliseconds. The modes are:

    default         Temporal's SDK with its default settings
    plain           the same without gzip
    eager           also eager start
    tuned           also 32 polls in Go and TypeScript, no sandbox in Python
    local           tuned, with local activities
    bare            Temporal's calls without its SDK (Python)
    restate, dbos   the SDKs of these products
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable

from harness.measure import ROOT, cpu_seconds
from harness.nodes import Failed, run

from throughput.workflow_servers import NotInstalled, Running, succeeds

SOURCES = ROOT / "Benchmarks/peers"
# The Go module and the npm packages that the user has installed.
SDKS = ROOT / ".build/peers"
HOW_TO_INSTALL = "Benchmarks/README.md#installing-the-compared-systems"
# A worker that takes so much longer than its measurement is ended.
PATIENCE_SECONDS = 150


def python_worker(mode: str) -> list[object]:
    program, *modules = {
        "dbos": ["dbos_steps.py", "dbos"],
        "restate": ["restate_steps.py", "restate", "hypercorn", "aiohttp"],
        "bare": ["temporal_calls.py", "temporalio"],
    }.get(mode, ["temporal_worker.py", "temporalio"])
    for module in modules:
        if not importlib.util.find_spec(module):
            raise NotInstalled(f"the Python module {module} is not installed ({HOW_TO_INSTALL})")
    return [sys.executable, SOURCES / program, mode]


def go_worker(mode: str) -> list[object]:
    name, sdk = (
        ("restate", "github.com/restatedev/sdk-go/server") if mode == "restate" else ("temporal", "go.temporal.io/sdk/worker")
    )
    go = ["env", "GOPROXY=off", "go", "-C", SDKS]
    if not succeeds(*go, "list", "-deps", sdk):
        raise NotInstalled(f"the Go package {sdk} is not installed ({HOW_TO_INSTALL})")
    run(*go, "build", "-o", name, SOURCES / "load.go", SOURCES / f"{name}.go")
    return [SDKS / name, mode]


def typescript_worker(mode: str) -> list[object]:
    sdk = "@restatedev/restate-sdk" if mode == "restate" else "@temporalio/worker"
    if not shutil.which("node") or not (SDKS / "node_modules" / sdk).is_dir():
        raise NotInstalled(f"the npm package {sdk} is not installed ({HOW_TO_INSTALL})")
    # Node.js and Temporal's bundler look for packages beside the source.
    for source in SOURCES.glob("*.js"):
        shutil.copy(source, SDKS)
    return ["node", SDKS / "worker.js", mode]


def measure_worker(
    worker: list[object],
    running: Running,
    step_count: int,
    at_once: int,
    seconds: int,
    meanwhile: Callable[[], None] | None = None,
) -> dict[str, float]:
    """Counts from the first start to the last end. Slow workflows end in waves, which a fixed window would count unevenly."""
    command = list(map(str, [*worker, running.address, step_count, at_once, seconds]))
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env={**os.environ, "RESTATE_LOGGING": "ERROR"}) as process:

        def clocks() -> tuple[float, float, float]:
            return time.monotonic(), cpu_seconds(process.pid), sum(map(cpu_seconds, running.pids))

        deadline = threading.Timer(seconds + PATIENCE_SECONDS, process.kill)
        deadline.start()
        try:
            read_until(process, "begin")
            before = clocks()
            if meanwhile:
                meanwhile()
            printed = read_until(process, "end")
            wall, own, server = (after - earlier for after, earlier in zip(clocks(), before))
        finally:
            deadline.cancel()
            process.kill()
    return figures_of(printed, wall, own, server)


def read_until(process: subprocess.Popen[str], word: str) -> list[float]:
    for line in process.stdout or ():
        if line.split()[:1] == [word]:
            return list(map(float, line.split()[1:]))
    raise Failed(f"{process.args!r} has ended without printing '{word}'")


def figures_of(printed: list[float], wall: float, own: float, server: float) -> dict[str, float]:
    """From the numbers after `end`, the seconds that have passed, and those of the worker's and the server's processors."""
    count, p50, p99, slowest = printed
    return {
        "rate": count / wall,
        "p50": p50,
        "p99": p99,
        "max": slowest,
        "cpu": 1000 * server / count,
        "worker": 1000 * own / count,
    }
