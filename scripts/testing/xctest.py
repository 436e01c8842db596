#!/usr/bin/env python3
"""Runs the XCTest classes of a built test program, each in its own process and several at once.

Prints one line for each class, the whole output of those that fail, and the sum in the form of XCTest's own summary.
A class passes only if its process exits with 0 and reports as many tests as the program lists for it.
"""

import argparse
import collections
import dataclasses
import datetime
import os
import pathlib
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor, as_completed

SUMMARY = re.compile(
    r"^Test Suite 'Selected tests' \w+ at .*\n"
    r"\s*Executed (\d+) tests?, with (?:(\d+) tests? skipped and )?(\d+) failures? \((\d+) unexpected\)",
    re.MULTILINE,
)


@dataclasses.dataclass
class Outcome:
    name: str
    seconds: float
    executed: int = 0
    skipped: int = 0
    failures: int = 0
    unexpected: int = 0
    # Why the class failed; empty if it passed.
    problem: str = ""


def listed_classes(program: str, pattern: str) -> collections.Counter[str]:
    """The number of tests of each MODULE.CLASS that matches the pattern."""
    listed = subprocess.run([program, "--list-tests"], stdout=subprocess.PIPE, text=True, check=True).stdout
    return collections.Counter(name for name in re.findall(r"^([^\s/]+)/\S+$", listed, re.MULTILINE) if re.search(pattern, name))


def run_class(program: str, name: str, count: int, log: pathlib.Path, simulator_allocator: str) -> Outcome:
    is_preloaded = simulator_allocator and name.startswith("SimulatorTests.")
    environment = os.environ | {"LD_PRELOAD": simulator_allocator} if is_preloaded else None
    began = time.monotonic()
    with log.open("wb") as output:
        code = subprocess.run(
            [program, name], stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, check=False
        ).returncode
    outcome = Outcome(name, time.monotonic() - began)
    if summaries := SUMMARY.findall(log.read_text(errors="replace")):
        outcome.executed, outcome.skipped, outcome.failures, outcome.unexpected = (int(n or 0) for n in summaries[-1])
    if outcome.failures:
        outcome.problem = counted(outcome.failures, "failure")
    elif code != 0 or outcome.executed != count:
        ending = f"was ended by signal {-code}" if code < 0 else f"exited with {code}"
        outcome.problem = f"its process {ending} and reported {outcome.executed} of {counted(count, 'test')}"
        outcome.failures = outcome.unexpected = 1
    return outcome


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def print_summary(outcomes: list[Outcome], wall_seconds: float) -> None:
    failed = [outcome for outcome in outcomes if outcome.problem]
    for outcome in failed:
        print(f"FAILED {outcome.name}: {outcome.problem}")
    skipped = sum(outcome.skipped for outcome in outcomes)
    now = datetime.datetime.now().astimezone().strftime("%Y-%m-%d %H:%M:%S.%f")[:-3]
    print(f"Test Suite 'All tests' {'failed' if failed else 'passed'} at {now}")
    print(
        f"\t Executed {counted(sum(outcome.executed for outcome in outcomes), 'test')}, with "
        + (f"{counted(skipped, 'test')} skipped and " if skipped else "")
        + f"{counted(sum(outcome.failures for outcome in outcomes), 'failure')} "
        f"({sum(outcome.unexpected for outcome in outcomes)} unexpected) "
        f"in {sum(outcome.seconds for outcome in outcomes):.3f} ({wall_seconds:.3f}) seconds"
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the built raftoralPackageTests.xctest")
    parser.add_argument("logs", type=pathlib.Path, help="the folder for the output of each class")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="how many classes run at once")
    parser.add_argument("--filter", default="", help="a regular expression that selects classes by MODULE.CLASS")
    parser.add_argument("--simulator-allocator", default="", help="a library that replaces malloc in the tests of the simulator")
    arguments = parser.parse_args()
    classes = listed_classes(arguments.program, arguments.filter)
    if not classes:
        print(f"xctest: {arguments.program} has no test that matches '{arguments.filter}': see its --list-tests", file=sys.stderr)
        return 1
    arguments.logs.mkdir(parents=True, exist_ok=True)
    logs = {name: arguments.logs / f"{name}.log" for name in classes}
    print(f"{classes.total()} tests in {len(classes)} classes, {arguments.jobs} at once; output in {arguments.logs}", flush=True)
    began, outcomes = time.monotonic(), []
    pool = ThreadPoolExecutor(arguments.jobs)
    try:
        runs = [
            pool.submit(run_class, arguments.program, name, count, logs[name], arguments.simulator_allocator)
            for name, count in classes.items()
        ]
        for run in as_completed(runs):
            outcome = run.result()
            outcomes.append(outcome)
            if outcome.problem:
                print(logs[outcome.name].read_text(errors="replace"))
            verdict = "FAILED" if outcome.problem else "ok"
            print(f"{verdict:6} {outcome.seconds:6.1f} s  {outcome.name} ({classes[outcome.name]})", flush=True)
    finally:
        # After an interrupt no further class starts.
        pool.shutdown(cancel_futures=True)
    print_summary(outcomes, time.monotonic() - began)
    return int(any(outcome.problem for outcome in outcomes))


if __name__ == "__main__":
    sys.exit(main())
