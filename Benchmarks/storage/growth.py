"""`make bench NAME=growth`: what millions of runs cost a node. Each row starts with an empty directory, and deletes it afterwards.
Exits with 1 if a row fails, or misses a target at full size."""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import shutil
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from harness.measure import PROGRAMS, ROOT, add_rows, field, print_circumstances, table, wait_until
from harness.nodes import SMALL, Failed, Grown, Node, build_grow, free_port, run

from storage import growth_disk, growth_queues
from storage.growth_pauses import pauses
from storage.growth_schedules import schedules

MEBIBYTES_MAX = 1280
STALL_MILLISECONDS_MAX = 50
# A run of 5 MiB.
ENTITY = ("-b", 100_000, "-e", 52, "-c", 20)


class Growth:
    def __init__(self, folder: pathlib.Path, arguments: argparse.Namespace) -> None:
        self.folder, self.program, self.generator = folder, PROGRAMS / "raftoral", build_grow(folder)
        self.scale: float = arguments.scale
        self.former: pathlib.Path | None = arguments.former
        self.rows: list[str] = arguments.rows
        self.figures: list[list[str]] = []

    def scaled(self, count: int) -> int:
        return max(1, round(count * self.scale))

    def node(self, *flags: object, program: pathlib.Path | None = None) -> Node:
        return Node(program or self.program, self.folder / "first", "--bootstrap", *flags)

    def report(self, what: str, value: float, most: float | None = None, least: float | None = None) -> None:
        target = f"≤ {most:,g}" if most is not None else f"≥ {least:,g}" if least is not None else ""
        is_missed = (most is not None and value > most) or (least is not None and value < least)
        self.figures.append([what, f"{value:,.{0 if value >= 100 else 2}f}", target, "missed" if is_missed else ""])
        print(time.strftime("%H:%M:%S"), *self.figures[-1], sep="  ", flush=True)

    def grow(self, node: Node, mode: str, count: int, *options: object) -> Grown:
        grown = Grown(self.generator, node, mode, count, *options)
        what = " ".join(map(str, [*options, mode, count]))
        self.report(
            f"longest turn (ms) of `grow {what}`, in {grown.seconds:.0f} s", grown.stall_milliseconds, STALL_MILLISECONDS_MAX
        )
        return grown

    # MARK: Running workflows

    def waiting(self) -> None:
        """The rows `waiting`, `restart` and `election` share their runs, which take long to make."""
        few, some, many = self.scaled(10_000), self.scaled(300_000), self.scaled(1_000_000)
        measures = {"restart": self.restart_seconds, "election": self.election_seconds}
        measures = {name: measure for name, measure in measures.items() if name in self.rows}
        with self.node() as node:
            self.start_probes(node)
            self.grow(node, "waiting", some)
            before = node.peak_mebibytes
            self.grow(node, "waiting", many - some, "-o", some)
            self.report(f"{many:,} waiting runs: peak resident MiB", node.peak_mebibytes, MEBIBYTES_MAX)
            self.report(f"… ÷ that of {some:,}", node.peak_mebibytes / before, 1.2)
            self.report("… bytes of the store for each", node.store_byte_count / many)
            if "waiting" in self.rows:
                self.grow(node, "wake", many, "-s", "note")
                self.report("… peak resident MiB after each was woken", node.peak_mebibytes, MEBIBYTES_MAX)
            with Node(self.program, self.folder / "small", "--bootstrap") as small:
                self.start_probes(small)
                self.grow(small, "waiting", few)
                for name, measure in measures.items():
                    self.compare(name, measure([small, node]))

    def compare(self, name: str, seconds: list[list[float]]) -> None:
        few, many = map(statistics.median, seconds)
        self.report(f"{name} to the first task with {self.scaled(10_000):,} runs, median of 5 (s)", few)
        self.report(f"… with {self.scaled(1_000_000):,}", many)
        self.report("… the longest of these", max(seconds[1]))
        self.report("… ratio of the medians", many / few, 2)

    def start_probes(self, node: Node) -> None:
        """Waiting runs that are older than all others, so that no cache has them."""
        Grown(self.generator, node, "waiting", 10, "-x", "probe")
        for number in range(10):
            node.call("ResetStickyTaskQueue", field(2, field(1, b"probe-%08d" % number)))

    def first_task_seconds(self, node: Node, probe: int, began: float) -> float:
        name = b"probe-%08d" % probe
        execution = field(2, field(1, name))
        node.call_until_answered("SignalWorkflowExecution", execution, field(3, b"note"), field(6, name))
        if name not in node.call_until_answered("PollWorkflowTaskQueue", field(2, field(1, b"probe-queue-0"))):
            raise Failed(f"no task for {name.decode()}")
        seconds = time.monotonic() - began
        node.call_until_answered("TerminateWorkflowExecution", execution)
        return seconds

    def restart_seconds(self, nodes: list[Node]) -> list[list[float]]:
        """The nodes take turns, so that other work on the machine slows both. Each has just had the same load: a start reads the
        newest log."""
        seconds: list[list[float]] = [[] for _ in nodes]
        for probe in range(5):
            for node, found in zip(nodes, seconds):
                Grown(self.generator, node, "waiting", self.scaled(1_000), "-x", f"before-{probe}")
                node.kill()
                began = time.monotonic()
                node.launch()
                found.append(self.first_task_seconds(node, probe, began))
                wait_until("the node is ready", node.is_ready)
        return seconds

    def election_seconds(self, firsts: list[Node]) -> list[list[float]]:
        seconds: list[list[float]] = [[] for _ in firsts]
        with contextlib.ExitStack() as stack:
            clusters = [
                [first, *(stack.enter_context(first.joined(f"{first.data.name}-{number}")) for number in (2, 3))] for first in firsts
            ]
            for probe in range(5, 10):
                for nodes, found in zip(clusters, seconds):
                    wait_until("a node leads", lambda: any(node.leads() for node in nodes))  # noqa: B023
                    leader = next(node for node in nodes if node.leads())
                    began = time.monotonic()
                    leader.kill()
                    found.append(self.first_task_seconds(next(node for node in nodes if node is not leader), probe, began))
                    leader.launch()
                    wait_until("the former leader is ready", leader.is_ready, 600)
        return seconds

    def started(self) -> None:
        count = self.scaled(5_000_000)
        with self.node() as node:
            self.grow(node, "backlog", count, "-b", 0)
            self.grow(node, "drain", self.scaled(200_000), "-b", 0)
            self.report(f"{count:,} runs that have only started: peak resident MiB", node.peak_mebibytes, MEBIBYTES_MAX)

    def overview(self) -> None:
        half = self.scaled(500_000)
        with self.node() as node:
            self.grow(node, "waiting", half, "-a", 0, "-b", 0)
            self.grow(node, "backlog", half, "-b", 0, "-q", 20, "-x", "stuck")
            wait_until("the runs without workers are stuck", lambda: node.stuck_count == half)

            def milliseconds() -> float:
                time.sleep(0.1)
                began = time.monotonic()
                node.call_path("/raftoral.DiagnosisService/GetOverview")
                return 1000 * (time.monotonic() - began)

            self.report(f"the overview of {2 * half:,} running runs, longest of 20 (ms)", max(milliseconds() for _ in range(20)), 200)
            with ThreadPoolExecutor(1) as pool:
                load = pool.submit(Grown, self.generator, node, "ended", self.scaled(10_000), *SMALL, "-R", 500, "-x", "load")
                self.report("… while 500 workflows a second run, whose batch it waits for", max(milliseconds() for _ in range(50)))
                load.result()

    def entities(self) -> None:
        count = self.scaled(1_000)
        with self.node() as node:
            self.grow(node, "entities", count, *ENTITY)
            self.grow(node, "read", self.scaled(100))
            self.report(f"{count:,} entities of 5 MiB: peak resident MiB", node.peak_mebibytes, MEBIBYTES_MAX)

    def turns(self) -> None:
        """The modes of grow.c that no other row has."""
        many, wide = self.scaled(100_000), self.scaled(10_000)
        experiments: list[list[tuple[str, int, *tuple[object, ...]]]] = [
            [("timers", many, "-w", 10 + self.scaled(110))],
            [("fanout", 5, "-W", self.scaled(2_000))],
            [("alarms", 1, "-W", wide, "-w", 5)],
            [("entities", self.scaled(20), "-b", 100)],
            [("backlog", wide, "-q", wide), ("idle", 5)],
            [("waiting", many, "-a", 0), ("wake", wide, "-s", "child"), ("terminate", many - wide, "-o", wide)],
        ]
        for steps in experiments:
            with self.node() as node:
                for mode, count, *options in steps:
                    self.grow(node, mode, count, *options)

    # MARK: Ended workflows

    def lists(self) -> None:
        count = self.scaled(1_000_000)
        with self.node() as node:
            self.grow(node, "ended", count, *SMALL)
            # It waits for the batch with the last runs, and a checkpoint follows. Both would have happened without it.
            first = Grown(self.generator, node, "count", count).reads["count_by_status"]
            self.report("the first count after the load, with that batch: ms of processor time", first)
            time.sleep(2)
            for name, milliseconds in (self.grow(node, "lists", count).reads | self.grow(node, "pages", count).reads).items():
                # This one also asks for a prefix, which all runs have.
                most = None if name == "count_by_status" else 20
                self.report(f"among {count:,} runs, {name}: ms of processor time", milliseconds, most)
            with ThreadPoolExecutor(16) as pool:
                counts = pool.map(lambda _: Grown(self.generator, node, "count", count).stall_milliseconds, range(16))
                self.report("longest turn (ms) of 16 counts at once", max(counts), STALL_MILLISECONDS_MAX)

    def retention(self) -> None:
        seconds, retention = self.scaled(1_800), self.scaled(120)
        with self.node("--min-retention", "1s") as node:
            node.command("namespace", "update", "default", "--retention", f"{retention}s", "--yes")
            early: list[int] = []
            timer = threading.Timer(seconds / 3, lambda: early.append(node.byte_count()))
            timer.start()
            try:
                grown = self.grow(node, "ended", 500 * seconds, *SMALL, "-R", 500)
            finally:
                timer.cancel()
            self.report(
                f"retention of {retention} s for {seconds} s: workflows a second", 500 * seconds / grown.seconds, least=490
            )
            self.report(f"… MiB of the data directory after {seconds // 3} s", early[0] / 2**20)
            self.report("… at the end ÷ that", node.byte_count() / early[0], 1.2)

    # MARK: Rates

    def workflow_rate(self, node: Node) -> float:
        count = self.scaled(60_000)
        return count / Grown(self.generator, node, "ended", count, *SMALL).seconds

    def activities(self) -> None:
        """Activities without a workflow. The two kinds take turns, so that other work on the machine slows both."""
        count, many = self.scaled(60_000), self.scaled(1_000_000)
        rates: dict[str, list[float]] = {"ended": [], "jobs": []}
        for _ in range(3):
            for mode, found in rates.items():
                with self.node() as node:
                    found.append(count / Grown(self.generator, node, mode, count, *SMALL).seconds)
        workflows, activities = map(statistics.median, rates.values())
        self.report("workflows with one activity a second, median of 3", workflows)
        self.report("activities without a workflow a second, median of 3", activities)
        self.report("… ÷ the workflows", activities / workflows, least=2)
        with self.node() as node:
            self.grow(node, "queue", many, *SMALL)
            self.report(f"{many:,} waiting activities: peak resident MiB", node.peak_mebibytes, MEBIBYTES_MAX)
            self.report("… bytes of the store for each", node.store_byte_count / many)
            self.report("… worked off a second", many / self.grow(node, "work", many, *SMALL).seconds)
            self.report("… peak resident MiB after that", node.peak_mebibytes, MEBIBYTES_MAX)

    def step_rate(self, node: Node) -> float:
        return 20 * Grown(self.generator, node, "steps", self.scaled(20_000), "-a", 20, "-c", 64)["per_second"]

    def rates(self) -> None:
        programs = [self.program, *([self.former.resolve()] if self.former else [])]
        for what, measure in {"workflows": self.workflow_rate, "steps": self.step_rate}.items():
            rates: list[list[float]] = [[] for _ in programs]
            for _ in range(3):
                for program, found in zip(programs, rates):
                    with self.node(program=program) as node:
                        found.append(measure(node))
            self.report(f"{what} a second, median of 3", statistics.median(rates[0]))
            if self.former:
                self.report(
                    "… ÷ those of the former program", statistics.median(rates[0]) / statistics.median(rates[1]), least=0.9
                )

    # MARK: Large stores

    def under_load(self, node: Node, name: str, work: Callable[[], object]) -> None:
        """Does the work while 200 workflows a second run, none of which may fail."""
        is_done = threading.Event()

        def load() -> list[Grown]:
            parts: list[Grown] = []
            while not is_done.is_set():
                parts.append(Grown(self.generator, node, "ended", 1_000, *SMALL, "-R", 200, "-x", name, "-o", 1_000 * len(parts)))
            return parts

        with ThreadPoolExecutor(1) as pool:
            loading, began = pool.submit(load), time.monotonic()
            try:
                work()
                self.report(f"… {name} under load (s)", time.monotonic() - began)
            finally:
                is_done.set()
            parts = loading.result()
        self.report("… … workflows a second meanwhile, of 200", 1_000 * len(parts) / sum(part.seconds for part in parts))
        self.report("… … longest turn (ms)", max(part.stall_milliseconds for part in parts), STALL_MILLISECONDS_MAX)

    def large(self) -> None:
        backup, count, batch = self.folder / "backup.sqlite", 0, self.scaled(100)
        try:
            with self.node() as node, contextlib.ExitStack() as stack:
                nodes = [node]
                while node.store_byte_count < self.scaled(10 << 30):
                    Grown(self.generator, node, "entities", batch, *ENTITY, "-o", count)
                    count += batch
                self.report(f"a store with {count:,} entities: GiB", node.store_byte_count / 2**30)
                self.under_load(node, "backup", lambda: node.command("backup", "--out", backup))
                self.under_load(node, "join", lambda: nodes.append(stack.enter_context(node.joined("second"))))
                self.report("… peak resident MiB of either node", max(each.peak_mebibytes for each in nodes), MEBIBYTES_MAX)
            address, data, began = f"127.0.0.1:{free_port()}", self.folder / "restored", time.monotonic()
            run(self.program, "restore", "--from", backup, "--data-dir", data, "--address", address)
            with Node(self.program, data, address=address) as node:
                self.report("… from a restore to a node that is ready (s)", time.monotonic() - began)
                self.grow(node, "wake", count)
        finally:
            backup.unlink(missing_ok=True)


