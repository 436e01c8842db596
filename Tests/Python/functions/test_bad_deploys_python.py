"""Patches with a step, former names, and the advice of stalls. The contract's suite applies the printed lines in all languages."""

import asyncio
import uuid
from datetime import timedelta

import pytest
import raftoral

from functions.memory_history import History, decide, payloads
from functions.sites import needs_raftoral
from support.nodes import PATIENCE


async def mail(number=0): ...
async def notify(number=0): ...


def advance(history, work):
    """Completes each step, with a replay after it. Returns the stall, if any."""
    while not (error := decide(history, work)) and history.steps:
        history.complete(next(iter(history.steps)), payloads(None))
    return error


def begun(work):
    history = History("work", "runs")
    assert advance(history, work) is None
    return history


def steps(history):
    return [event.activity_task_scheduled_event_attributes.activity_id for event in history.events if event.HasField("activity_task_scheduled_event_attributes")]


def looping(round_):
    async def work(ctx):
        for number in range(3):
            await round_(ctx, number)
            await ctx.receive("go")

    return work


def finish(history, work):
    while not history.is_closed:
        history.signal("go", None)
        assert advance(history, work) is None
    return steps(history)


async def nothing(ctx, number): ...


async def mailing(ctx, number):
    await ctx.step(mail, number)


def test_each_call_of_a_patch_with_a_step_decides_anew_and_keeps_its_answer():
    async def patched(ctx, number):
        if ctx.patched("add-mail", step=mail):
            if number == 2:
                await ctx.sleep(1)
            await mailing(ctx, number)

    for first, count in (nothing, 2), (mailing, 3):
        history = begun(looping(first))
        for _ in range(2):
            history.signal("go", None)
            assert advance(history, looping(patched)) is None
        history.fire()
        assert len(finish(history, looping(patched))) == count


def test_a_patch_without_its_step_names_it_and_its_runs_continue():
    def guarded(**step):
        async def work(ctx):
            if ctx.patched("receipt", **step):
                await ctx.step(mail)
            await ctx.receive("go")

        return work

    unguarded = begun(looping(mailing))
    assert '`ctx.patched("receipt", step="mail")`' in str(decide(unguarded, guarded()))
    patched = begun(guarded())
    rolled_back = str(decide(patched, looping(nothing)))
    assert "records the patch 'receipt'" in rolled_back and "deploy the patched code again" in rolled_back and "ctx.patched" not in rolled_back
    assert finish(unguarded, guarded(step="mail")) == finish(patched, guarded(step="mail")) == ["mail#1"]


def test_no_line_names_a_step_whose_name_repeats_without_ids():
    def mails(count):
        async def work(ctx):
            for _ in range(count):
                await ctx.step(mail)
            await ctx.receive("go")

        return work

    for before, after in (1, 2), (2, 1):
        history = begun(mails(before))
        message = str(decide(history, mails(after)))
        assert "step=" not in message and "serve both" in message


def test_a_stall_says_that_the_clock_is_a_step():
    history = begun(looping(nothing))
    message = str(decide(history, looping(lambda ctx, _: ctx.now())))
    assert "ctx.now() is a step" in message and 'ctx.patched("add-now", step="now")' in message


def test_a_run_keeps_the_former_name_of_a_repeated_step():
    def renamed(ctx, number):
        return ctx.options(former_names=["mail"]).step(notify, number)

    history = begun(looping(mailing))
    assert finish(history, looping(renamed)) == ["mail#1", "mail#2", "mail#3"]
    assert finish(History("work", "runs"), looping(renamed)) == ["notify#1", "notify#2", "notify#3"]


def test_former_names_are_a_list_of_free_names():
    app = raftoral.App("runs")
    app.function(looping(nothing), name="buy")
    with pytest.raises(raftoral.UsageError, match="two functions 'buy'"):
        app.function(name="order", former_names=["buy"])(looping(nothing))
    with pytest.raises(raftoral.UsageError, match="give a list of names"):
        app.function(name="order", former_names="purchase")(looping(nothing))


@needs_raftoral
def test_runs_callers_and_schedules_follow_a_renamed_function(address):
    queue = uuid.uuid4().hex

    def version(name, **former):
        app = raftoral.App(queue)

        @app.function(name=name, schedule=timedelta(days=3650), overlap="skip", **former)
        async def work(ctx, rounds: int = 0) -> int:
            if rounds:
                await ctx.receive("go")
                ctx.continue_as_new(rounds - 1)
            return 7

        @app.function
        async def parent(ctx) -> list[int]:
            results = [await ctx.child(work, 0), *await ctx.map(work, [0], limit=1)]
            ctx.set_progress("waiting")
            await ctx.receive("go")
            return [*results, await ctx.child(work, 0)]

        return app, work, parent

    async def main():
        app, work, parent = version("buy")
        async with app.serve(address):
            await work.options(id=queue).start(1)
            waiting = await parent.start()
            await work.schedule(queue, timedelta(days=3650), 0)
            while not await waiting.progress():
                await asyncio.sleep(0.05)
        app, work, parent = version("order", former_names=["buy"])
        async with app.serve(address):
            for handle, result in (await work.options(id=queue).start(1), 7), (parent.handle(waiting.id), [7, 7, 7]):
                await handle.signal("go")
                assert await handle.result() == result
            assert await (await app.remote("buy", queue=queue).start(0)).result() == 7
            assert [await one.count() for one in (work, app.remote("order", queue=queue))] == [5, 1]
            for schedule in queue, f"{queue}/buy":
                await work.schedule_handle(schedule).pause()
            with pytest.raises(raftoral.CallError, match="NOT_FOUND"):
                await work.schedule_handle(f"{queue}/order").pause()

    asyncio.run(asyncio.wait_for(main(), PATIENCE))
