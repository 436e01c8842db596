"""A strict run never loses a stored field that it could read."""

import dataclasses
import itertools
from collections import namedtuple

import pytest
from pydantic import create_model
from raftoral import _values as values
from raftoral._errors import Unfit
from raftoral._values.rules import LENIENT, STRICT
from typing_extensions import TypedDict

from functions import memory_history
from functions.generated_values import History

KINDS = {
    "model": lambda fields: create_model("Plan", __config__={"frozen": True}, **fields),
    "dataclass": lambda fields: dataclasses.make_dataclass("Plan", fields.items(), frozen=True),
    "typed": lambda fields: TypedDict("Plan", fields),
    "tuple": lambda fields: namedtuple("Plan", fields),
}


def releases(kind):
    return KINDS[kind]({"n": int, "discount": int}), KINDS[kind]({"n": int})


def replayed(rules, packed, first, second):
    rules.step_result("it", packed, first, history := History())
    history.is_replaying = True
    return rules.step_result("it", packed, second, history)


@pytest.mark.parametrize("kind", KINDS)
def test_a_removed_field_stalls_until_it_is_retired(kind):
    for holder, is_foreign in itertools.product([list] if kind == "typed" else [list, set], {False, kind != "tuple"}):
        old, new = releases(kind)
        value, rest = holder([old(n=1, discount=5)]), holder([new(n=1)])
        packed = values.pack(value) if is_foreign else STRICT.pack(value, holder[old], "it")
        with pytest.raises(Unfit, match="discount"):
            replayed(STRICT, packed, holder[old], holder[new])
        assert replayed(LENIENT, packed, holder[old], holder[new]) == rest
        # Code that is the first to read it ignores a further key of plain JSON, but no field that an instance has set.
        if is_foreign or kind == "typed":
            assert replayed(STRICT, packed, holder[new], holder[new]) == rest
        elif kind != "tuple":
            with pytest.raises(Unfit, match="discount is set"):
                replayed(STRICT, packed, holder[new], holder[new])
        if kind != "typed":
            new.__retired_fields__ = ("discount",)
            assert replayed(STRICT, packed, holder[old], holder[new]) == rest


def test_a_member_that_the_run_never_saw_excuses_no_namesake():
    plan, packed = releases("model")[1], values.pack({"id": 1, "plan": {"n": 2, "id": 3}})
    old = create_model("Order", id=int, plan=plan)
    assert replayed(STRICT, packed, old, create_model("Renamed", id=int, plan=plan)).id == 1
    with pytest.raises(Unfit, match="value.id"):
        replayed(STRICT, packed, old, create_model("Order", plan=plan))


def test_a_signal_that_loses_a_field_stalls_until_the_rollback():
    (old, new), history = releases("model"), memory_history.History("work", "runs")

    def deploy(plan):
        async def work(ctx):
            await ctx.receive("plan", plan)
            await ctx.receive("go")

        return memory_history.decide(history, work, True)

    history.signal("plan", {"n": 1, "discount": 5, "foreign": None})
    assert deploy(old) is None
    assert "__retired_fields__" in str(deploy(new))
    assert deploy(old) is None
