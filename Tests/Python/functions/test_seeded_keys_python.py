"""The keys of a child and a next run with a set in their arguments, after a reset to the first workflow task."""

import subprocess

import pytest

from functions.sites import interpreter

# Prints the keys of 2 generations. Its arguments are the headers of the first start.
PROGRAM = """
import sys, raftoral
from functions.memory_history import Decider, History

app = raftoral.App("runs")

@app.function
async def parent(ctx, _=None):
    await ctx.child(parent, set("abcdefgh"))

@app.function
async def chain(ctx, _=None):
    ctx.continue_as_new(set("abcdefgh"))

for name in "parent", "chain":
    header = {"fields": {field: {} for field in sys.argv[1:]}}
    for generation in range(2):
        history, commands = History(name, "runs"), []
        started = history.events[0].workflow_execution_started_event_attributes
        started.MergeFrom(type(started)(header=header, parent_initiated_event_id=generation))
        history.apply = commands.append
        with Decider(app) as decider:
            assert history.decide(decider) is None
        header = getattr(commands[-1], commands[-1].WhichOneof("attributes")).header
        print(header.fields["raftoral-keys"].data)
"""


def keys(seed, *headers, packages=None):
    return subprocess.check_output(["env", f"PYTHONHASHSEED={seed}", *interpreter("python", packages), "-c", PROGRAM, *headers])


@pytest.mark.parametrize("language", ["python"])
@pytest.mark.parametrize("seed", [0, 7])
def test_a_fixed_seed_keeps_the_released_keys(packages, seed):
    assert keys(seed) == keys(seed, packages=packages)


def test_random_seeds_agree_and_a_start_with_the_header_needs_no_seed():
    assert keys("random") == keys("random") == keys(7, "raftoral-format-2")
