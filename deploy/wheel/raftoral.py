"""Finds the program that this package has installed.

    await WorkflowEnvironment.start_local(dev_server_existing_path=raftoral.program())
    await WorkflowEnvironment.start_time_skipping(test_server_existing_path=raftoral.program())
"""

from importlib.metadata import files
from pathlib import Path


def program() -> str:
    """The path of the program `raftoral`, whether or not its folder is on PATH."""
    for file in files("raftoral") or []:
        if file.name == "raftoral":
            return str(Path(file.locate()).resolve())
    raise FileNotFoundError("the package raftoral has no program: install it again")
