"""`make bench NAME=features`: each feature through each interface, at two sizes, beside DBOS and a release.
The systems take turns in each row. Exits with 1 if a result is wrong."""

import argparse
import importlib.util
import pathlib
import random
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from functools import cache

from harness.effort import EFFORT, parse_with_effort
from harness.measure import PROGRAMS, ROOT, add_rows, isolate, print_circumstances
from harness.nodes import Failed
from throughput.peer_servers import POSTGRESQL_FLAGS
from throughput.workflow_servers import NotInstalled, Running, postgresql, raftoral

from features.report import Case, Results
from features.rows import DBOS, INTERFACES, ROWS, SWIFT
from features.systems import System, commands_of, unpack_release
from features.values import Values

# Shares of the measured seconds. The first warm-up of a program also covers lazy imports and the JIT compiler.
WARM_UP, FIRST_WARM_UP = 0.1, 1
# With this many items, one operation of DBOS takes so long that it needs no warm-up.
SLOW_ITEM_COUNT = 100

# By interface, and whether it is of the release.
Systems = dict[tuple[str, bool], System]


def start_systems(arguments: argparse.Namespace, folder: pathlib.Path, stack: ExitStack) -> Systems:
    """All interfaces share the nodes of this checkout, and those of the release."""
    servers = {False: PROGRAMS / "raftoral", True: arguments.former or PROGRAMS / "raftoral"}

    @cache
    def cluster(is_release: bool) -> Running:
        data = stack.enter_context(tempfile.TemporaryDirectory(dir=folder))
        return stack.enter_context(raftoral(pathlib.Path(data), servers[is_release], arguments.nodes))

    def database() -> Running:
        if not importlib.util.find_spec("dbos"):
            raise NotInstalled("the Python module dbos is not installed")
        return stack.enter_context(postgresql(folder, *POSTGRESQL_FLAGS))

    systems: Systems = {}
    for interface in arguments.interfaces:
        has_release = (arguments.release or arguments.former) and interface not in (SWIFT, DBOS)
        for is_release in (False, True) if has_release else (False,):
            commands = commands_of(interface, folder if is_release and arguments.release else None, servers[is_release])
            try:
                running = database() if interface == DBOS else cluster(is_release)
                systems[interface, is_release] = stack.enter_context(closing(System(commands, running)))
            except NotInstalled as reason:
                print(f"skipped: {interface}: {reason}", flush=True)
    return systems


def job_of(case: Case, seed: int, seconds: float, is_first: bool) -> dict[str, object]:
    row = ROWS[case.row]
    size, callers = row.load(case.interface, case.is_usual)
    # The usual size has warmed up for the other one.
    needs_warm_up = case.is_usual and not (case.interface == DBOS and row.per_item and size >= SLOW_ITEM_COUNT)
    warmup = seconds * (FIRST_WARM_UP if is_first else WARM_UP * needs_warm_up)
    job = {"operation": row.operation, "function": row.function, "size": size, "callers": callers}
    return job | {"seconds": seconds, "warmup": warmup} | Values(seed).of(row.function, size)


def measure_round(arguments: argparse.Namespace, turn: int, systems: Systems, results: Results) -> bool:
    """Returns whether a case has failed. DBOS has only the usual size, because some of its larger ones take minutes."""
    has_failed = False
    cases = [
        Case(row, interface, is_release, size == "usual")
        for row in arguments.rows
        for size in arguments.sizes
        for interface, is_release in (reversed(systems) if turn % 2 else systems)
        if interface in ROWS[row].interfaces and (size == "usual" or interface != DBOS)
    ]
    for case in cases:
        row, system = ROWS[case.row], systems[case.interface, case.is_release]
        try:
            figures = system.measure(job_of(case, arguments.seed + turn, arguments.seconds, not system.processes))
        except Failed as error:
            print(f"{case} has failed: {error}", flush=True)
            has_failed = True
            continue
        if row.per_item:
            figures["rate"] *= row.load(case.interface, case.is_usual)[0]
        results.figures[case][turn] = figures
    return has_failed


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ROWS)
    parser.add_argument("--interfaces", nargs="+", choices=INTERFACES, default=INTERFACES, help="(default: all)")
    parser.add_argument("--sizes", nargs="+", choices=("usual", "other"), default=("usual", "other"), help="(default: both)")
    parser.add_argument("--release", metavar="VERSION", help="compare with the SDKs of this release, such as 0.6.0")
    parser.add_argument("--former", type=pathlib.Path, metavar="PROGRAM", help="compare with this earlier raftoral program")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1, help="of Raftoral (default: 1)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the values (default: a new one)")
    parser.add_argument("--seconds", type=float, default=0.7, help="of each measurement (default: %(default)s)")
    parser.add_argument("--check", action="store_true", help="also exit with 1 if a figure misses its bound")
    arguments = parse_with_effort(parser, seconds=None)
    if arguments.seconds <= 0:
        parser.error("--seconds must be above 0")
    if arguments.former:
        if not arguments.former.is_file():
            parser.error(f"there is no program {arguments.former}")
        arguments.former = arguments.former.resolve()
    return arguments


def main() -> int:
    arguments = parse_arguments()
    isolate()
    print_circumstances(f"Features, medians of {EFFORT.rounds} rounds of {arguments.seconds:g} s, seed {arguments.seed}")
    if arguments.release or arguments.former:
        sdks, server = arguments.release or "this checkout", arguments.former or "of this checkout"
        print(f"The release has the SDKs of {sdks} and the server {server}.", flush=True)
    results, has_failed = Results(), False
    # Not in /tmp, which may be in memory.
    with tempfile.TemporaryDirectory(prefix="features-", dir=ROOT / ".build") as name:
        folder = pathlib.Path(name)
        if arguments.release:
            unpack_release(arguments.release, folder)
        for turn in range(EFFORT.rounds):
            began = time.monotonic()
            with ExitStack() as stack:
                has_failed |= measure_round(arguments, turn, start_systems(arguments, folder, stack), results)
            print(f"Round {turn + 1} has taken {time.monotonic() - began:.0f} s.", flush=True)
    for interface in arguments.interfaces:
        results.print_interface(interface, arguments.rows)
    if results.misses:
        print("\nThese figures miss their bounds:", *results.misses, sep="\n")
    print_circumstances("\nEnd")
    return has_failed or (arguments.check and bool(results.misses))


if __name__ == "__main__":
    sys.exit(main())
