"""A right program may meet a refusal. Its message names a remedy, which lets that same run finish."""

import asyncio
import contextlib
import dataclasses
import uuid

import pytest
import raftoral

from functions.memory_history import History, decide, payloads
from functions.pauses import await_pause
from functions.sites import Site, needs_raftoral
from support.nodes import PATIENCE


@dataclasses.dataclass
class Response:
    status: int


def act(*_) -> None: ...


async def repeats_a_key(ctx, is_fixed):
    def charge(_) -> str:
        return raftoral.attempt().key

    return len({await (ctx.options(id=item) if is_fixed else ctx).step(charge, item) for item in "ab"})


async def loses_a_class(ctx, is_fixed):
    def fetch():
        return Response(2)

    fetch.__annotations__ = {"return": Response} if is_fixed else {}
    return (await ctx.step(fetch)).status


async def falls_back(ctx, _):
    with contextlib.suppress(raftoral.StepFailed):
        await ctx.options(attempts=2, backoff=0.01).step(int, "down")
    return 2


@needs_raftoral
@pytest.mark.parametrize(
    ("body", "kind", "remedy", "answer"),
    [
        (repeats_a_key, "UnknownKey", "ctx.options(id=", "retry"),
        (loses_a_class, "UnstorableResult", "type hint", "retry"),
        (falls_back, "ValueError", "Fail it", "fail"),
    ],
)
def test_a_paused_step_continues_by_its_remedy(processes, address, body, kind, remedy, answer):
    app, fixes = raftoral.App(uuid.uuid4().hex), []

    @app.function
    async def work(ctx):
        return await body(ctx, bool(fixes))

    async def main(site):
        async with app.serve(address, cache=0), asyncio.timeout(PATIENCE):
            await asyncio.to_thread(await_pause, site, run := await work.start(), kind)
            described = await asyncio.to_thread(site.command, "workflow", "describe", run.id)
            assert remedy in described and "raftoral step" in described
            assert ("its code has a mistake" in described) == ("Deploy the change" in described) == (kind == "UnknownKey")
            fixes.append(remedy)
            await getattr(run, f"{answer}_step")((await run.describe()).steps[-1].pause, even_if_acted=kind == "UnstorableResult")
            return await run.result()

    with Site(processes, address, "python") as site:
        assert asyncio.run(main(site)) == 2


@needs_raftoral
def test_the_advice_names_each_compensation(processes, address):
    app = raftoral.App(uuid.uuid4().hex)

    @app.function
    async def work(ctx):
        async with ctx.saga() as saga:
            for name in "reserve", "charge":
                await saga.options(name=name, undo=act).step(act)
            raise raftoral.Failed("declined")

    async def main():
        async with app.serve(address), asyncio.timeout(PATIENCE):
            run = await work.start()
            with pytest.raises(raftoral.RunFailed):
                await run.result()
            return run.id

    with Site(processes, address, "python") as site:
        described = site.command("workflow", "describe", asyncio.run(main()))
    assert "compensated with the activity undo charge and the activity undo reserve." in described


async def passes_a_setting(ctx, is_fixed):
    if is_fixed:
        ctx.allow_new_arguments()
    for number in range(3):
        await ctx.step(act, number, uuid.uuid4())


async def nests_sagas(ctx, is_fixed):
    async with ctx.saga() as saga:
        await ctx.step(act)
        async with saga.saga() if is_fixed else ctx.saga():
            await ctx.step(act)


async def leaves_a_task(ctx, is_fixed):
    async def remind():
        await ctx.sleep(3600)

    with contextlib.suppress(raftoral.Failed):
        async with ctx.saga() as saga:
            task = asyncio.create_task(remind())
            try:
                await saga.options(undo=act).step(act)
                raise raftoral.Failed("declined")
            finally:
                if is_fixed:
                    task.cancel()


async def lacks_an_await(ctx, is_fixed):
    await ctx.step(act) if is_fixed else ctx.step(act) and None
    await ctx.options(name="next").step(act)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize(
    ("body", "remedy"),
    [(passes_a_setting, "allow_new_arguments"), (nests_sagas, "saga.saga()"), (leaves_a_task, "`finally`"), (lacks_an_await, "write await")],
)
def test_a_stalled_run_continues_by_its_remedy(body, remedy):
    def finish(is_fixed):
        async def work(ctx):
            await body(ctx, is_fixed)

        while not (error := decide(history, work)) and not history.is_closed:
            history.complete(next(iter(history.steps)), payloads(None))
        return error

    history = History("work", "runs")
    assert remedy in str(finish(False))
    assert finish(True) is None and history.events[-1].HasField("workflow_execution_completed_event_attributes")
