"""`make bench NAME=peers`: the same workflow on Raftoral, Restate, DBOS and Temporal on PostgreSQL, each with its own SDKs.
A server or an SDK that is not installed is skipped. docs/reference/performance.md#compared-with-temporal-restate-and-dbos has the method and the figures."""

from __future__ import annotations

import argparse
import os
import pathlib
import signal
import sys
import time
from collections.abc import Callable
from functools import partial

from harness.effort import EFFORT, parse_with_effort
from harness.measure import PROGRAMS, add_rows, isolate, print_circumstances
from harness.temporal_load import ALLOW_OPEN, AT_ONCE, build_load, load

from throughput.peer_servers import POSTGRESQL_FLAGS, restate, temporal_on_postgresql
from throughput.sdk_workers import go_worker, measure_worker, python_worker, typescript_worker
from throughput.workflow_servers import Running, postgresql, raftoral
from throughput.workflows import DBOS, OURS, TIMES, Figures, Systems, alternate, report, run_rows

RESTATE, TEMPORAL = "Restate", "Temporal on PostgreSQL"
# DBOS is faster with this number than with 100.
DBOS_AT_ONCE = 16

Worker = Callable[[str], list[object]]


def servers(folder: pathlib.Path) -> Systems:
    return {
        OURS: partial(raftoral, folder, PROGRAMS / "raftoral", 1),
        RESTATE: partial(restate, folder, 1),
        DBOS: partial(postgresql, folder, *POSTGRESQL_FLAGS),
        TEMPORAL: partial(temporal_on_postgresql, folder),
    }


def generator(folder: pathlib.Path, _: list[str]) -> None:
    program = build_load(folder)

    def measure(name: str, running: Running) -> Figures:
        return load(program, running.address, running.pids, EFFORT.seconds, 3, options=ALLOW_OPEN if name == TEMPORAL else ())

    rounds = alternate({name: servers(folder)[name] for name in (OURS, TEMPORAL)}, measure)
    report(rounds, {"rate": "workflows/s", "p50": TIMES["p50"], "p99": TIMES["p99"]})


def with_sdk(worker: Worker, shapes: list[tuple[int, int]], folder: pathlib.Path, modes: list[str]) -> None:
    """A shape is the number of steps, and of workflows at once."""
    cases = {f"{server}, {mode}": (server, mode) for server in (OURS, TEMPORAL) for mode in modes} | {
        RESTATE: (RESTATE, "restate")
    }
    if worker is python_worker:
        cases |= {DBOS: (DBOS, "dbos"), f"{OURS}, without an SDK": (OURS, "bare")}

    def measure(step_count: int, at_once: int, name: str, running: Running) -> Figures:
        return measure_worker(worker(cases[name][1]), running, step_count, DBOS_AT_ONCE if name == DBOS else at_once, EFFORT.seconds)

    for step_count, at_once in shapes:
        rounds = alternate(
            {name: servers(folder)[server] for name, (server, _) in cases.items()}, partial(measure, step_count, at_once)
        )
        if not rounds:
            return
        cases = {name: cases[name] for name in rounds}
        print(f"Steps in a workflow: {step_count}. Workflows at once: {at_once}.")
        report(rounds, {"rate": "workflows/s", **TIMES, "worker": "worker CPU ms each"})


def failover(folder: pathlib.Path, _: list[str]) -> None:
    """The fault hits Raftoral's leader, or a node of Restate with a share of its leaders. The worker calls another node."""

    def measure(fault: signal.Signals, name: str, running: Running) -> Figures:
        mode, victim = ("default", 0) if name == OURS else ("restate", 1)

        def fail_node() -> None:
            time.sleep(2)
            os.kill(running.pids[victim], fault)

        return measure_worker(go_worker(mode), running, step_count=1, at_once=8, seconds=8, meanwhile=fail_node)

    clusters: Systems = {
        OURS: partial(raftoral, folder, PROGRAMS / "raftoral", 3, called=1),
        RESTATE: partial(restate, folder, 3),
    }
    for fault in (signal.SIGKILL, signal.SIGSTOP):
        if rounds := alternate(clusters, partial(measure, fault)):
            report(rounds, {"max": f"slowest workflow after {fault.name}, ms"})


ROWS: dict[str, Callable[[pathlib.Path, list[str]], None]] = {
    "generator": generator,
    "go": partial(with_sdk, go_worker, [(1, AT_ONCE), (10, AT_ONCE), (1, 1)]),
    "typescript": partial(with_sdk, typescript_worker, [(1, AT_ONCE)]),
    "python": partial(with_sdk, python_worker, [(1, AT_ONCE), (10, AT_ONCE)]),
    "failover": failover,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ROWS)
    parser.add_argument(
        "--mode", action="append", choices=["default", "plain", "eager", "tuned", "local"],
        help="the settings of Temporal's SDKs, as sdk_workers.py describes them; may be repeated (default: default and tuned)",
    )  # fmt: skip
    arguments = parse_with_effort(parser)
    isolate()
    print_circumstances(f"Raftoral and its peers, medians of {EFFORT.rounds} rounds of {EFFORT.seconds} s")
    return run_rows(arguments.rows, lambda row, folder: ROWS[row](folder, arguments.mode or ["default", "tuned"]))


if __name__ == "__main__":
    sys.exit(main())
