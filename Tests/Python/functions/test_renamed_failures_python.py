"""A run that is not strict outlives the class of a step's failure, unless its code could notice the loss."""

import sys
import types

import pytest
import raftoral
from raftoral._replay import catchers
from raftoral._wire import values

from functions.memory_history import History, decide

SHOP = """
import contextlib, logging, renamed_shop
from raftoral import Failed, StepFailed

class Refused(Failed, ConnectionError): ...
Alias, KINDS, log = Refused, (KeyError, Refused), logging.getLogger("shop")

class Judge:
    def is_final(self, error): return isinstance(error, Refused)
judge = Judge()

@contextlib.contextmanager
def forgiving():
    try: yield
    except Refused: pass

def charge():
    if log:
        raise Refused("no")
    from renamed_shop import Declined
    raise Declined

async def work(ctx):
    with contextlib.nullcontext():
        try:
            await ctx.step(charge)
        except KeyError:
            return "caught"
        except StepFailed as error:
            log.warning("%r", error, exc_info=error)
            return [error.type, error.message, isinstance(error, ConnectionError)]
"""
CLASSES = '[["renamed_shop", "Declined", true], ["builtins", "ConnectionError", false], ["builtins", "OSError", false]]'
SOURCE = f'raftoral/class {{"classes": {CLASSES}, "fields": {{"code": "plain"}}}}'


@pytest.fixture
def outcome(monkeypatch):
    def run(old="", new="", strict=False):
        monkeypatch.setitem(sys.modules, "renamed_shop", shop := types.ModuleType("renamed_shop"))
        exec(SHOP.replace(old, new), vars(shop))  # noqa: S102
        history = History("work", "runs")
        assert decide(history, shop.work, strict) is None
        failure = {"message": "no", "source": SOURCE, "application_failure_info": {"type": "Declined", "details": values.pack(7)}}
        history.add("activity_task_failed", scheduled_event_id=history.steps.pop("charge#1"), failure=failure)
        if error := decide(history, shop.work, strict):
            assert isinstance(error, raftoral.UsageError) and "this process does not know" in str(error)
            return "stalls"
        return values.unpack(history.events[-1].workflow_execution_completed_event_attributes.result)

    return run


def test_only_a_strict_run_needs_a_class_that_nothing_catches(outcome):
    assert outcome() == ["Declined", "no", True]
    assert outcome(strict=True) == "stalls"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        *(("except KeyError", f"except {name}") for name in ("Refused", "Alias", "KINDS", "renamed_shop.Alias")),
        *(("contextlib.nullcontext()", block) for block in ("forgiving()", "contextlib.suppress(Refused)")),
        *(("error.message", read) for read in ("judge.is_final(error)", "getattr(error, 'code', 0)", "hasattr(error, 'retry')")),
        ("    with contextlib.nullcontext()", "    from renamed_shop import Refused as No\n    with contextlib.suppress(No)"),
    ],
)
def test_code_that_could_take_another_branch_stalls(outcome, old, new):
    assert outcome(old, new) == "stalls"


def test_a_search_that_reaches_its_limit_stalls(outcome, monkeypatch):
    monkeypatch.setattr(catchers, "OBJECT_COUNT_MAX", 1)
    assert outcome() == "stalls"
