"""The Makefile lists its targets, and builds plainly."""

import re

import pytest

from tooling.make import make


def output(program, *words):
    done = make(program, *words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_help_lists_the_targets(program):
    targets = [line.split()[0] for line in output(program, "help").splitlines()]
    assert {"cluster", "test"} <= set(targets)


@pytest.mark.parametrize("target", ["cluster", "dist"])
def test_a_target_builds_with_the_plain_flags_of_make_build(program, target):
    def flags(name):
        [found] = re.findall(r"swift-build\.sh (.*)", output(program, "--dry-run", name, "PROGRAMS="))
        return found.split()

    assert flags(target) == flags("build")
    assert not {"-Xfrontend", "-Xllvm"} & set(flags(target))
