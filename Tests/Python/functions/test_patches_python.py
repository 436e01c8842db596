"""Deploys and rollbacks between the stages of a patch that changes only a value."""

import itertools

import pytest
from raftoral._values.rules import FORMAT_2, LENIENT, STRICT

from functions.memory_history import History, decide

PRICES = {
    "old": lambda ctx: 100,
    "patched": lambda ctx: 120 if ctx.patched("tax") else 100,
    "deprecated": lambda ctx: ctx.deprecate_patch("tax") or 120,
    "removed": lambda ctx: 120,
}
STALLS = [("patched", "old"), ("patched", "removed"), ("old", "deprecated"), ("removed", "deprecated")]
CONTINUES = [*itertools.pairwise(PRICES), ("deprecated", "patched"), ("deprecated", "deprecated")]


@pytest.mark.parametrize("rules", [STRICT, LENIENT, FORMAT_2], ids=lambda rules: str(rules.flags))
@pytest.mark.parametrize("stages", STALLS + CONTINUES, ids="-".join)
def test_a_new_run_keeps_its_value_or_stalls(stages, rules):
    history, prices = History("work", "runs", rules), set()

    def deploy(stage):
        async def work(ctx):
            prices.add(PRICES[stage](ctx))
            await ctx.receive("go")

        return decide(history, work)

    assert deploy(stages[0]) is None
    error = deploy(stages[1])
    assert "patch 'tax'" in str(error) if rules is not FORMAT_2 and stages in STALLS else error is None
    assert stages in STALLS or len(prices) == 1
    assert deploy(stages[0]) is None
