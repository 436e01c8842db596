"""A replay that begins repeated work in another order, as a loop over a set does, stalls. Changed arguments need consent."""

import asyncio
import contextlib
import itertools
import uuid
from functools import partial
from types import SimpleNamespace

import pytest
import raftoral
import raftoral.testing
from raftoral._testing.strict import StrictWorker
from raftoral._values.rules import FORMAT_3_STRICT
from raftoral._wire.codec import convert
from raftoral._worker.runs import Runs

from functions.loops import CALLS, Loop, flip
from functions.memory_history import History, decide, payloads
from functions.sites import needs_raftoral
from support.nodes import PATIENCE


@pytest.mark.parametrize("kind", CALLS)
def test_each_other_order_of_the_past_stalls_before_a_repetition(kind):
    for first, count in itertools.product([(0, 1, 2), (5, 5, 7)], (1, 2, 3)):
        for second in set(itertools.permutations(first)):
            loop = Loop(kind)
            assert loop.advance(first, count) is None
            error = loop.advance(second)
            assert loop.is_closed == (first[:count] == second[:count]), (first, second, count, error)
            assert loop.is_closed or "a set" in str(error) and "id=" in str(error)


def test_the_repetition_is_not_sent_and_the_former_order_continues():
    loop = Loop()
    loop.advance([0, 1], 1)
    assert loop.advance([1, 0], 1) and not loop.steps
    assert loop.advance([0, 1]) is None and loop.is_closed


@pytest.mark.parametrize("kind", CALLS)
@pytest.mark.parametrize("old, new", [(range(5), range(10, 15)), ([1] * 5, [2] * 5), (range(5), [0] * 5)])
def test_deploys_and_rollbacks_of_other_arguments_continue(kind, old, new):
    loop = Loop(kind)
    assert [loop.advance(numbers, 2) for numbers in (old, new, old)] == [None] * 3 and loop.is_closed


@pytest.mark.parametrize("kind", CALLS)
@pytest.mark.parametrize("count, new", [(1, [1, 2, 3]), (1, [3, 2, 1, 0]), (2, [0, 2, 3]), (2, [0, 7])])
def test_without_consent_other_items_stall_before_any_effect(kind, count, new):
    loop = Loop(kind, allows=False)
    assert loop.advance(range(4), count) is None
    assert "allow_new_arguments" in str(loop.advance(new)) and not loop.steps and not loop.ends
    assert loop.advance(range(4)) is None and loop.is_closed


@pytest.mark.parametrize("kind", CALLS)
def test_without_consent_a_name_that_is_used_once_takes_other_arguments(kind):
    loop = Loop(kind, allows=False)
    assert [loop.advance([0], 1), loop.advance([1])] == [None] * 2 and loop.is_closed


class Email:
    @staticmethod
    def send(text: str) -> None: ...


class Sms:
    @staticmethod
    def send(text: str) -> None: ...


class Channel:
    def send(self, text: str) -> None: ...


class Fax(Channel): ...


def deploy(history: History, *bodies: object, allows: bool = False) -> BaseException | None:
    """One workflow task of code whose steps differ only in their bodies. The open steps end before it."""

    async def work(ctx: raftoral.Context) -> None:
        if allows:
            ctx.allow_new_arguments()
        for body in bodies:
            await ctx.step(body, "shipped")

    for step_id in list(history.steps):
        history.complete(step_id, payloads(None))
    return decide(history, work)


@pytest.mark.parametrize("allows", [False, True])
@pytest.mark.parametrize("bodies", [(Email.send, Sms.send), (partial(Email.send), partial(Sms.send)), (Channel().send, Fax().send)])
def test_swapped_bodies_of_one_name_stall_before_the_second_acts(bodies, allows):
    assert deploy(history := History("work", "runs"), *bodies) is None
    assert "body" in str(deploy(history, *reversed(bodies), allows=allows)) and not history.steps
    assert deploy(history, *bodies) is None and list(history.steps) == ["send#2"]


def test_another_body_of_a_repeated_name_needs_consent():
    assert deploy(history := History("work", "runs"), Email.send, Email.send) is None
    assert "allow_new_arguments" in str(deploy(history, Sms.send, Sms.send))
    assert deploy(history, Sms.send, Sms.send, allows=True) is None


def test_a_run_of_release_0_7_does_not_compare_bodies():
    assert deploy(history := History("work", "runs", FORMAT_3_STRICT), Email.send, Email.send) is None
    assert deploy(history, Sms.send, Sms.send) is None


def test_another_app_records_nothing_and_continues():
    loop = Loop(strict=False)
    loop.advance([0, 1], 1)
    assert loop.advance([1, 0]) is None and "arguments" not in str(loop.events)


def test_the_digest_is_salted_and_passes_the_codec():
    def digest(loop):
        ticket = loop.events[4].activity_task_scheduled_event_attributes.input.payloads[0]
        return raftoral.Payload.FromString(ticket.metadata["arguments"]).data

    loop, other = Loop(), Loop()
    other.events[0].workflow_execution_started_event_attributes.original_execution_run_id = str(uuid.UUID(int=9))
    loop.advance([0], 1)
    other.advance([0], 1)
    assert (plain := digest(loop)) != digest(other)
    asyncio.run(convert(loop.events[4], flip))
    assert plain not in loop.events[4].SerializeToString()
    asyncio.run(convert(loop.events[4], flip))
    assert digest(loop) == plain


@needs_raftoral
@pytest.mark.parametrize("other, effects", [([1, 0], [1]), ([7, 8], [7, 1])])
def test_an_attempt_on_a_worker_with_another_order_is_not_repeated(program, monkeypatch, other, effects):
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    # Only a test's worker refuses every change of arguments.
    monkeypatch.setattr(StrictWorker, "observer", property(lambda _: None, lambda *_: None), raising=False)

    def find_by_replay(runs, task, then, find=Runs.find_step):
        with monkeypatch.context() as patch:
            patch.setattr(runs, "tasks", {})
            find(runs, task, then)

    monkeypatch.setattr(Runs, "find_step", find_by_replay)
    app, done = raftoral.App("runs"), []

    @app.function
    async def work(ctx):
        ctx.allow_new_arguments()
        for number in other if ctx._run.is_copy and not done else [0, 1]:
            await ctx.options(attempts=1).step(done.append, number)

    async def main():
        async with raftoral.testing.serve(app, codec=SimpleNamespace(encode=flip, decode=flip)):
            await (await work.start()).result()

    with pytest.raises(raftoral.UsageError, match="a set") if len(effects) == 1 else contextlib.nullcontext():
        asyncio.run(asyncio.wait_for(main(), PATIENCE))
    assert done == effects
