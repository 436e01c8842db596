"""`make bench NAME=copies`: backup, restore and join beside `cp` and `sync`, and the p99 of workflows during a copy. Exits with 1 if a
figure misses its bound."""

from __future__ import annotations

import argparse
import contextlib
import math
import os
import pathlib
import sqlite3
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator

from harness.measure import PROGRAMS, ROOT, isolate, print_circumstances, table
from harness.nodes import SMALL, Failed, Grown, Node, build_grow, free_port, require_disk, run
from throughput.tenants import Figure

STORE_BYTES = 5 << 30
PAYLOAD_BYTES = 200_000
WORKFLOWS_PER_SECOND = 200
QUIET_SECONDS = 15
# Release 0.3.0 needs several minutes for each copy of the whole store.
FORMER_SHARE = 0.1


def timed(action: Callable[[], object]) -> float:
    os.sync()
    began = time.monotonic()
    action()
    return time.monotonic() - began


@contextlib.contextmanager
def started(log: pathlib.Path, *command: object) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("w") as out, subprocess.Popen(list(map(str, command)), stdout=out, stderr=out) as process:
        try:
            yield process
            if process.poll():
                raise Failed(log.read_text()[-2000:])
        finally:
            process.kill()


def checked_rows(path: pathlib.Path, *queries: str) -> list[int]:
    """Lets SQLite check every page and index of a file. Returns a checksum of the rows of each query."""
    with contextlib.closing(sqlite3.connect(f"{path.as_uri()}?immutable=1", uri=True)) as file:
        if (found := file.execute("PRAGMA integrity_check").fetchall()) != [("ok",)]:
            raise Failed(f"{path.name} is damaged: {found[:5]}")
        file.create_function("crc", 1, zlib.crc32)
        return [sum(map(hash, file.execute(query))) for query in queries]


class Bench:
    def __init__(self, node: Node, stack: contextlib.ExitStack, seconds: float) -> None:
        self.node, self.stack, self.seconds, self.folder = node, stack, seconds, node.data.parent
        self.grow, self.backup = build_grow(self.folder), self.folder / "backup.sqlite"

    def fill(self, byte_count: float, is_small: bool) -> None:
        options = SMALL if is_small else ("-a", 1, "-i", "-b", PAYLOAD_BYTES, "-c", 16)
        done, count = 0, 2_000 if is_small else 50
        while count > 0:
            Grown(self.grow, self.node, "ended", count, *options, "-o", done)
            self.node.call("CountWorkflowExecutions")
            time.sleep(0.5)
            done += count
            count = int(done * byte_count / self.store_bytes) - done if self.store_bytes < 0.99 * byte_count else 0
        print(f"{done:,} runs, {self.store_bytes / 2**30:.2f} GiB", flush=True)

    @property
    def store_bytes(self) -> int:
        return self.node.byte_count("1.state")

    def disk_rate(self) -> float:
        copy = self.folder / "copy"
        seconds = timed(lambda: (run("cp", "--reflink=never", self.node.data / "state/1.state", copy), run("sync", copy)))
        copy.unlink()
        return self.store_bytes / seconds / 1e6

    def idle(self) -> list[Figure]:
        """The speed of a disk varies, so its rate is the mean of one copy before and one after."""
        before, restored, address = self.disk_rate(), self.folder / "restored", f"127.0.0.1:{free_port()}"
        backup = timed(lambda: self.node.command("backup", "--out", self.backup))
        megabytes = self.backup.stat().st_size / 1e6
        restore = timed(lambda: run(self.node.program, "restore", "--from", self.backup, "--data-dir", restored, "--address", address))
        restored_bytes = next(restored.rglob("1.state")).stat().st_size
        self.check(restored, address)
        join = timed(lambda: self.stack.enter_context(self.node.joined("second")))
        disk, store = (before + self.disk_rate()) / 2, self.store_bytes / 1e6
        return [
            Figure("backup MB/s, at least 0.5 times cp", disk, megabytes / backup, lowest_ratio=0.5),
            Figure("join MB/s, at least 0.5 times cp", disk, store / join, lowest_ratio=0.5),
            Figure("restore MB/s, beside cp", disk, megabytes / restore),
            Figure("backup MB, beside the store", store, megabytes),
            Figure("restored store MB, beside the store", store, restored_bytes / 1e6),
        ]

    def check(self, restored: pathlib.Path, address: str) -> None:
        """The store, its backup and the restored store have the same runs, and a backup of the last has the same bytes in its rows."""
        keys = ("SELECT run, run_id, history_bytes FROM run_states", "SELECT rowid, run, first_event FROM run_events")
        values = ("SELECT run, crc(state) FROM run_states", "SELECT rowid, crc(events) FROM run_events")
        first = checked_rows(self.backup, *keys, *values)
        self.backup.unlink()
        stores = [checked_rows(next(data.rglob("1.state")), *keys) for data in (self.node.data, restored)]
        with Node(self.node.program, restored, address=address) as node:
            node.command("backup", "--out", self.backup)
        if stores != [first[:2]] * 2 or checked_rows(self.backup, *keys, *values) != first:
            raise Failed("the backup or the restored store has other rows than the store")
        self.backup.unlink()

    def watch(self, seconds: float, is_done: Callable[[], bool] = lambda: False) -> tuple[float, float]:
        """Returns its beginning and end by the clock of grow.c."""
        began = time.time()
        while time.time() < began + seconds and not is_done():
            time.sleep(0.1)
        return began, time.time()

    def loaded(self) -> list[Figure]:
        """A copy that takes longer than `seconds` is cut off. The rate of a join includes the leader's check of its store."""
        log, node, third = self.folder / "load.log", self.node, self.folder / "third"
        count = int(WORKFLOWS_PER_SECOND * (3 * self.seconds + 60))
        os.sync()
        with started(log, self.grow, *SMALL, "-l", "-L", "-O", "-R", WORKFLOWS_PER_SECOND, "-x", "load", node.address, "ended", count):
            # The earlier copies and their deletion still slow the first seconds.
            self.watch(QUIET_SECONDS)
            quiet = self.watch(QUIET_SECONDS)
            with started(self.folder / "backup.log", node.program, "backup", "--address", node.address, "--out", self.backup) as command:
                backup = self.watch(self.seconds / 2, lambda: command.poll() is not None)
            written = sum(path.stat().st_size for path in self.folder.glob("backup.sqlite*"))
            self.watch(3)
            joiner = Node(node.program, third, "--peers", node.address)
            self.stack.push(joiner)
            size = self.store_bytes
            join = self.watch(self.seconds, lambda: joiner.byte_count("1.state") > size / 2)
            fetched = joiner.byte_count("1.state") + joiner.byte_count("*.image*")
            self.watch(1)
        for name, byte_count, (began, ended) in ("backup", written, backup), ("join", fetched, join):
            print(f"{name} under load: {byte_count / (ended - began) / 1e6:,.0f} MB/s for {ended - began:.1f} s")
        base = p99(log, *quiet)
        return [
            Figure(f"p99 ms during a {name}, at most 2 times", base, p99(log, *span), highest_ratio=2)
            for name, span in (("backup", backup), ("join", join))
        ]


