"""`make bench NAME=tenants`: a quiet namespace beside a loud one, and a node at 5 times the load that it can take. Exits with 1 if a
figure misses its bound."""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from harness.measure import PROGRAMS, ROOT, add_rows, isolate, print_circumstances, table
from harness.nodes import SMALL, Failed, Grown, Node, build_grow
from harness.temporal_load import build_load, load

QUIET = ("-N", "quiet", "-P", 2, "-k", 1)
LOUD = ("-N", "loud", "-P", 256, "-k", 16, "-b", 20_000)
LOUD_AT_ONCE = 2_000
WARM_UP_SECONDS = 3
OVERLOAD_FACTOR = 5


class Figure(NamedTuple):
    name: str
    base: float
    measured: float
    lowest_ratio: float = 0
    highest_ratio: float = float("inf")

    @property
    def holds(self) -> bool:
        return self.lowest_ratio <= self.measured / self.base <= self.highest_ratio

    @property
    def cells(self) -> list[str]:
        ratio = self.measured / self.base
        return [self.name, f"{self.base:,.1f}", f"{self.measured:,.1f}", f"{ratio:.2f}", "yes" if self.holds else "NO"]


class Bench:
    def __init__(self, folder: pathlib.Path, seconds: float, mebibytes: int) -> None:
        self.folder, self.seconds, self.mebibytes = folder, seconds, mebibytes

    @contextlib.contextmanager
    def cluster(self, count: int) -> Iterator[list[Node]]:
        """Each measurement has new nodes, because a larger store is slower. The first node leads."""
        memory = ("--memory", f"{self.mebibytes}MiB")
        with Node(PROGRAMS / "raftoral", self.folder / "node", "--bootstrap", *memory) as first, contextlib.ExitStack() as stack:
            for name in ("quiet", "loud"):
                first.command("namespace", "create", name)
            yield [first, *(stack.enter_context(first.joined(f"node-{number}", *memory)) for number in range(1, count))]

    def neighbours(self, node_count: int) -> Iterator[Figure]:
        """The quiet namespace calls the first node, and the loud one the last."""
        program = build_load(self.folder)

        def quiet(node: Node, seconds: float, warm_up_seconds: float) -> dict[str, float]:
            return load(program, node.address, [node.process.pid], seconds, warm_up_seconds, 1, QUIET)

        def loud(node: Node) -> dict[str, float]:
            return load(program, node.address, [node.process.pid], self.seconds, WARM_UP_SECONDS, LOUD_AT_ONCE, LOUD)

        with self.cluster(node_count) as nodes:
            loud_alone = loud(nodes[-1])
        with self.cluster(node_count) as nodes, ThreadPoolExecutor(1) as pool:
            quiet_alone = quiet(nodes[0], self.seconds / 4, 0.5)
            flood = pool.submit(loud, nodes[-1])
            quiet_beside, loud_beside = quiet(nodes[0], self.seconds, WARM_UP_SECONDS), flood.result()
        yield Figure("quiet p50 ms, at most 20 times", quiet_alone["p50"], quiet_beside["p50"], highest_ratio=20)
        yield Figure("quiet p99 ms", quiet_alone["p99"], quiet_beside["p99"])
        yield Figure("loud workflows/s, at least 0.5 times", loud_alone["rate"], loud_beside["rate"], lowest_ratio=0.5)

    def overload(self) -> Iterator[Figure]:
        """Starts arrive at a fixed rate, whatever the node answers. Every workflow whose start was accepted has to end."""
        program = build_grow(self.folder)

        def rate(count: float, at_once: int) -> float:
            with self.cluster(1) as (node,):
                return count / Grown(program, node, "ended", int(count), *SMALL, "-c", at_once).seconds

        def measure(count: float) -> list[Figure]:
            best = max(rate(count, at_once) for at_once in (100, 400))
            offered = int(OVERLOAD_FACTOR * best)
            with self.cluster(1) as (node,):
                flood = Grown(program, node, "ended", int(offered * 2 * self.seconds), *SMALL, "-O", "-R", offered)
                done = flood["done_per_second_meanwhile"]
                print(f"a round of overload: {done:,.0f} of {best:,.0f} workflows/s, {done / best:.2f}", flush=True)
                return [
                    Figure("offered starts/s, at least 4.5 times", best, flood["offered_per_second"], lowest_ratio=4.5),
                    Figure("workflows/s, at least 0.8 times", best, done, lowest_ratio=0.8),
                    Figure("peak MiB, at most --memory", self.mebibytes, node.peak_mebibytes, highest_ratio=1),
                ]

        count = rate(1_000, 200) * self.seconds
        rounds = [measure(count) for _ in range(3)]
        offers, rates, peaks = (sorted(figures, key=lambda figure: figure.measured / figure.base) for figures in zip(*rounds))
        # The machine's speed changes between two measurements, so the rate is a median. The others are the worst of all rounds.
        yield from (offers[0], rates[1], peaks[-1])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ["neighbour", "follower", "overload"])
    parser.add_argument("--seconds", type=float, default=10, help="of each measurement")
    parser.add_argument("--memory", type=int, default=1024, help="of each node, in MiB")
    arguments = parser.parse_args()
    isolate()
    print_circumstances("Tenants")
    (ROOT / ".build").mkdir(exist_ok=True)
    has_missed = False
    with tempfile.TemporaryDirectory(prefix="tenants-", dir=ROOT / ".build") as folder:
        bench = Bench(pathlib.Path(folder), arguments.seconds, arguments.memory)
        for row in arguments.rows:
            try:
                figures = list(bench.overload() if row == "overload" else bench.neighbours(1 if row == "neighbour" else 3))
            except (Failed, AssertionError) as error:
                sys.exit(f"the row {row} has failed: {error}")
            table([row, "base", "under load", "ratio", "holds"], [figure.cells for figure in figures])
            print(flush=True)
            has_missed |= not all(figure.holds for figure in figures)
    return has_missed


if __name__ == "__main__":
    sys.exit(main())
