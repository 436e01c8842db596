"""`make bench NAME=archive`: what the archive loses and costs, and how long an extract and a promotion take, with three nodes.
Exits with 1 if a workflow fails or is lost. Other missed targets only show in the table."""

from __future__ import annotations

import argparse
import contextlib
import datetime
import math
import os
import pathlib
import re
import signal
import statistics
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor

from google.protobuf.wrappers_pb2 import Int64Value
from harness.measure import ROOT, add_rows, field, isolate, print_circumstances, table
from harness.nodes import SMALL, Failed, Grown, build_grow, require_disk, run

from storage.archive_nodes import EXTRACT_MEBIBYTES, PROGRAM, Site, complete_workflow, destroy, running

ROWS = ("loss", "rate", "extract", "promotion", "outage")
LOSS_SECONDS_MAX = 2
STORE_GIBIBYTES = 5
# Three nodes, three standbys, the archive, and the leader's image or the extract.
STORE_COPY_COUNT = 8
FILL_PAYLOAD_BYTE_COUNT = 128 << 10
FILL_FAILURE_COUNT_MAX = 3


class Benchmark:
    def __init__(self, grow: pathlib.Path, scale: float, per_second: int) -> None:
        self.grow, self.scale, self.per_second = grow, scale, per_second
        self.long_seconds = max(5, 600 * scale)
        self.began = time.monotonic()
        self.lines: list[list[str]] = []
        self.has_failed = False

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:5.0f} s  {text}", flush=True)

    def report(self, row: str, work: str, figure: str, target: str = "", is_met: bool = True) -> None:
        self.lines.append([row, work, figure, target, ("yes" if is_met else "NO") if target else ""])
        self.say(f"{row}: {work}: {figure}")

    def attempt(self, row: str, work: Callable[..., None], *arguments: Site) -> bool:
        """The other rows continue after a failure."""
        try:
            work(*arguments)
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            self.has_failed = True
            self.report(row, "all", "failed", "no failure", False)
            return False
        return True

    # Small stores

    def lose_cluster(self, seconds: float) -> tuple[float, float]:
        """Returns the age of the oldest acknowledgement that is lost, and the rate of workflows."""
        with Site(self.grow) as site, (site.folder / "load").open("w+") as output:
            site.start()
            options = ("-l", "-R", self.per_second, *SMALL)
            with running(self.grow, *options, site.nodes[0].address, "ended", 1_000_000, output=output) as load:
                site.wait_for("the load begins", lambda: os.path.getsize(output.name))
                time.sleep(seconds)
                has_given_up = load.poll() is not None
                killed = destroy(site.nodes)
                load.wait(60)
            output.seek(0)
            text, extract = output.read(), site.extract()
        answers = [(kind, name, killed - float(at)) for kind, name, at in re.findall(r"^(started|ended) (\S+) (\S+)$", text, re.MULTILINE)]
        if has_given_up or not any(age > LOSS_SECONDS_MAX for _, _, age in answers):
            raise Failed(f"the load has failed:\n{text[-1000:]}")
        kept = {"started": extract.started, "ended": extract.completed}
        lost = [age for kind, name, age in answers if name not in kept[kind]]
        return max([0, *lost]), sum(kind == "ended" for kind, _, _ in answers) / seconds

    def loss(self) -> None:
        count, rounds = max(2, round(20 * self.scale)), []
        for number in range(count):
            # The kills are spread over the second between two uploads.
            rounds.append(self.lose_cluster(3 + number / count))
            self.say(f"loss: round {number + 1} of {count} has lost {rounds[-1][0]:.2f} s")
        losses, rates = zip(*rounds, strict=True)
        is_met = max(losses) <= LOSS_SECONDS_MAX
        self.has_failed |= not is_met
        self.report(
            "loss", f"oldest lost acknowledgement in {count} rounds at {statistics.mean(rates):.0f} workflows/s",
            f"{max(losses):.2f} s, median {statistics.median(losses):.2f} s", f"≤ {LOSS_SECONDS_MAX} s", is_met)

    def rate(self) -> None:
        rates: dict[bool, list[float]] = {False: [], True: []}
        replays = []
        # In this order, a machine that becomes faster or slower favors neither side.
        for is_archived in (False, True, True, False) * math.ceil(2 * self.scale):
            with Site(self.grow) as site:
                site.start(is_archived)
                grown = site.load(15_000 * self.scale, "-c", 100)
                rates[is_archived].append(grown["per_second"])
                self.say(f"rate: {grown['per_second']:,.0f} workflows/s {'with' if is_archived else 'without'} the archive")
                if is_archived:
                    site.wait_until_archived()
                    destroy(site.nodes)
                    replays.append(grown.seconds / site.extract().seconds)
        without, archived = (statistics.median(rates[side]) for side in (False, True))
        figure = f"{archived:,.0f} ÷ {without:,.0f} = {archived / without:.2f}"
        self.report("rate", "workflows/s with ÷ without the archive", figure, "≥ 0.9", archived >= 0.9 * without)
        self.report("rate", "time of this full load ÷ time of its extract", f"{statistics.median(replays):.1f}")

    def outage(self) -> None:
        with ThreadPoolExecutor(1) as pool, Site(self.grow) as site:
            site.start()
            # The load continues while the archive catches up.
            load = pool.submit(site.load, self.per_second * (self.long_seconds * 1.02 + 2), "-R", self.per_second)
            away = site.bucket.rename(site.folder / "away")
            with contextlib.suppress(TimeoutError):
                load.result(self.long_seconds)
            age = site.nodes[0].metric("raftoral_archive_age_seconds")
            if site.bucket.exists() or age < self.long_seconds - 1:
                raise Failed(f"the bucket was not down all the time: the archive is {age} s old")
            away.rename(site.bucket)
            began = time.monotonic()
            site.wait_until_archived()
            seconds, grown = time.monotonic() - began, load.result()
            site.wait_until_archived()
            destroy(site.nodes)
            gap_count = len(site.archive("list")["gaps"])
            site.extract()
        self.has_failed |= gap_count > 0
        self.report(
            "outage", f"{self.long_seconds:.0f} s without the bucket at {grown['per_second']:.0f} workflows/s",
            f"all {grown['done']:,.0f} completed, {gap_count} gaps, caught up in {seconds:.1f} s", "no gap", gap_count == 0)

    def promote_small(self) -> None:
        with Site(self.grow) as site:
            site.start()
            site.start_standbys()
            self.promote(site)

    # The large store

    def fill(self, site: Site) -> None:
        """The archive begins afterwards, so that it has the store as an image, and only the later workflows as its log.
        The other two nodes join later, because a copy of the store takes a fraction of the writes that fill one."""
        site.bootstrap()
        failure_count = 0
        while (missing := STORE_GIBIBYTES * 2**30 * self.scale - site.nodes[0].byte_count("1.state")) > 0:
            self.say(f"filling the store: {missing / 2**20:,.0f} MiB are left")
            require_disk(site.folder, 3)
            count = min(missing, 512 << 20) / (2 * FILL_PAYLOAD_BYTE_COUNT) + 32
            options = ("-x", f"fill-{time.monotonic_ns()}", "-a", 0, "-b", FILL_PAYLOAD_BYTE_COUNT, "-c", 16, "-S", 30)
            try:
                Grown(self.grow, site.nodes[0], "ended", round(count), *options)
            except Failed as error:
                # Calls time out while the disk stalls. The rows can still use the store.
                self.has_failed, failure_count = True, failure_count + 1
                self.say(f"{error}{site.nodes[0].log.read_text()[-2000:]}")
                self.report("extract", "a part of the filling", "failed", "no failure", False)
                if failure_count == FILL_FAILURE_COUNT_MAX:
                    raise
        site.restart()
        self.say("the leader makes an image")
        site.wait_for("the upload of the image begins", lambda: any(site.bucket.glob("*/1/image/*")))

    def join(self, site: Site) -> None:
        site.join()
        self.say("three nodes have the store")

    def write_log(self, site: Site) -> None:
        self.say(f"writing {self.long_seconds:.0f} s of log")
        self.written = site.load(self.per_second * self.long_seconds, "-R", self.per_second)
        self.written_at = time.time()
        site.wait_until_archived()

    def promote(self, site: Site) -> None:
        restart = min(site.restart() for _ in range(3))
        # The standbys have fresh entries to store, as after a disaster.
        site.load(2 * self.per_second, "-R", self.per_second)
        site.wait_until_archived()
        size, members = site.nodes[0].byte_count("1.state"), ",".join(standby.address for standby in site.standbys)
        # Deleting their data would keep the disk busy during the promotion.
        for node in site.nodes:
            node.kill()
        began = time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(run, PROGRAM, "standby", "promote", *site.flags, "--members", members, "--old-cluster-is-down")
            # After a failure of the command, nothing is worth waiting for.
            command.add_done_callback(lambda done: done.exception() and destroy(site.standbys))
            try:
                complete_workflow(site.standbys[0])
                seconds = time.monotonic() - began
            finally:
                command.result()
        query = field(2, b"WorkflowId STARTS_WITH 'grow-' AND ExecutionStatus = 'Completed'")
        count = Int64Value.FromString(site.standbys[0].call_until_answered("CountWorkflowExecutions", query)).value
        if count != len(site.completed):
            raise Failed(f"the new cluster has {count} of {len(site.completed)} completed workflows")
        self.report(
            "promotion", f"to the first workflow ÷ the same after a restart, {size / 2**20:,.0f} MiB",
            f"{seconds:.2f} s ÷ {restart:.2f} s = {seconds / restart:.1f}", "≤ 10", seconds <= 10 * restart)

    def extract(self, site: Site) -> None:
        destroy(site.nodes + site.standbys)
        self.say("extracting")
        # A new leader may have made the image again, which leaves less to replay.
        image_time = datetime.datetime.fromisoformat(site.archive("list")["images"][-1]["time"]).timestamp()
        seconds, made = min(self.written.seconds, self.written_at - image_time), site.extract()
        work = f"{made.byte_count / 2**20:,.0f} MiB with {seconds:.0f} s of log at {self.written['per_second']:.0f} workflows/s"
        self.report("extract", work, f"{made.seconds:.1f} s")
        peak, speed = made.peak_mebibytes, seconds / made.replay_seconds
        self.report("extract", "peak resident memory", f"{peak:.0f} MiB", f"≤ {EXTRACT_MEBIBYTES} MiB", peak <= EXTRACT_MEBIBYTES)
        figure = f"{seconds:.0f} s ÷ {made.replay_seconds:.1f} s = {speed:.1f}"
        self.report("extract", "time of the writes ÷ time after the image", figure, "≥ 3", speed >= 3)

    # The order

    def run_steady_loads(self, rows: Collection[str], large: Site | None) -> set[str]:
        """These have a fixed rate, so they share the machine. Returns the rows for which the large store is ready."""
        ready = set()
        with ThreadPoolExecutor(2) as pool:
            log = pool.submit(self.attempt, "extract", self.write_log, large) if large and "extract" in rows else None
            if "outage" in rows:
                pool.submit(self.attempt, "outage", self.outage)
            has_joined = large and self.attempt("extract", self.join, large)
            if large and has_joined and "promotion" in rows and self.attempt("promotion", Site.start_standbys, large):
                self.say("the standbys have caught up")
                ready.add("promotion")
            if "loss" in rows:
                self.attempt("loss", self.loss)
        return ready | {"extract"} if log and log.result() else ready

    def run(self, rows: Collection[str]) -> None:
        is_large = "extract" in rows or "promotion" in rows
        require_disk(self.grow.parent, 5 + is_large * math.ceil(STORE_COPY_COUNT * STORE_GIBIBYTES * self.scale))
        if "rate" in rows:
            self.attempt("rate", self.rate)
        if "promotion" in rows:
            self.attempt("promotion", self.promote_small)
        with Site(self.grow) as large:
            ready = self.run_steady_loads(rows, large if is_large and self.attempt("extract", self.fill, large) else None)
            for row, work in (("promotion", self.promote), ("extract", self.extract)):
                if row in ready:
                    self.attempt(row, work, large)


