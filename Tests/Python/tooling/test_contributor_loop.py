"""The scripts behind `make test` and `make quick` report every failure, and tests that run beside each other share no port."""

import json
import re
import subprocess
import sys

import pytest

from support.nodes import PATIENCE, free_port
from support.reference_data import REPOSITORY
from tooling.make import make

# In place of the test program: two classes, of which the second does what a test says.
TEST_PROGRAM = """#!/bin/bash
summary() {{ printf "Test Suite 'Selected tests' $1 at 2026-01-01 00:00:00.000\\n\\t Executed $2 in 0.1 (0.1) seconds\\n"; }}
case $1 in
    --list-tests) printf 'Listing 3 tests in debug.xctest:\\n\\nM.Good/testA\\nM.Good/testB\\nM.Other/testC\\n' ;;
    M.Good) summary passed '2 tests, with 1 test skipped and 0 failures (0 unexpected)' ;;
    M.Other) echo 'output of the class'; {other} ;;
esac
"""
PASSES = "summary passed '1 test, with 0 failures (0 unexpected)'"


def run(*command):
    return subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False, timeout=PATIENCE)


def xctest(folder, other):
    program = folder / "tests"
    program.write_text(TEST_PROGRAM.format(other=other))
    program.chmod(0o755)
    return run(sys.executable, "scripts/testing/xctest.py", program, folder / "logs")


def test_the_summary_of_xctest_is_the_sum_of_the_classes(tmp_path):
    done = xctest(tmp_path, PASSES)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Executed 3 tests, with 1 test skipped and 0 failures (0 unexpected) in " in done.stdout.splitlines()[-1]


@pytest.mark.parametrize("other, problem", [
    ("summary failed '1 test, with 2 failures (1 unexpected)'; exit 1", "2 failures"),
    ("kill -KILL $$", "its process was ended by signal 9 and reported 0 of 1 test"),
    ("exit 0", "its process exited with 0 and reported 0 of 1 test"),
    (f"{PASSES}; exit 3", "its process exited with 3 and reported 1 of 1 test"),
])
def test_a_class_that_fails_crashes_or_ends_early_fails_the_run(tmp_path, other, problem):
    done = xctest(tmp_path, other)
    assert done.returncode == 1
    assert "output of the class\n" in done.stdout and f"FAILED M.Other: {problem}\n" in done.stdout
    assert "Test Suite 'All tests' failed" in done.stdout


@pytest.mark.parametrize("front, back, outcomes", [
    ("true", "true", ["passed", "passed", "passed"]),
    ("false", "true", ["FAILED", "passed", "FAILED"]),
    ("true", "false", ["passed", "FAILED", "FAILED"]),
    ("true", "kill -KILL $BASHPID", ["passed", "FAILED", "FAILED"]),
])
def test_a_part_that_fails_in_the_foreground_or_the_background_fails_the_whole(tmp_path, front, back, outcomes):
    done = run("bash", "-uc", f"""
        . scripts/testing/parts.sh; part_logs={tmp_path}
        back() {{ echo output of back >&2; {back}; }}
        start_part back back; part front {front}; finish_part back; table; exit $failed""")
    assert re.findall(r"^(?:front|back|all) +(\w+) +\d+ +\d+$", done.stdout, re.MULTILINE) == outcomes, done.stdout + done.stderr
    assert "── back\noutput of back\n" in done.stdout
    assert done.returncode == ("FAILED" in outcomes)


@pytest.mark.parametrize("words, problem", [
    ((), "MODULE is missing"), (("MODULE=Engin",), "there is no folder Tests/Swift/EnginTests"),
])
def test_make_quick_names_the_modules_when_it_gets_none_of_them(program, words, problem):
    done = make(program, "quick", *words)
    assert done.returncode != 0 and problem in done.stderr
    assert {"Engine", "Raft"} <= set(done.stderr.split())


@pytest.mark.parametrize("module", ["Base", "Raftoral"])
def test_make_quick_needs_no_swift_package(tmp_path, module):
    done = run("env", f"RAFTORAL_QUICK={module}", "swift", "package", "--disable-default-traits", "--scratch-path", tmp_path, "dump-package")
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["dependencies"] == []


@pytest.mark.parametrize("variants, expected", [("", {"cached"}), ("all", {"cached", "uncached"})])
def test_further_variants_run_only_on_request(variants, expected):
    done = run(
        "env", f"RAFTORAL_VARIANTS={variants}", sys.executable, "-m", "pytest", "-q", "--collect-only",
        "Tests/Python/functions/test_lease_cases.py")
    assert set(re.findall(r"\b(?:un)?cached\b", done.stdout)) == expected, done.stdout + done.stderr


def test_another_process_does_not_get_a_port_that_was_given_out():
    port = free_port()
    asks = f"import sys; sys.path = {sys.path!r}; from support import nodes; print(nodes._reserve({port}))"
    assert run(sys.executable, "-c", asks).stdout == "False\n"
