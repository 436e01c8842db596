"""The `temporal` command line prints for a node what it printed for the development server of temporal.io."""

import fnmatch
import subprocess
import sys

from support.reference_data import reference_folder

# The cases that differ, by reason: patterns for their names.
DIFFERENT = {
    "was recorded with a server that had the feature turned off": ["pause"],
    "shows capabilities that we do not have": ["cluster-system-json", "namespace-describe-json", "namespace-list-json"],
    "shows the stores, failover versions or partitions of Temporal's server": [
        "cluster-describe", "cluster-describe-json", "cluster-list", "queue-partitions",
    ],
    "our lists also have the first run, and the history size of running workflows": ["list-json"],
    "has the build ids of polls, which SDKs send in full only to servers that version by build ids": ["show-json"],
    "Temporal's server still calls the run running that has ended": ["schedule-recent-json"],
    "prints another form if an activity starts and ends in the same millisecond": ["trace"],
}  # fmt: skip


def test_cases(processes):
    folder = reference_folder("temporal")
    node = processes.node("--bootstrap").wait_until_running()
    patterns = [pattern for patterns in DIFFERENT.values() for pattern in patterns]
    names = [path.stem for path in (folder / "cli-reference").glob("*.txt")]
    names = [name for name in names if not any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)]
    assert len(names) >= 130
    command = [sys.executable, folder / "cli_cases.py", "--address", node.address, "--compare", folder / "cli-reference"]
    done = subprocess.run(
        [*command, "--seconds", "60", "--only", f"^({'|'.join(names)})$"],
        cwd=processes.directory, capture_output=True, text=True, check=False, timeout=900,
    )  # fmt: skip
    failures = [line for line in done.stdout.splitlines() if not line.startswith("PASS")]
    assert failures == [f"{len(names)} passed, 0 failed"], done.stderr[-3000:]
