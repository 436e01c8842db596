"""Targets of the Makefile, run on the programs that are built already."""

import os
import re
import subprocess

from support.reference_data import REPOSITORY

# The targets of releases 0.1.0 to 0.4.0.
RELEASED_TARGETS = {
    "bench-archive", "bench-chart", "bench-cluster", "bench-copies", "bench-durability", "bench-growth", "bench-import",
    "bench-large-calls", "bench-peers", "bench-raft", "bench-scale", "bench-soak", "bench-tenants", "bench-wire",
    "bench-workers", "bench-workflows", "build", "certs", "check", "churn", "clean", "cluster", "cluster-stop", "crash", "deps",
    "deps-bench", "dist", "everything", "failover", "format", "fuzz", "help", "import-scenarios", "kills", "kills-deploy",
    "kills-import", "kills-orders", "kills-temporal", "packages", "polls-temporal", "program", "proto", "public-api", "quick",
    "reference", "release-check", "simulate", "simulate-scale", "simulate-speed", "storm", "test", "test-asan",
    "test-raft-conformance", "test-tsan", "versions",
}  # fmt: skip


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