# What runs a row, and the GiB of disk that it needs at full size.
ROWS: dict[str, tuple[Callable[[Growth], None], int]] = {
    "waiting": (Growth.waiting, 16), "restart": (Growth.waiting, 14), "election": (Growth.waiting, 52),
    "overview": (Growth.overview, 3), "started": (Growth.started, 12), "entities": (Growth.entities, 7), "lists": (Growth.lists, 5),
    "disk": (growth_disk.disk, 4), "written": (growth_disk.written, 3), "cold": (growth_disk.cold, 3),
    "turns": (Growth.turns, 2), "retention": (Growth.retention, 5), "rates": (Growth.rates, 1), "large": (Growth.large, 44),
    "fairness": (growth_queues.fairness, 3), "batch": (growth_queues.batch, 1), "pauses": (pauses, 1),
    "schedules": (schedules, 1), "activities": (Growth.activities, 4),
}  # fmt: skip


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ROWS)
    parser.add_argument("--scale", type=float, default=1, help="from 0.001 to 1: the share of the runs and of the time")
    parser.add_argument("--former", type=pathlib.Path, help="an earlier raftoral program, for the rows rates, disk, written and cold")
    parser.add_argument("--folder", type=pathlib.Path, default=ROOT / ".build", help="where the data goes")
    arguments = parser.parse_args()
    if not 0.001 <= arguments.scale <= 1:
        parser.error("the scale is from 0.001 to 1")
    arguments.folder.mkdir(parents=True, exist_ok=True)
    free = shutil.disk_usage(arguments.folder).free / 2**30
    for row in arguments.rows:
        if free < (needed := 1 + ROWS[row][1] * arguments.scale):
            parser.error(
                f"the row {row} needs {needed:.0f} GiB, and {arguments.folder} has {free:.0f}: free some, or leave it out"
            )
    # So that the nodes end, too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print_circumstances(f"Growth at scale {arguments.scale:g}")
    with tempfile.TemporaryDirectory(prefix="growth-", dir=arguments.folder) as folder:
        growth = Growth(pathlib.Path(folder), arguments)
        for measure in dict.fromkeys(ROWS[row][0] for row in arguments.rows):
            try:
                measure(growth)
            except (Failed, AssertionError) as error:
                print(f"the row {measure.__name__} has failed: {error}", flush=True)
                growth.figures.append([f"the row {measure.__name__}", "", "", "failed"])
    print()
    table(["what", "figure", "target", ""], growth.figures)
    print_circumstances("\nEnd")
    return any(row[3] == "failed" or (row[3] and arguments.scale == 1) for row in growth.figures)


if __name__ == "__main__":
    sys.exit(main())
