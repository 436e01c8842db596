"""`make bench NAME=workflows`: Raftoral beside Temporal's development server, DBOS, and an earlier release. The systems take turns.
Everything runs in a network namespace that has only loopback. A peer that is not installed is skipped.
Exits with 1 if a row fails."""

from __future__ import annotations

import argparse
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, ExitStack
from functools import cached_property, partial

from harness.effort import EFFORT, parse_with_effort
from harness.measure import PROGRAMS, ROOT, add_rows, isolate, print_circumstances, table, wait_until
from harness.nodes import SMALL, Failed, Grown, Node, build_grow, run
from harness.temporal_load import ALLOW_OPEN, AT_ONCE, build_load, load

from throughput.sdk_workers import measure_worker, python_worker
from throughput.workflow_servers import NotInstalled, Running, development_server, postgresql, raftoral

STEP_COUNT, STEPS_AT_ONCE = 20, 64
OURS, FORMER, DEVELOPMENT, DBOS = "Raftoral", "former", "development server", "DBOS on PostgreSQL"
CAVEAT = "Temporal's development server has one shard and SQLite in memory. It is not a production Temporal."
TIMES = {"p50": "p50 ms", "p99": "p99 ms", "cpu": "server CPU ms each"}

Figures = dict[str, float]
Systems = dict[str, Callable[[], AbstractContextManager[Running]]]


def alternate(systems: Systems, measure: Callable[[str, Running], Figures]) -> dict[str, list[Figures]]:
    """Each round starts each system afresh. The order alternates, because a system gains from the memory that the last one freed."""
    rounds: dict[str, list[Figures]] = {name: [] for name in systems}
    for turn in range(EFFORT.rounds):
        for name in list(reversed(rounds) if turn % 2 else rounds):
            # The stack ends the server after the handler, so a node does not print its log for a missing SDK.
            with ExitStack() as stack:
                try:
                    rounds[name].append(measure(name, stack.enter_context(systems[name]())))
                except NotInstalled as reason:
                    print(f"skipped: {name}: {reason}", flush=True)
                    del rounds[name]
    return rounds


def number(value: float) -> str:
    return f"{value:,.{2 if 0 < value < 100 else 0}f}"


def report(rounds: dict[str, list[Figures]], columns: dict[str, str], *peers: str) -> None:
    """Prints medians. The first column also gets its range, and its ratios to the peers and to the former program."""
    if not rounds:
        return
    first = next(iter(columns))
    peers = tuple(peer for peer in peers if peer in rounds)
    medians = {name: {key: statistics.median(each[key] for each in found) for key in found[0]} for name, found in rounds.items()}
    has_former = any(name.startswith(FORMER) for name in rounds)
    rows = []
    for name, figures in medians.items():
        values = [each[first] for each in rounds[name]]
        cells = [number(figures[key]) if key in figures else "" for key in columns]
        bases = [*peers, *([name.replace(OURS, FORMER)] if has_former else [])]
        divisors = [0 if base == name else medians[base][first] for base in bases]
        ratios = [number(figures[first] / divisor) if divisor else "" for divisor in divisors]
        spread = f"{number(min(values))}–{number(max(values))}" if len(values) > 1 else ""
        rows.append([name, cells[0], spread, *cells[1:], *ratios])
    ratio_titles = [f"÷ {peer}" for peer in [*peers, *([FORMER] if has_former else [])]]
    table(["system", columns[first], "range", *list(columns.values())[1:], *ratio_titles], rows)


