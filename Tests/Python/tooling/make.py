"""Targets of the Makefile, run on the programs that are built already."""

import os
import re
import subprocess

from support.reference_data import REPOSITORY


def names_in(target):
    """The values of NAME that `make bench` or `make stress` accepts."""
    script = {"bench": "Benchmarks/run.sh", "stress": "scripts/testing/stress.sh"}[target]
    return set(re.findall(r"^    ([a-z-]+)\) ## ", (REPOSITORY / script).read_text(), re.MULTILINE))


def make(program, *words, **variables):
    """Runs a target to its end, with further variables of the environment."""
    # Not those of the `make` that runs the tests.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    return subprocess.run(
        ["make", "--no-print-directory", "-C", REPOSITORY, f"PROGRAMS={program.parent}", *map(str, words)],
        capture_output=True, text=True, check=False, timeout=600, env=environment | variables)
