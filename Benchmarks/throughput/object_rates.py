"""`make bench NAME=objects`: writes of objects beside a function with one step, and what idle keys cost.
The systems take turns. Exits with 1 if a result is wrong, or idle keys exceed a bound."""

import argparse
import pathlib
import sys
from contextlib import ExitStack, closing
from functools import partial

from harness.measure import PROGRAMS, add_rows
from storage.idle_keys import measure_idle_keys

from throughput.function_rates import LANGUAGES, RELEASED, begin_comparison, unpack_release, variants_of
from throughput.resident_workers import ResidentWorker, Work
from throughput.sdk_workers import SOURCES
from throughput.workflow_servers import raftoral
from throughput.workflows import OURS, TIMES, Systems, alternate, report, run_rows

CALLER_COUNT = 50
KEY_COUNTS = {"1,000 keys": 1_000, "one hot key": 1}
IDLE_KEY_COUNT = 1_000_000


def compare(arguments: argparse.Namespace, language: str, folder: pathlib.Path) -> None:
    packages = folder / "released"
    if arguments.release:
        unpack_release(arguments.release, language, packages)
    functions = variants_of(arguments, language, "one", packages)
    base = RELEASED if RELEASED in functions else "function"
    interpreter, source = LANGUAGES[language]
    writer: list[object] = [*interpreter, (SOURCES / source).with_stem("object_writes"), "builtin"]
    variants = {base: functions.get(RELEASED, functions[OURS])} | dict.fromkeys(KEY_COUNTS, (writer, PROGRAMS / "raftoral"))
    works = {name: Work(str(KEY_COUNTS.get(name, "sequence")), 1, CALLER_COUNT) for name in variants}
    with ExitStack() as stack:
        workers = {name: stack.enter_context(closing(ResidentWorker(command))) for name, (command, _) in variants.items()}
        for node_count in arguments.nodes or (1, 3):
            print(f"Nodes: {node_count}. Callers: {CALLER_COUNT}. '{base}' runs a function with one step.", flush=True)
            systems: Systems = {name: partial(raftoral, folder, server, node_count) for name, (_, server) in variants.items()}
            rounds = alternate(systems, lambda name, running: workers[name].measure(running, works[name], arguments.seconds))
            report(rounds, {"rate": "calls/s", **TIMES, "worker": "worker CPU ms each"}, base)


def measure_row(arguments: argparse.Namespace, row: str, folder: pathlib.Path) -> None:
    if row in LANGUAGES:
        compare(arguments, row, folder)
    else:
        measure_idle_keys(max(1, round(arguments.scale * IDLE_KEY_COUNT)), folder)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, [*LANGUAGES, "idle"])
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of idle keys")
    parser.set_defaults(step_calls=None)
    arguments = begin_comparison(parser, "Objects")
    return run_rows(arguments.rows, partial(measure_row, arguments))


if __name__ == "__main__":
    sys.exit(main())