def p99(log: pathlib.Path, began: float, ended: float) -> float:
    """In milliseconds, of the workflows that were sent in this time."""
    times: dict[str, dict[str, float]] = {"sent": {}, "ended": {}}
    for words in map(str.split, log.read_text().splitlines()):
        if len(words) == 3 and words[0] in times:
            times[words[0]][words[1]] = float(words[2])
    taken = sorted(times["ended"].get(name, math.inf) - sent for name, sent in times["sent"].items() if began <= sent < ended)
    return 1000 * taken[len(taken) * 99 // 100]


def measure(program: pathlib.Path, scale: float, arguments: argparse.Namespace) -> bool:
    with tempfile.TemporaryDirectory(prefix="copies-", dir=ROOT / ".build") as name, contextlib.ExitStack() as stack:
        require_disk(pathlib.Path(name), math.ceil(6 * scale * STORE_BYTES / 2**30))
        bench = Bench(stack.enter_context(Node(program, pathlib.Path(name) / "first", "--bootstrap")), stack, arguments.seconds)
        bench.fill(scale * STORE_BYTES, arguments.small_runs)
        figures = bench.idle() + bench.loaded()
    table([run(program, "--version").splitlines()[0], "base", "measured", "ratio", "holds"], [figure.cells for figure in figures])
    return all(figure.holds for figure in figures)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=float, default=1, help="1 is a store of 5 GiB")
    parser.add_argument("--former", type=pathlib.Path, help="an earlier release, which is measured with up to 0.5 GiB")
    parser.add_argument("--seconds", type=float, default=50, help="the longest time of a copy under load")
    parser.add_argument("--small-runs", action="store_true", help="fills the store with runs of 1.8 KB, which takes much longer")
    arguments = parser.parse_args()
    isolate()
    print_circumstances("Copies")
    (ROOT / ".build").mkdir(exist_ok=True)
    try:
        holds = measure(PROGRAMS / "raftoral", arguments.scale, arguments)
        if arguments.former:
            measure(arguments.former.resolve(), min(arguments.scale, FORMER_SHARE), arguments)
    except Failed as error:
        sys.exit(f"the benchmark has failed: {error}")
    return not holds


if __name__ == "__main__":
    sys.exit(main())
