"""Older code that is the first to read a value must not ignore a field that newer code has set."""

import pytest
import raftoral
from raftoral import _values as values
from raftoral._errors import Unfit
from raftoral._values.rules import FORMAT_2, FORMAT_2_STRICT, LENIENT, STRICT, UNKNOWN

from functions import memory_history
from functions.class_kinds import KINDS
from functions.generated_values import History
from functions.loops import Loop
from functions.state_changes import model

MAKERS = KINDS | {"model": lambda name, **fields: model(name, **fields)}


@pytest.mark.parametrize("make", MAKERS.values(), ids=MAKERS)
@pytest.mark.parametrize("is_own", [True, False])
def test_a_set_field_does_not_fit_a_class_of_the_same_name_that_lacks_it(make, is_own):
    def read(value, hint, rules=STRICT):
        packed = rules.pack([value], list[type(value)] if is_own else UNKNOWN, "it")
        return rules.take(packed.payloads[0], list[hint], "it", History(), "it", is_own)[0]

    old, new, other = make("Refund", order=(str, "")), *(make(name, order=(str, ""), partial=(int, 0)) for name in ("Refund", "Request"))
    with pytest.raises(Unfit, match="value.partial is set"):
        read(new(order="a", partial=20), old)
    for value in new(order="a"), other(order="a", partial=20), {"order": "a", "partial": 20}:
        assert read(value, old) == old(order="a")
    for rules in FORMAT_2, FORMAT_2_STRICT, LENIENT:
        assert read(new(order="a", partial=20), old, rules) == old(order="a")
    old.__retired_fields__ = ("partial",)
    assert read(new(order="a", partial=20), old) == old(order="a")


@pytest.mark.parametrize("source", ["input", "signal", "child"])
def test_a_run_waits_for_the_code_that_has_the_field(source):
    history, old, new = Loop(), model("Refund", order=str), model("Refund", order=str, partial=(int, 0))
    sent = memory_history.payloads(new(order="a", partial=20))

    def deploy(cls):
        async def given(ctx, refund: cls) -> int:
            return refund.partial

        async def work(ctx) -> int:
            child = raftoral.App("other").remote("child", queue="other", type=cls)
            return (await (ctx.receive("refund", cls) if source == "signal" else ctx.child(child))).partial

        return memory_history.decide(history, given if source == "input" else work)

    if source == "input":
        history.events[0].workflow_execution_started_event_attributes.input.CopyFrom(sent)
    elif source == "signal":
        history.add("workflow_execution_signaled", signal_name="refund", input=sent)
    else:
        assert deploy(old) is None
        history.ends.pop()(result=sent)
    # The first task only records that a signal does not fit.
    assert "does not fit" in str(deploy(old) or deploy(old))
    assert deploy(new) is None
    assert values.unpack(history.events[-1].workflow_execution_completed_event_attributes.result) == 20


@pytest.mark.parametrize("step", [1, -1], ids=["deploy", "rollback"])
@pytest.mark.parametrize("count", [380, 450])
def test_a_map_keeps_its_batches_if_an_unset_field_changes_the_sizes(step, count):
    def deploy(cls):
        async def work(ctx):
            await ctx.map(raftoral.App("other").remote("child", queue="other"), [cls(text="t" * 1_100)] * count, limit=1)

        return memory_history.decide(history, work, payload_bytes=2 << 20)

    history = Loop()
    assert [deploy(cls) for cls in [model("Line", text=str), model("Line", text=str, note=(str, "n" * 200))][::step]] == [None] * 2
