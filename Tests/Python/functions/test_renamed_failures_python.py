"""A replay that does not find the class of a step's failure stalls, because another `except` clause could catch it."""

import sys
import types

import pytest
from raftoral import _values as values
from raftoral._values.rules import FORMAT_2, LENIENT, STRICT

from functions.memory_history import History, decide

SHOP = """
from raftoral import Failed

class Refused(Failed, ConnectionError): ...

async def work(ctx):
    try:
        await ctx.step(int)
    except Refused as error:
        return [error.type, error.code, isinstance(error, ConnectionError)]
"""
CLASSES = '[["renamed_shop", "Declined", true], ["builtins", "ConnectionError", false], ["builtins", "OSError", false]]'
SOURCE = f'raftoral/class {{"classes": {CLASSES}, "fields": {{"code": "plain"}}}}'


@pytest.mark.parametrize("rules", [STRICT, LENIENT, FORMAT_2], ids=lambda rules: str(rules.flags))
def test_a_renamed_class_stalls_until_it_has_an_alias(monkeypatch, rules):
    monkeypatch.setitem(sys.modules, "renamed_shop", shop := types.ModuleType("renamed_shop"))
    exec(SHOP, vars(shop))  # noqa: S102
    history = History("work", "runs", rules)
    assert decide(history, shop.work) is None
    failure = {"message": "no", "source": SOURCE, "application_failure_info": {"type": "Declined", "details": values.pack(7)}}
    history.add("activity_task_failed", scheduled_event_id=history.steps.pop("int#1"), failure=failure)
    assert "keep its former name there as an alias" in str(decide(history, shop.work))
    shop.Declined = shop.Refused
    assert decide(history, shop.work) is None
    assert values.unpack(history.events[-1].workflow_execution_completed_event_attributes.result) == ["Declined", 7, True]
