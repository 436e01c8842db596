"""`make bench NAME=functions`: durable functions beside DBOS, and beside the SDKs and the server of a release.
The row `swift` has a Swift worker beside the TypeScript SDK. The systems take turns. Exits with 1 if a result is wrong."""

import argparse
import dataclasses
import pathlib
import shutil
import sys
from contextlib import ExitStack, closing
from functools import partial

from harness.effort import EFFORT, parse_with_effort
from harness.measure import PROGRAMS, ROOT, add_rows, isolate, print_circumstances
from harness.temporal_load import AT_ONCE

from throughput.compare import servers
from throughput.resident_workers import ResidentWorker, Work
from throughput.sdk_workers import SOURCES, python_worker
from throughput.workflow_servers import Running, raftoral
from throughput.workflows import DBOS, OURS, TIMES, Figures, Systems, alternate, number, report, run_rows

RELEASED, TYPESCRIPT = "release", "TypeScript"
# The interpreter and our program.
LANGUAGES = {
    "python": (["env", f"PYTHONPATH={ROOT / 'SDKs/Python'}", sys.executable], "function_steps.py"),
    "typescript": (["env", f"NODE_PATH={ROOT / '.build/node_modules'}", "node"], "function_steps.js"),
}
CASES = {
    "one": Work("sequence", 1, AT_ONCE),
    "ten": Work("sequence", 10, AT_ONCE),
    "alone": Work("sequence", 10, 1),
    "signals": Work("signals", 10, AT_ONCE // 5),
    "parallel": Work("parallel", 10, AT_ONCE // 5),
    "temporal": Work("sequence", 1, AT_ONCE // 5),
    "order": Work("order", 5, AT_ONCE // 2),
    "models": Work("models", 1, 4),
    "records": Work("records", 1, 4),
    "text": Work("text", 1, 4),
}
VALUE_CASES = "order", "models", "records", "text"
DBOS_CASES = "one", "ten", "alone", *VALUE_CASES
DBOS_CONCURRENCIES = 1, 2, 4, 8, 16, 32, AT_ONCE
STEP_CALLS = "RAFTORAL_STEP_CALLS"

# The command of the worker and the program of the server, by the name of a system.
Variants = dict[str, tuple[list[object], pathlib.Path]]


def unpack_release(version: str, language: str, packages: pathlib.Path) -> None:
    pattern = f"Tests/Releases/*/raftoral-{version}*.{'whl' if language == 'python' else 'tgz'}"
    if len(found := list(ROOT.glob(pattern))) != 1:
        sys.exit(f"{len(found)} files match {pattern}: name one release that has SDKs, such as 0.6.0")
    shutil.unpack_archive(found[0], packages, "zip" if language == "python" else "gztar")
    if language == "typescript":
        (packages / "package").rename(packages / "raftoral")


def variants_of(arguments: argparse.Namespace, language: str, case: str, packages: pathlib.Path) -> Variants:
    server = PROGRAMS / "raftoral"
    if case == "temporal":
        programs = {OURS: server} | ({RELEASED: arguments.former} if arguments.former else {})
        return {name: (python_worker("tuned"), program) for name, program in programs.items()}
    if language == "swift":
        typescript = variants_of(arguments, "typescript", case, packages)[OURS]
        return {"Swift": ([PROGRAMS / "function-steps"], server), TYPESCRIPT: typescript}
    interpreter, source = LANGUAGES[language]
    words: list[object] = [SOURCES / source, "builtin"]
    variants: Variants = {OURS: (["env", "-u", STEP_CALLS, *interpreter, *words], server)}
    for form in arguments.step_calls or ():
        variants[f"{OURS}, {form}"] = ["env", f"{STEP_CALLS}={form}", *interpreter, *words], server
    if arguments.release:
        interpreter = ["env", f"PYTHONPATH={packages}", f"NODE_PATH={packages}", interpreter[-1]]
    if arguments.release or arguments.former:
        variants[RELEASED] = ["env", "-u", STEP_CALLS, *interpreter, *words], arguments.former or server
    return variants


def best_for_dbos(worker: ResidentWorker, running: Running, work: Work, seconds: float) -> Work:
    trials = [dataclasses.replace(work, at_once=at_once) for at_once in DBOS_CONCURRENCIES]
    rates = {trial: worker.measure(running, trial, seconds)["rate"] for trial in trials}
    best = max(rates, key=rates.__getitem__)
    tried = ", ".join(f"{trial.at_once}: {number(rate)}" for trial, rate in rates.items())
    print(f"DBOS gets {best.at_once} runs at once. Runs/s with {tried}.", flush=True)
    return best


def report_case(rounds: dict[str, list[Figures]], work: Work) -> None:
    columns = {**TIMES, "worker": "worker CPU ms each"}
    if work.at_once > 1:
        report(rounds, {"rate": "runs/s", **columns}, RELEASED, DBOS, TYPESCRIPT)
    else:
        report(rounds, columns, RELEASED, DBOS, TYPESCRIPT)
        print()
        report(rounds, {"cpu": TIMES["cpu"]}, RELEASED, DBOS, TYPESCRIPT)
    sys.stdout.flush()


def compare_case(arguments: argparse.Namespace, case: str, variants: Variants, peers: Systems, folder: pathlib.Path) -> None:
    """All node counts share their rounds, so that DBOS is measured once and still takes turns with each."""
    work, node_counts = CASES[case], arguments.nodes or (1, 3)
    names = {f"{name} on {count}": (name, count) for count in node_counts for name in variants}
    systems: Systems = {key: partial(raftoral, folder, variants[name][1], count) for key, (name, count) in names.items()}
    workers: dict[str, ResidentWorker] = {}
    works: dict[str, Work] = {}

    def measure(key: str, running: Running) -> Figures:
        name = DBOS if key == DBOS else names[key][0]
        if name not in workers:
            command = python_worker("dbos") if name == DBOS else variants[name][0]
            workers[name] = stack.enter_context(closing(ResidentWorker(command)))
            if name == DBOS and work.at_once > 1:
                works[name] = best_for_dbos(workers[name], running, work, arguments.seconds)
        return workers[name].measure(running, works.get(name, work), arguments.seconds)

    print(f"\nCase {case}. Steps in a run: {work.step_count}. Runs at once: {work.at_once}.", flush=True)
    with ExitStack() as stack:
        rounds = alternate(peers | systems, measure)
    for node_count in node_counts:
        print(f"Nodes of Raftoral: {node_count}.")
        ours = {name: rounds[key] for key, (name, count) in names.items() if count == node_count}
        report_case(ours | {name: rounds[name] for name in peers if name in rounds}, work)


def compare(arguments: argparse.Namespace, language: str, folder: pathlib.Path) -> None:
    packages = folder / "released"
    if arguments.release and language in LANGUAGES:
        unpack_release(arguments.release, language, packages)
    for case in arguments.cases or CASES:
        if case in ("temporal", *VALUE_CASES) and language != "python":
            continue
        has_dbos = language == "python" and case in DBOS_CASES and not arguments.no_dbos
        peers = {DBOS: servers(folder)[DBOS]} if has_dbos else {}
        compare_case(arguments, case, variants_of(arguments, language, case, packages), peers, folder)


def begin_comparison(parser: argparse.ArgumentParser, title: str) -> argparse.Namespace:
    """Adds the flags of a comparison with a release, parses all, and isolates this program."""
    parser.add_argument("--release", metavar="VERSION", help="compare with the SDKs of this release, such as 0.6.0")
    parser.add_argument("--former", type=pathlib.Path, metavar="PROGRAM", help="compare with this earlier raftoral program")
    parser.add_argument("--nodes", nargs="+", type=int, choices=(1, 3), help="the sizes of the clusters (default: both)")
    parser.add_argument("--seconds", type=float, default=EFFORT.seconds, help="of each measurement (default: %(default)s)")
    arguments = parse_with_effort(parser, seconds=None)
    if arguments.seconds <= 0:
        parser.error("--seconds must be above 0")
    if arguments.former:
        if not arguments.former.is_file():
            parser.error(f"there is no program {arguments.former}")
        arguments.former = arguments.former.resolve()
    isolate()
    print_circumstances(f"{title}, medians of {EFFORT.rounds} rounds of {arguments.seconds:g} s")
    if arguments.release or arguments.former:
        sdks, server = arguments.release or "this checkout", arguments.former or "of this checkout"
        print(f"The system '{RELEASED}' has the SDKs of {sdks} and the server {server}.")
    return arguments


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, [*LANGUAGES, "swift"])
    parser.add_argument("--cases", nargs="+", choices=CASES, help="Benchmarks/README.md describes them (default: all)")
    parser.add_argument("--step-calls", nargs="+", choices=("separate", "task"), help=f"add these values of {STEP_CALLS}")
    parser.add_argument("--no-dbos", action="store_true", help="leave DBOS out")
    arguments = begin_comparison(parser, "Durable functions")
    return run_rows(arguments.rows, partial(compare, arguments))


if __name__ == "__main__":
    sys.exit(main())
