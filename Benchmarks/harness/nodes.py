"""What the benchmarks of workflows work with: nodes, the load generator grow.c, and single calls of Temporal's API."""

from __future__ import annotations

import contextlib
import json
import pathlib
import re
import shutil
import socket
import subprocess
import time
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any

import grpc

from harness.measure import ROOT, field, resident_kibibytes, wait_until

# For work that grows with the store, such as a copy of it.
PATIENCE = 4 * 3600
# Options of grow.c for a run with one activity and 1.8 KB of history.
SMALL = ("-a", 1, "-b", 200)


class Failed(Exception):
    """A row cannot continue."""


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def require_disk(folder: pathlib.Path, gibibytes: int) -> None:
    if (free := shutil.disk_usage(folder).free / 2**30) < gibibytes:
        raise Failed(f"the benchmark needs {gibibytes} GiB of free disk, and {folder} has {free:.1f}: free some")


def run(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failed(f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr[-2000:]}")
    return done.stdout


class Node:
    """A process of raftoral with default settings, but for `flags`. Leaving its `with` block ends it and deletes its data."""

    subcommand: Sequence[str] = ()

    def __init__(
        self, program: pathlib.Path, data: pathlib.Path, *flags: object, address: str | None = None, under: Sequence[object] = ()
    ) -> None:
        """`under` is a command that runs the program, such as valgrind."""
        self.program, self.data, self.flags, self.under = program, data, flags, under
        self.address, self.admin = address or f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
        self.log = data.with_suffix(".log")
        self.launch()

    def launch(self) -> None:
        flags = ["--address", self.address, "--admin-address", self.admin, "--data-dir", self.data, *self.flags]
        words = list(map(str, [*self.under, self.program, *self.subcommand, *flags]))
        with self.log.open("a") as log:
            self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        """Afterwards the store has all changes, because a count waits for them, and its journal is empty."""
        self.call("CountWorkflowExecutions")
        self.process.terminate()
        self.process.wait()

    def __enter__(self) -> Node:  # noqa: PYI034
        try:
            wait_until("the node is ready", self.is_ready, PATIENCE)
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, error: object, *_: object) -> None:
        self.kill()
        if error:
            print(f"the end of the output of {self.data.name}:\n{self.log.read_text()[-3000:]}", flush=True)
        shutil.rmtree(self.data, ignore_errors=True)
        self.log.unlink()

    def get(self, path: str) -> str:
        with urllib.request.urlopen(f"http://{self.admin}{path}", timeout=30) as answer:
            return str(answer.read().decode())

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise Failed(f"the node has ended:\n{self.log.read_text()[-3000:]}")
        try:
            return bool(self.get("/readyz"))
        except OSError:
            return False

    def command(self, *words: object) -> Any:
        return json.loads(run(self.program, *words, "--address", self.address, "--output", "json"))

    def group(self) -> Any:
        return next(group for group in self.command("cluster", "status")["groups"] if group["groupID"] == 1)

    def leads(self) -> bool:
        return bool(self.command("cluster", "status")["nodeID"] == self.group()["leaderNodeID"])

    def metric(self, name: str) -> float:
        """The sum over all labels."""
        found = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", self.get("/metrics"), re.MULTILINE)
        assert found, f"the node has no metric {name}"
        return sum(map(float, found))

    @property
    def stuck_count(self) -> float:
        return sum(map(float, re.findall(r"^raftoral_stuck_workflows{.*} (\S+)$", self.get("/metrics"), re.MULTILINE)))

    @property
    def peak_mebibytes(self) -> float:
        return resident_kibibytes(self.process.pid, "VmHWM") / 1024

    def byte_count(self, pattern: str = "*") -> int:
        """On disk, of the files in its data directory."""
        total = 0
        for path in self.data.rglob(pattern):
            with contextlib.suppress(FileNotFoundError):
                total += path.stat().st_blocks * 512
        return total

    @property
    def store_byte_count(self) -> int:
        total = self.byte_count("*.state*")
        assert total, f"no state store in {self.data}"
        return total

    @contextlib.contextmanager
    def joined(self, name: str, *flags: object) -> Iterator[Node]:
        """Another node of its cluster, once that has the state and votes."""

        def voter_count() -> int:
            return sum(replica["voter"] for replica in self.group()["replicas"])

        before = voter_count()
        with Node(self.program, self.data.with_name(name), "--peers", self.address, *flags) as node:
            wait_until("the new node votes", lambda: voter_count() > before, PATIENCE)
            yield node

    def call(self, method: str, *fields: bytes, timeout: float = 60) -> bytes:
        """In the namespace `default`, on a new connection: an old one would wait before it connects again."""
        return self.call_path(f"/temporal.api.workflowservice.v1.WorkflowService/{method}", *fields, timeout=timeout)

    def call_path(self, path: str, *fields: bytes, timeout: float = 60) -> bytes:
        with grpc.insecure_channel(self.address, options=[("grpc.use_local_subchannel_pool", 1)]) as channel:
            return bytes(channel.unary_unary(path)(field(1, b"default") + b"".join(fields), timeout=timeout))

    def call_until_answered(self, method: str, *fields: bytes) -> bytes:
        deadline = time.monotonic() + 600
        while True:
            try:
                return self.call(method, *fields)
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE or time.monotonic() > deadline or self.process.poll() is not None:
                    raise Failed(f"{method}: {error.details()}") from error
            time.sleep(0.005)


def build_grow(folder: pathlib.Path) -> pathlib.Path:
    run("cc", "-O2", "-o", folder / "grow", ROOT / "Benchmarks/harness/grow.c", "-lnghttp2", "-lpthread")
    return folder / "grow"


class Grown:
    """The output of one run of grow.c, which has found nothing wrong."""

    def __init__(self, program: pathlib.Path, node: Node, mode: str, count: int, *options: object) -> None:
        began = time.monotonic()
        self.text = run(program, "-p", node.process.pid, "-S", 120, *options, node.address, mode, count)
        self.seconds = time.monotonic() - began

    def __getitem__(self, name: str) -> float:
        found = re.search(rf"^{name}: (\S+)$", self.text, re.MULTILINE)
        assert found, f"no {name} in:\n{self.text}"
        return float(found[1])

    @property
    def stall_milliseconds(self) -> float:
        return max(map(float, re.findall(r"(?:stall |longest_stall_ms: )(\d+)", self.text)))

    @property
    def reads(self) -> dict[str, float]:
        """Milliseconds of processor time for one call of each list and count."""
        found = re.findall(r"^(\w+): .* (\d+) calls, .* cpu ([\d.]+) s", self.text, re.MULTILINE)
        return {name: float(seconds) * 1000 / int(calls) for name, calls, seconds in found}
