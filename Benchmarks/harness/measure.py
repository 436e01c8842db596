"""What the benchmarks share: servers as pinned processes, h2load, and tables."""

from __future__ import annotations

import argparse
import atexit
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Where the measured programs are built.
PROGRAMS = pathlib.Path(os.environ.get("PROGRAMS") or ROOT / ".build/release").resolve()
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def frame(message: bytes) -> bytes:
    """A gRPC message, uncompressed."""
    return b"\0" + len(message).to_bytes(4, "big") + message


def varint(value: int) -> bytes:
    encoded = b""
    while value >= 0x80:
        encoded += bytes([value & 0x7F | 0x80])
        value >>= 7
    return encoded + bytes([value])


def field(number: int, data: bytes) -> bytes:
    """A length-delimited field of a protobuf message."""
    return varint(number << 3 | 2) + varint(len(data)) + data


def body(data: bytes) -> str:
    """A file with a request's body, for h2load. Gone when the benchmark ends."""
    file = tempfile.NamedTemporaryFile(prefix="raftoral-bench-", suffix=".bin", delete=False)
    file.write(data)
    file.close()
    atexit.register(os.unlink, file.name)
    return file.name


def cpu_seconds(pid: int) -> float:
    """Of a process and its children, also those that have ended."""
    seconds = 0.0
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            fields = (path / "stat").read_text().rsplit(")", 1)[1].split()
            if pid in (int(path.name), int(fields[1])):
                # The clock that clock_getcpuclockid(3) returns. Ticks are too coarse for a measurement of one second.
                seconds += time.clock_gettime(~int(path.name) << 3 | 2) + sum(map(int, fields[13:15])) / TICKS_PER_SECOND
    return seconds