def interrupt(*_: object) -> None:
    """Other threads wait for nodes and load generators, and unwind only when these have ended."""
    for children in pathlib.Path("/proc/self/task").glob("*/children"):
        with contextlib.suppress(OSError):
            for pid in children.read_text().split():
                os.kill(int(pid), signal.SIGKILL)
    raise KeyboardInterrupt


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ROWS)
    parser.add_argument("--scale", type=float, default=1, help="from 0.001 to 1: reduces sizes, times and rounds")
    parser.add_argument("--rate", type=int, default=200, help="the workflows a second of the steady loads")
    arguments = parser.parse_args()
    if not 0.001 <= arguments.scale <= 1 or arguments.rate < 1:
        parser.error("the scale is from 0.001 to 1, and the rate is at least 1")
    isolate()
    signal.signal(signal.SIGTERM, interrupt)
    print_circumstances(f"The archive at scale {arguments.scale:g}")
    (ROOT / ".build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="archive-", dir=ROOT / ".build") as folder:
        try:
            benchmark = Benchmark(build_grow(pathlib.Path(folder)), arguments.scale, arguments.rate)
            benchmark.run(arguments.rows)
        except Failed as error:
            sys.exit(str(error))
    print_circumstances("\nEnd")
    table(["row", "work", "figure", "target", "met"], sorted(benchmark.lines, key=lambda line: ROWS.index(line[0])))
    return benchmark.has_failed


if __name__ == "__main__":
    sys.exit(main())
