"""The options of a run of pytest. conftest.py sets them before any test is imported."""

import argparse
import math
import os
import random

import pytest

# What `--with` accepts. A form with `=` needs a value.
CHOICES = {
    "standbys": "test_everything.py promotes standbys",
    "splits": "test_everything.py splits groups",
    "spread": "the tests of Temporal's API use a namespace in three groups",
    "reference": "durable functions run on Temporal's server",
    "library": "durable functions use grpcio and node:http2",
    "record": "adds the recorded histories of durable functions that are missing",
    **dict.fromkeys(["python", "python=", "nodejs", "nodejs=", "bun", "deno", "minified"], "a runtime of functions/runtimes.py"),
    **dict.fromkeys(["Go", "TypeScript", "Java"], "the tutorial's worker in this language, which downloads its SDK"),
    "shrink": "the contract's suite shortens each random case that breaks a rule",
    "programs=": "the number of random programs for each runtime in the contract's suite",
    "sdk=": "a folder with another package `raftoral`, for the workers of the contract's suite",
    "scenarios=": "patterns of the scenarios that test_import_scenarios.py moves, separated by commas",
    "page=": "a folder with the files of the web UI",
    "pictures=": "a folder in which test_page_functions.py saves pictures of the web UI",
    "go-worker=": "a built program of Tests/Programs/GoWorker",
    "collector=": "the command of another worker for test_stale_caches.py",
    "seaweedfs=": "the program `weed`, as the server of S3",
    "temporal=": "another release of the program `temporal`, as Temporal's server",
    "previous=": "the program of the previous release",
    "older=": "the program of a release whose clusters are stopped for an upgrade",
    "release=": "the commit whose data record_release.py records",
    "debian=": "a tree of Debian, for Tests/Python/deployments",
    "debian-for-swift=": "the same with what the toolchain needs",
}
# Scripts and XCTest read these, too. Any other would be ignored, or would steer the program under test.
VARIABLES = {"RAFTORAL_TESTDATA", "RAFTORAL_TESTDATA_REQUIRED", "RAFTORAL_VARIANTS", "RAFTORAL_CLUSTER"}

IS_FULL = False
SCALE = 1.0
SEED: int | None = None
WITH: list[str] = []


def size(usual: int, full: int) -> int:
    """A count or a time of a test. No scale makes it smaller than in `make test-all`."""
    return max(usual, round(full * SCALE)) if IS_FULL else usual


def seed(usual: int | None = None) -> int:
    """That of `--seed`. Otherwise a random one, unless `make test-all` has a usual one and the size is not full."""
    if SEED is not None:
        return SEED
    return random.SystemRandom().randrange(1, 1 << 32) if IS_FULL or usual is None else usual


def value(name: str) -> str | None:
    """What follows `--with=NAME=`."""
    assert f"{name}=" in CHOICES, name
    return next((word.partition("=")[2] for word in reversed(WITH) if word.startswith(f"{name}=")), None)


def _choice(word: str) -> str:
    name, sign, text = word.partition("=")
    if name + sign not in CHOICES or (sign and not text):
        listed = "".join(f"\n  {form:<18} {meaning}" for form, meaning in CHOICES.items())
        raise argparse.ArgumentTypeError(f"'{word}' is none of these. A value must follow '='.{listed}")
    return word


def declare(parser: pytest.Parser) -> None:
    group = parser.getgroup("raftoral", "the tests of Raftoral")
    group.addoption("--full", action="store_true", help="the sizes and the further tests of a release check")
    group.addoption("--scale", type=float, metavar="FACTOR", help="multiplies the sizes of --full")
    group.addoption("--seed", type=int, help="repeats the random choices of a run, but not its timing")
    group.addoption(
        "--with", action="append", default=[], type=_choice, dest="choices", metavar="NAME[=VALUE]",
        help=f"another setup; may be repeated: {', '.join(CHOICES)}. support/run_options.py describes them",
    )  # fmt: skip


def read(config: pytest.Config) -> None:
    global IS_FULL, SCALE, SEED, WITH
    if unknown := sorted(name for name in os.environ if name.startswith("RAFTORAL_") and name not in VARIABLES):
        raise pytest.UsageError(f"unset {', '.join(unknown)}: the tests take the options --full, --scale, --seed and --with instead")
    given = config.option
    if given.scale is not None and not (given.full and 0 < given.scale < math.inf):
        raise pytest.UsageError("--scale needs --full, and a factor above 0")
    IS_FULL, SCALE, SEED, WITH = given.full, given.scale or 1.0, given.seed, given.choices


def words() -> list[str]:
    """The options that repeat this run."""
    sizes = ["--full", f"--scale={SCALE:g}"] if IS_FULL else []
    return [*sizes, *([] if SEED is None else [f"--seed={SEED}"]), *(f"--with={word}" for word in WITH)]
