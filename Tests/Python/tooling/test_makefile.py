"""The Makefile lists few targets, keeps the released ones, and builds plainly."""

import re

import pytest

from tooling.make import RELEASED_TARGETS, make, names_in


def output(program, *words):
    done = make(program, *words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_help_lists_at_most_25_targets(program):
    targets = [line.split()[0] for line in output(program, "help").splitlines()]
    assert {"cluster", "test"} <= set(targets) and len(targets) <= 25


def test_every_released_target_still_has_its_commands(program):
    for target in sorted(RELEASED_TARGETS):
        commands = output(program, "--dry-run", target)
        assert commands and "Nothing to be done" not in commands, target
        # A pattern rule accepts any name.
        for kind, name in re.findall(r"(bench|stress) NAME=(\S+)", commands):
            assert name in names_in(kind), target


@pytest.mark.parametrize("target", ["cluster", "dist"])
def test_a_target_builds_with_the_plain_flags_of_make_build(program, target):
    def flags(name):
        [found] = re.findall(r"swift-build\.sh (.*)", output(program, "--dry-run", name, "PROGRAMS="))
        return found.split()

    assert flags(target) == flags("build")
    assert not {"-Xfrontend", "-Xllvm"} & set(flags(target))
