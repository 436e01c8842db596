"""What the official Python SDK sees of a node is what it saw of the development server of temporal.io, and the histories have the
same events."""

import os
import subprocess
import sys

import pytest

from sharding.groups import entry_node
from support.reference_data import reference_folder

# Says what this server cannot do yet, which the reference can.
DIFFERENT = {"connection"}


@pytest.mark.long
def test_scenarios(processes):
    folder = reference_folder("temporal")
    node = entry_node(processes)
    names = sorted({path.stem for path in (folder / "reference").glob("*.json")} - DIFFERENT)
    # Sandboxed workflows import their modules anew each time.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    command = [sys.executable, folder / "scenarios.py", "--address", node.address, "--compare", folder / "reference"]
    done = subprocess.run(
        [*command, "--level", "full", "--only", ",".join(names)],
        cwd=processes.directory, env=environment, capture_output=True, text=True, check=False,
        timeout=900,
    )  # fmt: skip
    assert f"{len(names)} passed, 0 failed" in done.stdout, done.stdout[-3000:]
