"""Unchanged code finishes the runs that a release has begun, with the results, the steps and the keys that the release gave."""

import json
import subprocess
import tarfile

import pytest

from compatibility import unfinished_runs, unfinished_swift
from compatibility.release_folders import REFERENCE_RELEASES
from compatibility.releases import RELEASES
from functions.sites import PYTHON, node_command
from support.nodes import PATIENCE, Processes
from support.reference_data import REPOSITORY, reference_folder

FOLDERS = sorted(RELEASES.glob("*/unfinished"))
RECORDINGS = [
    pytest.param(folder, name, id=f"{name}-{folder.parent.name}")
    for folder in FOLDERS
    for name, (_, file) in unfinished_runs.PROGRAMS.items()
    if (folder / file).exists()
]
# The script unpacks with the filter "fully_trusted". The Python of Debian 12 has no filters, and always unpacks in that way.
WITHOUT_FILTERS = """
import runpy, sys, tarfile
if not hasattr(tarfile, "data_filter"):
    extract = tarfile.TarFile.extractall
    tarfile.TarFile.extractall = lambda archive, path, filter: extract(archive, path)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""


def compare(found, path):
    for part, expected in json.loads(path.read_text()).items():
        assert found[part] == expected, part


@pytest.mark.parametrize("cache", [pytest.param(1000, id="cached"), pytest.param(0, id="uncached", marks=pytest.mark.variant)])
@pytest.mark.parametrize(("folder", "name"), RECORDINGS)
def test_functions_and_agents_end_as_in_their_release(processes, folder, name, cache):
    compare(unfinished_runs.finish(processes, folder, name, cache=cache), folder / f"{name}.json")


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.parent.name)
def test_swift_runs_end_as_in_their_release(program, processes, folder):
    services = Processes(unfinished_swift.program_of(folder, program), processes.directory)
    try:
        compare(unfinished_swift.finish(processes, services, folder), folder / "swift.json")
    finally:
        services.end_all()


@pytest.mark.parametrize("release", REFERENCE_RELEASES)
def test_the_functions_of_the_reference_data_end_as_in_their_release(program, tmp_path, release):
    reference = reference_folder("compat")
    node_command()
    with tarfile.open(package := tmp_path / "raftoral.tar", "w") as archive:
        for name in "package.json", "dist":
            archive.add(REPOSITORY / "SDKs/TypeScript" / name, f"package/{name}")
    variables = [f"RAFTORAL={program}", f"RAFTORAL_NPM={package}", f"TMPDIR={tmp_path}"]
    command = ["env", *variables, *PYTHON, "-c", WITHOUT_FILTERS, reference / "stored_functions.py", "check", reference / release]
    done = subprocess.run(command, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)
    assert done.returncode == 0 and "32 of 32 " in done.stdout, done.stdout + done.stderr
