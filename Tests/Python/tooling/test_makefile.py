"""The Makefile lists its targets, and builds plainly."""

import json
import re
import subprocess

import pytest

from support.reference_data import REPOSITORY
from tooling.make import make


def output(program, *words):
    done = make(program, *words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_help_lists_the_targets(program):
    targets = [line.split()[0] for line in output(program, "help").splitlines()]
    assert {"cluster", "test"} <= set(targets)


@pytest.mark.parametrize("words, build", [
    ("cluster", "quick"), ("failover", "quick"), ("simulate", "checked"), ("build", "release"), ("dist", "release"),
    ("packages", "release"), ("cluster BUILD=release", "release"),
])
def test_a_target_uses_one_of_the_builds_without_further_flags(program, words, build):
    [found] = re.findall(r"swift-build\.sh (.*)", output(program, "--dry-run", *words.split(), "PROGRAMS="))
    assert re.fullmatch(rf"{build} --product raftoral(-sim)?", found)


@pytest.mark.parametrize("words, runs", [
    ("test", ["first quick"]), ("test-all", ["first checked", "rest checked"]),
    ("test test-all BUILD=checked", ["first checked", "rest checked"]),
])
def test_no_tier_of_tests_runs_twice(program, words, runs):
    assert re.findall(r"test\.sh (\w+ \w+)", output(program, "--dry-run", *words.split())) == runs


@pytest.mark.parametrize("is_checked, expected", [(False, set()), (True, {"-Osize"})])
def test_all_modules_of_the_product_have_one_level_of_optimization(tmp_path, is_checked, expected):
    command = ["env", *["RAFTORAL_CHECKED=1"] * is_checked, "swift", "package", "--disable-default-traits", "--scratch-path", tmp_path]
    targets = json.loads(subprocess.check_output([*command, "dump-package"], cwd=REPOSITORY))["targets"]
    flags = {
        target["name"]: {flag for setting in target["settings"] for flag in setting["kind"].get("unsafeFlags", {}).get("_0", [])}
        for target in targets
        if re.match(r"Sources/(?!7-Simulation)", target["path"]) and target["settings"]
    }
    assert len(flags) > 40 and flags == dict.fromkeys(flags, expected)