def resident_kibibytes(pid: int, kind: str = "VmRSS") -> int:
    found = re.search(kind + r":\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())
    assert found, f"no {kind} in the status of the process"
    return int(found[1])


class Server:
    """A process that is measured. Pinned to `cores` when they are given."""

    def __init__(self, name: str, command: Sequence[object], cores: str | None = None, **options: Any) -> None:
        self.name = name
        pinned = ["taskset", "-c", cores, *command] if cores is not None else command
        self.process = subprocess.Popen(
            list(map(str, pinned)), stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **options)
        self.port: int | None = None

    def read_port(self) -> Server:
        """Of servers that print the port on which they listen as their first line."""
        assert self.process.stdout is not None
        self.port = int(self.process.stdout.readline())
        return self

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    @property
    def cpu_seconds(self) -> float:
        return cpu_seconds(self.process.pid)

    @property
    def resident_kibibytes(self) -> int:
        return resident_kibibytes(self.process.pid)

    @property
    def anonymous_kibibytes(self) -> int:
        """Without the pages of the program's files, which processes share."""
        return resident_kibibytes(self.process.pid, "RssAnon")

    def end(self) -> None:
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        if self.process.stdout:
            self.process.stdout.close()


class Load:
    """One run of h2load: rates, and latencies from its log of single requests."""

    def __init__(
        self, url: str, connections: int, streams: int, seconds: int | None = None, requests: int | None = None,
        data: str | None = None, cores: str | None = None, grpc: bool = True,
    ) -> None:
        log = tempfile.NamedTemporaryFile(prefix="raftoral-bench-", suffix=".log", delete=False)
        log.close()
        command: list[object] = ["taskset", "-c", cores] if cores is not None else []
        command += ["h2load", "-c", connections, "-m", streams, "--log-file", log.name]
        command += ["-D", seconds, "--warm-up-time", "1"] if seconds else ["-n", requests]
        if grpc:
            command += ["-H", "content-type: application/grpc", "-H", "te: trailers"]
        if data:
            command += ["-d", data]
        done = subprocess.run([*map(str, command), url], capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        rate = re.search(r"finished in [\d.]+m?s, ([\d.]+) req/s", done.stdout)
        counts = re.search(r"(\d+) succeeded, (\d+) failed, (\d+) errored", done.stdout)
        assert rate and counts, done.stdout
        self.rate, self.count = float(rate[1]), int(counts[1])
        self.failed = int(counts[2]) + int(counts[3])
        with open(log.name) as lines:
            # Start (µs), status, duration (µs).
            self._durations = sorted(int(parts[2]) for parts in (line.split() for line in lines) if len(parts) == 3)
        os.unlink(log.name)

    def percentile(self, share: float) -> int:
        """Microseconds."""
        return self._durations[min(len(self._durations) - 1, int(len(self._durations) * share))] if self._durations else 0


def instructions_per_request(
    program: pathlib.Path, drive: Callable[[int, int], object], few: int = 500, many: int = 2500
) -> float:
    """By callgrind: what `many` requests take beyond `few`, for each of the difference. `drive(port, count)` asks."""
    # Debian's valgrind cannot read this compiler's debug information.
    bare = tempfile.NamedTemporaryFile(prefix="raftoral-bench-", suffix=".program", delete=False)
    bare.close()
    subprocess.run(["strip", "--strip-debug", "-o", bare.name, program], check=True)

    def total(count: int) -> int:
        log = tempfile.NamedTemporaryFile(prefix="raftoral-bench-", suffix=".callgrind", delete=False)
        log.close()
        server = subprocess.Popen(
            ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", f"--log-file={log.name}", bare.name],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        assert server.stdout is not None
        try:
            drive(int(server.stdout.readline()), count)
        finally:
            server.terminate()
            server.wait(60)
            server.stdout.close()
        collected = re.search(r"Collected : (\d+)", pathlib.Path(log.name).read_text())
        os.unlink(log.name)
        assert collected, "callgrind did not say how many instructions it counted"
        return int(collected[1])

    try:
        return (total(many) - total(few)) / (many - few)
    finally:
        os.unlink(bare.name)


def add_rows(parser: argparse.ArgumentParser, rows: Collection[str]) -> None:
    """The arguments that select parts of a benchmark."""

    def known(row: str) -> str:
        if row not in rows:
            raise argparse.ArgumentTypeError(f"there is no row {row}; the rows are {', '.join(rows)}")
        return row

    parser.add_argument("rows", nargs="*", type=known, default=list(rows), help=f"some of {', '.join(rows)} (default: all)")


def isolate() -> None:
    """Runs this program again in a network namespace that has only loopback. There SIGTERM unwinds, so that servers end, too."""
    # Python accepts any name after -X.
    mark = "-Xisolated"
    if sys.orig_argv[1] != mark:
        command = ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, mark, *sys.orig_argv[1:]]
        os.execvp("unshare", command)
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def table(header: Sequence[object], rows: Sequence[Sequence[object]]) -> None:
    """Prints columns: the first to the left, the others to the right."""
    texts = [[str(cell) for cell in row] for row in [header, *rows]]
    widths = [max(len(row[column]) for row in texts) for column in range(len(header))]
    for place, row in enumerate(texts):
        cells = [cell.ljust(width) if column == 0 else cell.rjust(width)
                 for column, (cell, width) in enumerate(zip(row, widths))]
        print("| " + " | ".join(cells) + " |")
        if place == 0:
            print("|" + "|".join("-" * (width + 2) for width in widths) + "|")


def print_circumstances(what: str) -> None:
    """Date, machine and load: a rate without them says little."""
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    load = " ".join(f"{value:.2f}" for value in os.getloadavg())
    print(f"{what}, {time.strftime('%Y-%m-%d %H:%M')} UTC, {os.cpu_count()} × {model[1] if model else os.uname().machine}, "
          f"load average {load}", flush=True)


def wait_until(what: str, condition: Callable[[], object], within: float = 60) -> None:
    deadline = time.monotonic() + within
    while not condition():
        assert time.monotonic() < deadline, f"not within {within} s: {what}"
        time.sleep(0.05)