class Workflows:
    def __init__(self, folder: pathlib.Path, former: pathlib.Path | None) -> None:
        self.folder = folder
        self.programs = {OURS: PROGRAMS / "raftoral"} | ({FORMER: former.resolve()} if former else {})

    @cached_property
    def load(self) -> pathlib.Path:
        return build_load(self.folder)

    @cached_property
    def grow(self) -> pathlib.Path:
        return build_grow(self.folder)

    def clusters(self, *node_counts: int) -> Systems:
        return {
            f"{name}, {count} node{'s' * (count > 1)}": partial(raftoral, self.folder, program, count)
            for count in node_counts
            for name, program in self.programs.items()
        }

    def rates(self) -> None:
        def measure(name: str, running: Running) -> Figures:
            if name != DEVELOPMENT:
                return load(self.load, running.address, running.pids, EFFORT.seconds, 1)
            # A workflow of the development server takes seconds, so a steady rate takes longer to show.
            return load(self.load, running.address, running.pids, max(10, 2 * EFFORT.seconds), 3, options=ALLOW_OPEN)

        print(f"Workflows with one activity, {AT_ONCE} at once; client and worker in C.\n{CAVEAT}")
        systems: Systems = {DEVELOPMENT: partial(development_server, self.folder), **self.clusters(1, 3)}
        report(alternate(systems, measure), {"rate": "workflows/s", **TIMES}, DEVELOPMENT)

    def latency(self) -> None:
        def measure(_: str, running: Running) -> Figures:
            figures = load(self.load, running.address, running.pids, EFFORT.seconds / 2, 0.5, at_once=1)
            return figures | {"mean": 1000 / figures["rate"]}

        print("Workflows with one activity, one at a time. Percentiles have a resolution of 0.1 ms.")
        report(alternate(self.clusters(1), measure), {**TIMES, "mean": "mean ms"})

    def python(self) -> None:
        def measure(name: str, running: Running) -> Figures:
            return measure_worker(python_worker("dbos" if name == DBOS else "default"), running, 1, AT_ONCE, EFFORT.seconds)

        print(f"Workflows with one activity or step, {AT_ONCE} at once; client and worker in one Python process.\n{CAVEAT}")
        systems: Systems = {
            DEVELOPMENT: partial(development_server, self.folder),
            DBOS: partial(postgresql, self.folder),
            f"{OURS}, 1 node": partial(raftoral, self.folder, self.programs[OURS], 1),
        }
        report(alternate(systems, measure), {"rate": "workflows/s", **TIMES, "worker": "Python CPU ms each"}, DEVELOPMENT, DBOS)

    def steps(self) -> None:
        def measure(_: str, running: Running) -> Figures:
            if running.node is None:
                figures = measure_worker(python_worker("dbos"), running, STEP_COUNT, STEPS_AT_ONCE, EFFORT.seconds)
                return {"rate": STEP_COUNT * figures["rate"]}
            options = ("-a", STEP_COUNT, "-c", STEPS_AT_ONCE)
            warm_up = Grown(self.grow, running.node, "steps", 10 * STEPS_AT_ONCE, *options, "-x", "warm-up")
            grown = Grown(self.grow, running.node, "steps", round(EFFORT.seconds * warm_up["per_second"]), *options)
            return {"rate": STEP_COUNT * grown["per_second"], "generator": grown["own_cores"]}

        print(f"Durable steps of Swift workflows, and of Python workflows in DBOS: {STEPS_AT_ONCE} runs of {STEP_COUNT} at once.")
        systems: Systems = {DBOS: partial(postgresql, self.folder), **self.clusters(1, 3)}
        report(alternate(systems, measure), {"rate": "steps/s", "generator": "cores of the load generator"}, DBOS)

    def wake(self, node: Node, count: int) -> Figures:
        cached, fetches = node.metric("raftoral_cached_runs"), node.metric("raftoral_cache_fetches_total")
        grown = Grown(self.grow, node, "wake", count, *SMALL, "-u", "-s", "note")
        fetches = node.metric("raftoral_cache_fetches_total") - fetches
        return {"rate": grown["per_second"], "cpu": grown["cpu_ms_each"], "cached": cached, "fetches": fetches}

    def waking(self) -> None:
        # The default cache holds them all.
        count = min(4_000 * EFFORT.seconds, 20_000)
        print(f"Waking {count:,} waiting runs: a signal, and a workflow task with the whole history. Target: a ratio of 0.5.")
        cached: list[Figures] = []
        stored: list[Figures] = []
        with Node(self.programs[OURS], self.folder / "node", "--bootstrap") as node:
            Grown(self.grow, node, "waiting", count, *SMALL, "-u")
            for _ in range(EFFORT.rounds):
                # A count waits until the state store has all changes. So no work is left over, and a start applies no entries.
                node.call("CountWorkflowExecutions")
                cached.append(self.wake(node, count))
                node.call("CountWorkflowExecutions")
                node.process.terminate()
                node.process.wait(60)
                node.launch()
                wait_until("the node is ready", node.is_ready)
                stored.append(self.wake(node, count))
        columns = {"rate": "runs/s", "cpu": TIMES["cpu"], "cached": "runs in memory before", "fetches": "fetches"}
        report({"in memory": cached, "not in memory": stored}, columns, "in memory")
        assert all(each["cached"] >= count and not each["fetches"] for each in cached), f"runs were not in memory: {cached}"
        assert all(not each["cached"] and each["fetches"] for each in stored), f"runs were in memory: {stored}"

    def failover(self) -> None:
        print("The longest time without a completed workflow after kill -9 of the leader of 3 nodes.")
        print(run(sys.executable, "-m", "throughput.workflow_failover", EFFORT.failovers), end="")


ROWS = {
    row.__name__: row
    for row in (
        Workflows.rates, Workflows.latency, Workflows.python, Workflows.steps, Workflows.waking, Workflows.failover,
    )
}  # fmt: skip


def run_rows(rows: list[str], measure: Callable[[str, pathlib.Path], None]) -> bool:
    """Gives each row an empty folder. Returns whether a row has failed."""
    has_failed = False
    (ROOT / ".build").mkdir(exist_ok=True)
    for row in rows:
        print(f"\n{time.strftime('%H:%M:%S')} {row}", flush=True)
        # Not in /tmp, which may be in memory.
        with tempfile.TemporaryDirectory(prefix="workflows-", dir=ROOT / ".build") as folder:
            try:
                measure(row, pathlib.Path(folder))
            except (Failed, AssertionError) as error:
                print(f"the row {row} has failed: {error}", flush=True)
                has_failed = True
    print_circumstances("\nEnd")
    return has_failed


def main(rows: Mapping[str, Callable[[Workflows], None]], description: str | None) -> int:
    parser = argparse.ArgumentParser(description=description)
    add_rows(parser, rows)
    parser.add_argument("--former", type=pathlib.Path, help="an earlier raftoral program, which is measured, too")
    arguments = parse_with_effort(parser)
    if arguments.former and not arguments.former.is_file():
        parser.error(f"there is no program {arguments.former}")
    isolate()
    print_circumstances(f"Workflows, medians of {EFFORT.rounds} rounds of {EFFORT.seconds} s")
    if not arguments.former:
        print("No comparison with an earlier release. For one, run `make build` in its checkout, and pass FORMER=PROGRAM.")
    return run_rows(arguments.rows, lambda row, folder: rows[row](Workflows(folder, arguments.former)))


if __name__ == "__main__":
    sys.exit(main(ROWS, __doc__))
