"""Conformance cases: how deeply arguments and states may be nested."""

import json

import pytest
import raftoral
from raftoral._wire.names import VALUE_DEPTH_MAX

from functions import banks as fixtures
from functions.banks import SWIFT, add
from functions.pauses import await_pause
from functions.sites import failure, needs_raftoral, result

pytestmark = needs_raftoral
bank, banks, language = fixtures.bank, fixtures.banks, fixtures.language
of_functions = pytest.mark.not_for(*SWIFT, reason="the node limits the depth of messages and answers only for durable functions")
EXCESS = f"nested more than {VALUE_DEPTH_MAX} levels"


def nested(depth):
    """Brackets and escapes within a string do not count."""
    return json.loads("[" * depth + json.dumps('\\"[{' * 300 + "\\") + "]" * depth)


@of_functions
def test_an_argument_at_the_limit_arrives_and_a_deeper_one_is_refused(bank):
    @raftoral.App(bank.queue).function
    async def own(ctx, value):
        """A remote function could be a workflow of Temporal."""

    holder = bank.hold("signal")
    deep = nested(VALUE_DEPTH_MAX + 1)
    requests = [
        lambda: bank.client.start(own, deep),
        lambda: bank.invoke("do", "signal", deep),
        lambda: holder.signal("go", deep),
        lambda: holder.update("go", deep),
        lambda: holder.query("go", deep),
    ]
    for request in requests:
        with pytest.raises(raftoral.CallError, match=EXCESS) as raised:
            request()
        assert raised.value.code == "INVALID_ARGUMENT"
    holder.signal("go", nested(VALUE_DEPTH_MAX - 1))
    assert result(holder) == [nested(VALUE_DEPTH_MAX - 1)]
    assert bank.do("signal", ["size", nested(VALUE_DEPTH_MAX - 2)]) == [1]


@of_functions
def test_a_deep_answer_to_a_paused_step_is_refused(bank):
    await_pause(bank, run := bank.begin("answer", ["step", "down"]), "OSError" if bank.language == "python" else "Error")
    [step] = run.describe().steps
    with pytest.raises(raftoral.CallError, match=EXCESS):
        run.complete_step(step.pause, nested(VALUE_DEPTH_MAX + 1))
    run.complete_step(step.pause, None)
    assert result(run) == [None]


@pytest.mark.parametrize("depth", [
    VALUE_DEPTH_MAX + 1, 300, pytest.param(100_000, marks=pytest.mark.not_for(*SWIFT, reason="such a value overflows the stack of `Codable`")),
])  # fmt: skip
def test_a_state_beyond_the_limit_fails_its_call_and_frees_the_key(bank, depth):
    key = f"state-{depth}"
    bank.do(key, ["nest", VALUE_DEPTH_MAX], add(1))
    error = failure(bank.begin(key, add(10), ["nest", depth]))
    assert error.type == "BadState" and "nested" in str(error)
    assert bank.do(key, add(100)) == [101]
