"""A build says how many of its modules are done."""

import json
import os
import re
import signal
import sys

import pytest

from support.nodes import PATIENCE, Program, wait_for
from support.reference_data import REPOSITORY

# In place of `swift`. It starts one compiler after the other, and each runs until the test removes its file.
SWIFT = """#!/bin/bash
for module in $MODULES; do
    touch "$FOLDER/$module"
    bash -c 'while [ -e "$0" ] && ((SECONDS < {patience})); do sleep 0.05; done' "$FOLDER/$module" \\
        -emit-module-path "$BUILT/Modules/$module.swiftmodule"
done
exit 3
"""
BELOW = {
    "Base": ["CShims"], "Store": ["Base", "CShims"], "Other": ["Base", "CShims"], "the_program": ["Store", "Base", "CShims"],
    "BaseTests": ["Base", "CShims"],
}  # fmt: skip


@pytest.fixture
def built(tmp_path):
    folder = tmp_path / "with space"
    folder.mkdir()
    commands = {}
    for module in BELOW:
        source, output = folder / f"{module}.swift", folder / f"{module}.o"
        source.touch()
        commands[f"C.{module}"] = {"moduleName": module, "inputs": [{"name": str(source)}], "outputs": [{"name": str(output)}]}
    (folder / "description.json").write_text(json.dumps({"swiftCommands": commands, "targetDependencyMap": BELOW}))
    return folder


def progress(folder, built, modules, *arguments):
    """What the build says while it compiles each of these modules."""
    (folder / "swift").write_text(SWIFT.format(patience=PATIENCE))
    (folder / "swift").chmod(0o755)
    path = os.pathsep.join([str(folder), os.path.dirname(sys.executable), os.environ["PATH"]])
    variables = [f"PATH={path}", f"FOLDER={folder}", f"BUILT={built}", f"MODULES={modules}"]
    build = Program(["setsid", "env", *variables, "scripts/swift-build.sh", *arguments], REPOSITORY)
    said = []
    try:
        for module in modules.split():
            line = re.compile(rf"^build: \d+ s(?:, (.*) modules done)?, compiling {module}$", re.MULTILINE)
            said.append(wait_for(f"a line about {module}", lambda line=line: line.search(build.err.text))[1])
            (folder / module).unlink()
        assert build.wait() == 3 and build.out.text == ""
    finally:
        if build.is_running:
            os.killpg(build.process.pid, signal.SIGKILL)
        build.end()
    return said


@pytest.mark.parametrize("arguments, modules, expected", [
    ("--product the-program", "Base Store the_program", ["0 of 3", "1 of 3", "2 of 3"]),
    ("--target Store", "Base", ["0 of 2"]),
    ("--build-tests", "Base BaseTests Other", ["0 of 5", "1 of 5", "2 of 5"]),
    ("", "Base", ["0 of 4"]),
])
def test_the_total_is_what_was_asked_for(tmp_path, built, arguments, modules, expected):
    assert progress(tmp_path, built, modules, *arguments.split()) == expected


@pytest.mark.parametrize("changed, modules, expected", [
    ("Store", "Store the_program", ["3 of 5", "4 of 5"]),
    ("Other Store", "Other Store", ["2 of 5", "3 of 5"]),
    # As after a change of flags.
    ("", "Base Other", ["0 of 5", "1 of 5"]),
])
def test_modules_that_need_no_compiling_are_done(tmp_path, built, changed, modules, expected):
    for module in BELOW:
        (built / f"{module}.o").touch()
    for module in changed.split():
        os.utime(built / f"{module}.o", (0, 0))
    assert progress(tmp_path, built, modules, "--build-tests") == expected


def test_without_a_description_the_modules_are_still_named(tmp_path):
    assert progress(tmp_path, tmp_path, "Base") == [None]


def test_the_description_of_this_toolchain_is_understood(tmp_path, program):
    if not (program.parent / "Modules").exists():
        pytest.skip("the program is not in the folder of its build")
    [said] = progress(tmp_path, program.parent, "raftoral", "--product", "raftoral")
    done, total = map(int, said.split(" of "))
    assert done + 1 == total > 20
