"""`make bench NAME=soak`: workflows with one activity at full load on one node, with a retention of 2 minutes. Exits with 1 if
rate, p99 or memory of the last 5 minutes is more than 10 % worse than in minutes 5 to 10."""

from __future__ import annotations

import argparse
import pathlib
import statistics
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, wait

from harness.measure import PROGRAMS, ROOT, isolate, print_circumstances, resident_kibibytes, table
from harness.nodes import Failed, Node, require_disk
from harness.temporal_load import build_load, load

TOLERANCE = 0.1
# Free space at the start, and after each minute.
FREE_GIBIBYTES_MIN, RESERVE_GIBIBYTES = 10, 3
TITLES = {"rate": "workflows/s", "p99": "p99 ms", "memory": "resident MiB"}


def measure_minute(generator: pathlib.Path, node: Node, seconds: float) -> dict[str, float]:
    """Each minute has a new load generator, so its own cost cannot grow. The memory is the mean of a sample every second."""
    samples = []
    with ThreadPoolExecutor(1) as pool:
        loading = pool.submit(load, generator, node.address, [node.process.pid], seconds, 0)
        while not loading.done() and node.process.poll() is None:
            samples.append(resident_kibibytes(node.process.pid) / 1024)
            wait([loading], timeout=1)
    return loading.result() | {"memory": statistics.mean(samples)}


def soak(folder: pathlib.Path, minute_count: int, scale: float) -> list[dict[str, float]]:
    require_disk(folder, FREE_GIBIBYTES_MIN)
    generator, minutes = build_load(folder), []
    with Node(PROGRAMS / "raftoral", folder / "node", "--bootstrap", "--min-retention", "1s") as node:
        node.command("namespace", "update", "default", "--retention", f"{round(120 * scale)}s", "--yes")
        for number in range(1, minute_count + 1):
            minutes.append(measure_minute(generator, node, 60 * scale))
            figures = [f"{minutes[-1][key]:8,.1f} {title}" for key, title in TITLES.items()]
            print(f"minute {number:3}", *figures, f"{node.byte_count() / 2**20:7,.0f} MiB of disk", sep="  ", flush=True)
            require_disk(folder, RESERVE_GIBIBYTES)
    return minutes


def verdict(change: float, key: str) -> str:
    if abs(change) <= TOLERANCE:
        return "yes"
    return "no, better" if (change > 0) == (key == "rate") else "no, worse"


def is_steady(minutes: list[dict[str, float]]) -> bool:
    """Prints the comparison."""
    rows = []
    for key, title in TITLES.items():
        early, late = (statistics.mean(minute[key] for minute in part) for part in (minutes[5:10], minutes[-5:]))
        change = late / early - 1
        rows.append([title, f"{early:,.1f}", f"{late:,.1f}", f"{change:+.1%}", verdict(change, key)])
    table(["mean of", "minutes 5 to 10", "last 5 minutes", "change", f"within {TOLERANCE:.0%}"], rows)
    return all(row[-1] != "no, worse" for row in rows)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=30, help="at least 15")
    parser.add_argument("--scale", type=float, default=1, help="from 0.01 to 1: shortens each minute and the retention")
    arguments = parser.parse_args()
    if arguments.minutes < 15:
        parser.error("the soak takes at least 15 minutes, so that the last 5 follow minute 10; --scale shortens them")
    if not 0.01 <= arguments.scale <= 1:
        parser.error("the scale is from 0.01 to 1")
    isolate()
    print_circumstances(f"Soak at scale {arguments.scale:g}")
    (ROOT / ".build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="soak-", dir=ROOT / ".build") as folder:
        try:
            minutes = soak(pathlib.Path(folder), arguments.minutes, arguments.scale)
        except (Failed, AssertionError) as error:
            sys.exit(f"the soak has failed: {error}")
    print_circumstances("\nEnd")
    return not is_steady(minutes)


if __name__ == "__main__":
    sys.exit(main())
