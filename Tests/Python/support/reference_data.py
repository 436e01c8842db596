"""Reference data that is not part of this repository: `scripts/testing/reference-data.sh` knows where it is."""

import pathlib
import subprocess

import pytest

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]


def reference_folder(name):
    """The folder of that name. Without it the test is skipped, or fails where the data is required."""
    script = REPOSITORY / "scripts/testing/reference-data.sh"
    found = subprocess.run([script, name], capture_output=True, text=True, check=False)
    if found.returncode == 0:
        return pathlib.Path(found.stdout.strip())
    message = found.stderr.strip()
    if found.returncode == 1:
        pytest.skip(message)
    pytest.fail(message)
