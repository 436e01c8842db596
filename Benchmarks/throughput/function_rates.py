"""`make bench NAME=functions`: durable functions beside DBOS, and the prototypes that were compared with Restate.

With `--release`, they run beside the SDKs of that release instead, on the same server.
"""

import argparse
import os
import pathlib
import shutil
import sys
from functools import partial

from harness.measure import ROOT, add_rows, isolate, print_circumstances
from harness.temporal_load import AT_ONCE

from throughput.compare import DBOS_AT_ONCE, servers
from throughput.sdk_workers import SOURCES, measure_worker, python_worker
from throughput.workflow_servers import NotInstalled, Running
from throughput.workflows import DBOS, OURS, ROUNDS, SECONDS, TIMES, Figures, alternate, report, run_rows

FUNCTIONS, PROTOTYPE, RELEASED = "durable functions", "prototype", "released SDK"
PROTOTYPES = ROOT / os.environ.get("RAFTORAL_TESTDATA", "../shared") / "design/functions"
# The interpreter, our program, and the further rows.
LANGUAGES: dict[str, tuple[list[str], str, list[str]]] = {
    "python": (["env", f"PYTHONPATH={ROOT / 'SDKs/Python'}", sys.executable], "function_steps.py", [DBOS]),
    "typescript": (["env", f"NODE_PATH={ROOT / '.build/node_modules'}", "node"], "worker.js", []),
}


def unpack_release(version: str, language: str, packages: pathlib.Path) -> None:
    pattern = f"Tests/Releases/*/raftoral-{version}*.{'whl' if language == 'python' else 'tgz'}"
    if len(found := list(ROOT.glob(pattern))) != 1:
        sys.exit(f"{len(found)} files match {pattern}: name one release that has SDKs, such as 0.5.0")
    shutil.unpack_archive(found[0], packages, "zip" if language == "python" else "gztar")
    if language == "typescript":
        (packages / "package").rename(packages / "raftoral")


def worker(language: str, name: str, packages: pathlib.Path) -> list[object]:
    interpreter, program, _ = LANGUAGES[language]
    if name == RELEASED:
        return ["env", f"PYTHONPATH={packages}", f"NODE_PATH={packages}", interpreter[-1], SOURCES / program, "builtin"]
    if name == FUNCTIONS:
        return [*interpreter, SOURCES / program, "builtin"]
    if name == DBOS:
        return python_worker("dbos")
    if not PROTOTYPES.is_dir():
        raise NotInstalled(f"there is no folder {PROTOTYPES}, which only the maintainers have")
    return [*interpreter, (PROTOTYPES / program).with_stem("functions"), "steps"]


def compare(release: str | None, language: str, folder: pathlib.Path) -> None:
    def measure(step_count: int, name: str, running: Running) -> Figures:
        at_once = DBOS_AT_ONCE if name == DBOS else AT_ONCE
        return measure_worker(worker(language, name, packages), running, step_count, at_once, SECONDS)

    packages, peers = folder / f"released-{language}", [RELEASED] if release else [PROTOTYPE, *LANGUAGES[language][2]]
    if release:
        unpack_release(release, language, packages)
    systems = {name: servers(folder)[DBOS if name == DBOS else OURS] for name in (FUNCTIONS, *peers)}
    for step_count in 1, 10:
        print(f"Steps in a workflow: {step_count}.")
        rounds = alternate(systems, partial(measure, step_count))
        report(rounds, {"rate": "workflows/s", **TIMES, "worker": "worker CPU ms each"}, *peers)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, LANGUAGES)
    parser.add_argument("--release", metavar="VERSION", help="compare with the SDKs of this release, such as 0.5.0")
    arguments = parser.parse_args()
    isolate()
    print_circumstances(f"Durable functions, medians of {ROUNDS} rounds of {SECONDS} s")
    return run_rows(arguments.rows, partial(compare, arguments.release))


if __name__ == "__main__":
    sys.exit(main())
