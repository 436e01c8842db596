"""`make bench NAME=soak`: workflows with one activity at full load on one node, with a retention of 2 minutes. Exits with 1 if
rate, p99 or memory of its last 5 minutes is more than 10 % worse than in a node's minutes 5 to 10.

The speed of a shared machine may drift by more than that. So for rate and p99, the node works for 10 more minutes beside a new one."""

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

Minutes = list[dict[str, float]]
# For each key of TITLES: minutes 5 to 10 of a node, and the last 5 of the old one.
Comparison = dict[str, tuple[Minutes, Minutes]]


def measure_minute(generator: pathlib.Path, node: Node, seconds: float) -> dict[str, float]:
    """Each minute has a new load generator, so its own cost cannot grow. The memory is the mean of a sample every second."""
    samples = []
    with ThreadPoolExecutor(1) as pool:
        loading = pool.submit(load, generator, node.address, [node.process.pid], seconds, 0)
        while not loading.done() and node.process.poll() is None:
            samples.append(resident_kibibytes(node.process.pid) / 1024)
            wait([loading], timeout=1)
    return loading.result() | {"memory": statistics.mean(samples)}


def measure_nodes(generator: pathlib.Path, nodes: list[Node], minute_count: int, scale: float) -> list[Minutes]:
    """All nodes get their loads at the same time."""
    found: list[Minutes] = [[] for _ in nodes]
    for node in nodes:
        node.command("namespace", "update", "default", "--retention", f"{round(120 * scale)}s", "--yes")
    for number in range(1, minute_count + 1):
        with ThreadPoolExecutor(len(nodes)) as pool:
            measured = list(pool.map(lambda node: measure_minute(generator, node, 60 * scale), nodes))
        for node, minutes, minute in zip(nodes, found, measured):
            minutes.append(minute)
            figures = [f"{minute[key]:8,.1f} {title}" for key, title in TITLES.items()]
            print(node.data.name, f"minute {number:3}", *figures, f"{node.byte_count() / 2**20:7,.0f} MiB of disk", sep="  ", flush=True)
        require_disk(nodes[0].data, RESERVE_GIBIBYTES)
    return found


def soak(folder: pathlib.Path, minute_count: int, scale: float) -> Comparison:
    require_disk(folder, FREE_GIBIBYTES_MIN)
    generator, flags = build_load(folder), ("--bootstrap", "--min-retention", "1s")
    with Node(PROGRAMS / "raftoral", folder / "old", *flags) as old:
        [alone] = measure_nodes(generator, [old], minute_count, scale)
        with Node(PROGRAMS / "raftoral", folder / "new", *flags) as new:
            late, early = measure_nodes(generator, [old, new], 10, scale)
    return {"rate": (early[5:], late[5:]), "p99": (early[5:], late[5:]), "memory": (alone[5:10], alone[-5:])}


def verdict(change: float, key: str) -> str:
    if abs(change) <= TOLERANCE:
        return "yes"
    return "no, better" if (change > 0) == (key == "rate") else "no, worse"


def is_steady(comparison: Comparison) -> bool:
    """Prints the comparison."""
    rows = []
    for key, title in TITLES.items():
        early, late = (statistics.mean(minute[key] for minute in part) for part in comparison[key])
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
            comparison = soak(pathlib.Path(folder), arguments.minutes, arguments.scale)
        except (Failed, AssertionError) as error:
            sys.exit(f"the soak has failed: {error}")
    print_circumstances("\nEnd")
    return not is_steady(comparison)


if __name__ == "__main__":
    sys.exit(main())
