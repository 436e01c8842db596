"""Finds the server that the wheel for Linux includes. It must import on every Python."""

from importlib.metadata import distributions
from pathlib import Path


def program() -> str:
    """The path of the program `raftoral`, whether or not its folder is on PATH."""
    for package in distributions(name="raftoral"):
        for file in package.files or []:
            if file.name == "raftoral":
                return str(Path(file.locate()).resolve())
    raise FileNotFoundError("this raftoral package does not include the server: install the wheel for Linux")
