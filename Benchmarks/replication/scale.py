"""`make bench NAME=scale`: what the busiest node spends on each workflow of the cluster, with 1, 2 and 4 groups of three nodes.

One namespace with one task queue is spread over all groups. Each group gets the same rate, so that batches stay alike.
Exits with 1 if 4 groups miss a bound."""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import sys
import tempfile
import time
from typing import NamedTuple

from harness.measure import PROGRAMS, ROOT, cpu_seconds, isolate, print_circumstances, table
from harness.nodes import SMALL, Node, build_grow, run

PROCESSOR_RATIO_MAX = 1 / 3
DISK_RATIO_MAX = 0.3
# Busy waiting would count as work.
NO_SPINNING = "--no-busy-wait"


class Cost(NamedTuple):
    rate: float
    microseconds: float
    byte_count: float


def start(folder: pathlib.Path, group_count: int, stack: contextlib.ExitStack) -> list[Node]:
    program = PROGRAMS / "raftoral"
    first = stack.enter_context(Node(program, folder / "node-0", "--bootstrap", NO_SPINNING))
    nodes = [first, *(stack.enter_context(first.joined(f"node-{number}", NO_SPINNING)) for number in (1, 2))]
    for group in range(1, group_count + 1):
        while len(nodes) < 3 * group:
            nodes.append(stack.enter_context(Node(program, folder / f"node-{len(nodes)}", "--peers", first.address, "--spare", NO_SPINNING)))
        if group > 1:
            first.command("group", "add")
    first.command("namespace", "create", "shop", "--groups", ",".join(map(str, range(1, group_count + 1))))
    return nodes


def measure(folder: pathlib.Path, group_count: int, rate: int, seconds: int, poll_count: int) -> Cost:
    """Every node has one worker, and is the entry of an equal share of the other calls."""
    generator = build_grow(folder)
    with contextlib.ExitStack() as stack:
        nodes, total = start(folder, group_count, stack), rate * group_count * seconds
        addresses = ",".join(node.address for node in nodes)
        before, began = [cpu_seconds(node.process.pid) for node in nodes], time.monotonic()
        run(generator, *SMALL, "-N", "shop", "-R", rate * group_count, "-P", poll_count, addresses, "ended", total)
        duration = time.monotonic() - began
        busiest = max(cpu_seconds(node.process.pid) - earlier for node, earlier in zip(nodes, before))
        # The comparison makes every replica store all that it has applied.
        run(nodes[0].program, "cluster", "verify", "--address", nodes[0].address)
        return Cost(total / duration, busiest * 1e6 / total, max(node.byte_count("*.state") for node in nodes) / total)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=int, default=100, help="workflows a second of each group")
    parser.add_argument("--seconds", type=int, default=30, help="of each measurement")
    parser.add_argument("--polls", type=int, default=32, help="of each worker and kind")
    arguments = parser.parse_args()
    isolate()
    print_circumstances("Groups")
    (ROOT / ".build").mkdir(exist_ok=True)
    costs: dict[int, Cost] = {}
    with tempfile.TemporaryDirectory(prefix="scale-", dir=ROOT / ".build") as folder:
        for count in (1, 2, 4):
            print(f"measuring {3 * count} nodes", flush=True)
            costs[count] = measure(pathlib.Path(folder), count, arguments.rate, arguments.seconds, arguments.polls)
    ratios = {count: (cost.microseconds / costs[1].microseconds, cost.byte_count / costs[1].byte_count) for count, cost in costs.items()}
    table(
        ["groups", "workflows/s", "processor µs", "store bytes", "processor ratio", "store ratio"],
        [[count, *(f"{value:,.0f}" for value in cost), *(f"{ratio:.2f}" for ratio in ratios[count])] for count, cost in costs.items()],
    )
    print(f"The bounds for 4 groups are {PROCESSOR_RATIO_MAX:.2f} and {DISK_RATIO_MAX:.2f}.")
    return ratios[4][0] > PROCESSOR_RATIO_MAX or ratios[4][1] > DISK_RATIO_MAX


if __name__ == "__main__":
    sys.exit(main())
