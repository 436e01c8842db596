"""Versions, Nexus, URLs, activities without a workflow and pause, with real workers: the cases that Temporal's server passes."""

import os
import subprocess
import sys

from nodes import PATIENCE
from reference_data import reference_folder


def test_features(processes):
    program = reference_folder("temporal") / "features.py"
    node = processes.node("--bootstrap", "--allow-url", "http://127.0.0.1:*", "--min-retention", "1s").wait_until_running()
    # The cases on queues and schedules compare durations, which a busy machine spoils.
    groups = ["versioning", "nexus", "http", "activities", "pause"]
    done = subprocess.run(
        [sys.executable, program, node.address, *groups], env={**os.environ, "PATIENCE": str(PATIENCE)},
        cwd=processes.directory, capture_output=True, text=True, check=False, timeout=900,
    )  # fmt: skip
    lines = done.stdout.splitlines()
    passed = sum(line.startswith("PASS") for line in lines)
    assert passed >= 34 and lines[passed:] == [f"{passed} passed, 0 failed"], done.stdout + done.stderr[-3000:]
