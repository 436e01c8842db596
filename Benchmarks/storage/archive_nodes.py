"""What archive.py works with: three nodes, their encrypted archive in a folder, standbys, and extracts."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import pathlib
import secrets
import shutil
import sqlite3
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from google.protobuf.wrappers_pb2 import BytesValue
from harness.measure import PROGRAMS, field, wait_until
from harness.nodes import SMALL, Failed, Grown, Node, run

PROGRAM = PROGRAMS / "raftoral"
EXTRACT_MEBIBYTES = 512
PATIENCE_SECONDS = 900


class Standby(Node):
    subcommand = ("standby",)


@dataclasses.dataclass
class Extract:
    seconds: float
    # From the last report about the image to the end of the command, so it is never less than the replay has taken.
    replay_seconds: float
    peak_mebibytes: float
    byte_count: int
    started: set[str]
    completed: set[str]


class Site(contextlib.ExitStack):
    """A cluster and its archive. Leaving its `with` block ends all processes and deletes all data."""

    def __init__(self, grow: pathlib.Path) -> None:
        super().__init__()
        self.grow = grow
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(dir=grow.parent)))
        self.bucket = self.folder / "bucket"
        (self.folder / "key").write_text(secrets.token_hex(32))
        self.flags = ("--archive", self.bucket, "--archive-key-file", self.folder / "key")
        self.nodes: list[Node] = []
        self.standbys: list[Node] = []
        # The ids of the workflows whose completion the cluster has acknowledged.
        self.completed: set[str] = set()

    def bootstrap(self, *flags: object) -> None:
        self.nodes = [self.enter_context(Node(PROGRAM, self.folder / "node-1", "--bootstrap", *flags))]
        self.cluster_id = self.nodes[0].command("cluster", "status")["clusterID"]

    def join(self, is_archived: bool = True) -> None:
        flags = self.flags if is_archived else ()
        self.nodes += [self.enter_context(self.nodes[0].joined(f"node-{number}", *flags)) for number in (2, 3)]
        if is_archived:
            self.wait_until_archived()

    def start(self, is_archived: bool = True) -> None:
        self.bootstrap(*(self.flags if is_archived else ()))
        self.join(is_archived)

    def start_standbys(self) -> None:
        self.standbys = [self.push(Standby(PROGRAM, self.folder / f"standby-{number}", *self.flags)) for number in (1, 2, 3)]
        self.wait_for("the standbys follow", lambda: all(standby.is_ready() for standby in self.standbys))
        self.wait_for_standbys()

    @staticmethod
    def wait_for(what: str, condition: Callable[[], object]) -> None:
        wait_until(what, condition, PATIENCE_SECONDS)

    def wait_until_archived(self) -> int:
        """Returns the index that was applied at the call."""
        index = max(int(node.group()["appliedIndex"]) for node in self.nodes)
        self.wait_for("the archive catches up", lambda: self.nodes[0].metric("raftoral_archive_index") >= index)
        return index

    def wait_for_standbys(self) -> None:
        index = self.wait_until_archived()
        self.wait_for(
            "the standbys catch up", lambda: all(each.metric("raftoral_standby_applied_index") >= index for each in self.standbys))

    def load(self, count: float, *options: object) -> Grown:
        """Runs workflows to their ends, and fails if one is refused, stuck or wrong."""
        first, count = len(self.completed), max(1, round(count))
        leader = next((node for node in self.nodes if node.leads()), self.nodes[0])
        grown = Grown(self.grow, leader, "ended", count, "-o", first, *SMALL, *options)
        self.completed |= {f"grow-{number:08}" for number in range(first, first + count)}
        return grown

    def restart(self) -> float:
        """Shuts all nodes down, and starts them with the archive. Returns the seconds from there to a completed workflow."""
        for node in self.nodes:
            node.process.terminate()
        for node in self.nodes:
            node.process.wait(PATIENCE_SECONDS)
        began = time.monotonic()
        for node in self.nodes:
            node.flags = self.flags
            node.launch()
        complete_workflow(self.nodes[0])
        seconds = time.monotonic() - began
        self.wait_for("all nodes are ready", lambda: all(node.is_ready() for node in self.nodes))
        return seconds

    def archive(self, *words: object) -> Any:
        return json.loads(run(PROGRAM, "archive", *words, *self.flags, "--cluster", self.cluster_id, "--output", "json"))

    def extract(self) -> Extract:
        """Fails if the newest state lacks a workflow of `load`."""
        out, lines = self.folder / "extract.sqlite", []
        options = ("--cluster", self.cluster_id, "--out", out, "--memory", f"{EXTRACT_MEBIBYTES}MiB")
        began = replay_began = time.monotonic()
        with running(PROGRAM, "archive", "extract", *self.flags, *options) as process:
            for line in process.stdout or ():
                lines.append(line)
                if line.startswith("the image at"):
                    replay_began = time.monotonic()
            _, status, usage = os.wait4(process.pid, 0)
        ended = time.monotonic()
        if status != 0:
            raise Failed(f"archive extract has failed:\n{''.join(lines[-10:])}")
        with contextlib.closing(sqlite3.connect(f"{out.as_uri()}?immutable=1", uri=True)) as backup:
            statuses = dict(backup.execute("SELECT workflow_id, status FROM executions"))
        completed = {name for name, status in statuses.items() if status.lower() == "completed"}
        if lost := self.completed - completed:
            raise Failed(f"the extract lacks {len(lost)} completed workflows, such as {min(lost)}")
        return Extract(ended - began, ended - replay_began, usage.ru_maxrss / 1024, out.stat().st_size, set(statuses), completed)


@contextlib.contextmanager
def running(*command: object, output: Any = subprocess.PIPE) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(list(map(str, command)), stdout=output, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def destroy(nodes: Sequence[Node]) -> float:
    """Kills the nodes at once, and deletes their data. Returns the time of day of the kill."""
    for node in nodes:
        node.process.kill()
    killed = time.time()
    for node in nodes:
        node.process.wait()
        shutil.rmtree(node.data, ignore_errors=True)
    return killed


def complete_workflow(node: Node) -> None:
    """Unlike grow.c, it repeats a call within milliseconds while the node does not serve."""
    name = secrets.token_hex(8).encode()
    named = field(1, name)
    node.call_until_answered("StartWorkflowExecution", field(2, name), field(3, named), field(4, named), field(10, name))
    token = BytesValue.FromString(node.call_until_answered("PollWorkflowTaskQueue", field(2, named))).value
    # The token replaces the namespace as field 1. The command has the type 4, which completes the workflow.
    command = b"\x08\x04" + field(4, b"")
    node.call_until_answered("RespondWorkflowTaskCompleted", field(1, token), field(2, command), field(9, b"default"))
