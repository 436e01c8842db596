"""The options of pytest set the sizes of tests, and no setting is ignored."""

import subprocess
import sys

import pytest

from support import run_options
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY
from tooling.make import make


def collect(*words, variable="RAFTORAL_VARIANTS="):
    command = ["env", variable, sys.executable, "-m", "pytest", "-q", "--collect-only", __file__, *words]
    return subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False, timeout=PATIENCE)


@pytest.mark.parametrize(("is_full", "scale", "expected"), [(False, 1, 10), (True, 1, 200), (True, 0.5, 100), (True, 0.001, 10)])
def test_a_size_is_scaled_but_never_below_the_usual_one(monkeypatch, is_full, scale, expected):
    monkeypatch.setattr(run_options, "IS_FULL", is_full)
    monkeypatch.setattr(run_options, "SCALE", scale)
    assert run_options.size(10, full=200) == expected


def test_the_options_arrive_and_are_printed():
    words = ["--full", "--scale=0.5", "--seed=0", "--with=spread", "--with=python=3.12"]
    assert " ".join(words) in collect(*words).stdout


@pytest.mark.parametrize(
    ("word", "message"),
    [("--scale=2", "needs --full"), ("--with=spred", "'spred' is none of these"), ("--with=page=", "'page=' is none of these")],
)
def test_an_option_without_effect_is_refused(word, message):
    done = collect(word)
    assert done.returncode == pytest.ExitCode.USAGE_ERROR and message in done.stderr


def test_a_variable_that_no_test_reads_is_refused_by_name():
    done = collect(variable="RAFTORAL_KILL_ROUNDS=500")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR and "unset RAFTORAL_KILL_ROUNDS" in done.stderr


@pytest.mark.parametrize(("target", "variable"), [("stress", "ROUNDS"), ("bench", "RAFTORAL_BENCH_SECONDS")])
def test_make_refuses_a_size_that_it_would_ignore(program, target, variable):
    done = make(program, target, f"{variable}=500")
    assert done.returncode != 0 and variable in done.stderr and "SCALE=" in done.stderr
