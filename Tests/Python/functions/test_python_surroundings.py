"""What Python's runs keep across replays: context variables, errors of results, moved draws and refused wake-ups."""

import asyncio
import contextlib
import contextvars
import decimal
import uuid

import pydantic
import pytest
import raftoral
from raftoral._replay.loop import scopes
from raftoral._replay.variables import of_attempt
from raftoral._values.rules import FORMAT_2, LENIENT, STRICT

from functions.memory_history import RUN_ID, Decider, History, decide, flags, payloads
from functions.sites import Site
from support.nodes import PATIENCE


def rounded() -> str:
    return str(decimal.Decimal("10.125").quantize(decimal.Decimal(".01")))


async def result_of(app, work, address):
    async with app.serve(address, cache=0), asyncio.timeout(PATIENCE):
        return await (await work.start()).result()


@pytest.mark.parametrize("strict", [True, False])
def test_a_step_rounds_as_its_program_has_chosen(address, strict):
    app = raftoral.App(f"rounding-{strict}", strict=strict)

    def meddle():
        decimal.getcontext().rounding = decimal.ROUND_DOWN

    @app.function
    async def work(ctx):
        await ctx.step(meddle)
        return [rounded(), await ctx.step(rounded)]

    with decimal.localcontext(rounding=decimal.ROUND_HALF_UP):
        assert asyncio.run(result_of(app, work, address)) == ["10.13", "10.13"]


@pytest.mark.parametrize("inherits", [True, False])
@pytest.mark.parametrize("is_in_saga", [True, False])
def test_an_attempt_has_the_variables_of_worker_and_function_but_no_saga(inherits, is_in_saga):
    region, tenant, served = contextvars.ContextVar("region"), contextvars.ContextVar("tenant"), contextvars.Context()
    served.run(region.set, "served")
    served.run(tenant.set, "served")
    function = served.copy() if inherits else contextvars.Context()
    function.run(tenant.set, "function")
    function.run(decimal.setcontext, decimal.Context(prec=5))
    if is_in_saga:
        function.run(scopes.set, ("saga",))
    attempt = of_attempt(STRICT, served, function)
    assert (attempt[region], attempt[tenant]) == ("served", "function") and scopes not in attempt
    assert attempt.run(decimal.getcontext).prec == 5 and attempt.run(decimal.getcontext) is not function.run(decimal.getcontext)


def test_format_1_shares_no_variables_between_function_and_step():
    app, history, tenant, seen = raftoral.App("runs"), History("work", "runs"), contextvars.ContextVar("tenant"), []

    @app.function
    async def work(ctx):
        seen.append(tenant.get(None))
        tenant.set("function")
        await ctx.step(int)

    (served := contextvars.Context()).run(tenant.set, "served")
    decide(history, work._body)
    flags(history)[:] = [1]
    with served.run(Decider, app) as decider:
        assert history.decide(decider) is None and seen[-1] is None
        step = decider.runs.cache.entries[RUN_ID].run.open["int#1"]
        assert of_attempt(step.run.rules, served, step.variables)[tenant] == "served"


class Answer(pydantic.BaseModel):
    count: int


@pytest.mark.parametrize(("hint", "value"), [(Answer, {"count": "many"}), (int, "many"), (list[int], [None])])
def test_a_stored_run_catches_a_result_that_never_fitted_in_each_replay(address, monkeypatch, hint, value):
    monkeypatch.setattr("raftoral._replay.history.STRICT", FORMAT_2)
    app = raftoral.App(f"unfit-{uuid.uuid4()}")

    def ask() -> hint:
        return value

    @app.function
    async def child(ctx) -> hint:
        return value

    @app.function
    async def work(ctx):
        counts = []
        for call, target in (ctx.step, ask), (ctx.child, child):
            try:
                await call(target)
            except pydantic.ValidationError as error:
                counts.append(await ctx.step(error.error_count))
        return counts

    assert asyncio.run(result_of(app, work, address)) == [1, 1]


def test_a_caught_result_stalls_code_that_it_fits_and_a_new_run_catches_none():
    def reading(hint):
        def ask() -> hint: ...

        async def work(ctx):
            with contextlib.suppress(Exception):
                await ctx.step(ask)
            await ctx.receive("end")

        return work

    (result := payloads("many")).payloads[0].metadata["raftoral-notes"] = b'{"unfit":true}'
    new, history = History("work", "runs", LENIENT), History("work", "runs", FORMAT_2)
    for one in new, history:
        decide(one, reading(int))
        one.complete("ask#1", result)
    assert "does not fit its type hint" in str(decide(new, reading(int)))
    assert decide(history, reading(int)) is None
    assert "restore the former" in str(decide(history, reading(str)))
    assert decide(history, reading(int)) is None


@pytest.mark.parametrize("rules", [STRICT, LENIENT, FORMAT_2], ids=lambda rules: str(rules.flags))
@pytest.mark.parametrize(("old", "new"), [("a.", ".a"), (".a", "a."), ("a.b", ".ab"), ("ab.", "a.b"), ("a.b.", ".b.a")])
def test_moved_draws_stall_until_a_rollback(old, new, rules):
    history = History("work", "runs", rules)

    def following(lines):
        async def work(ctx):
            for line in lines:
                await ctx.sleep(1) if line == "." else ctx.uuid()
            await ctx.receive("end")

        return work

    while decide(history, following(old)) is None and history.timers:
        history.fire()
    assert "ctx.uuid()" in str(decide(history, following(new)))
    assert decide(history, following(old)) is None


@pytest.mark.parametrize("race", ["timeout", "wait"])
@pytest.mark.parametrize("kind", ["event", "lock", "future", "thread"])
def test_no_timeout_wins_against_a_refused_wakeup(processes, address, kind, race):
    app, wakers, fixes = raftoral.App(f"woken-{kind}-{race}"), [], []

    async def wait(ctx):
        event, lock, future = asyncio.Event(), asyncio.Semaphore(0), (loop := asyncio.get_running_loop()).create_future()
        waiter, waker = {
            "event": (event.wait, event.set),
            "lock": (lock.acquire, lock.release),
            "future": (lambda: future, lambda: future.set_result(None)),
            "thread": (event.wait, lambda: loop.call_soon_threadsafe(event.set)),
        }[kind]
        wakers.append(waker)
        await (ctx.receive("done") if fixes else waiter())

    async def work(ctx):
        with contextlib.suppress(TimeoutError):
            await (asyncio.wait_for(wait(ctx), 3600) if race == "timeout" else asyncio.wait([asyncio.create_task(wait(ctx))], timeout=3600))

    async def main(site):
        function = app.function(work)
        async with app.serve(address), asyncio.timeout(PATIENCE):
            await asyncio.to_thread(site.await_events, run := await function.start(), "timer_started")
            wakers[-1]()
            await asyncio.to_thread(site.stall, run)
            return await asyncio.to_thread(site.await_events, run, "workflow_execution_signaled")

    with Site(processes, address, "python") as site:
        signal = asyncio.run(main(site))[0]
    # Another worker has only the history, in which the timer fires next.
    decide(history := History("work", "runs"), work)
    history.add("workflow_execution_signaled", signal_name=signal.signal_name, input=type(payloads(0)).FromString(signal.input.SerializeToString()))
    history.fire()
    assert "outside its run" in str(decide(history, work))
    fixes.append("a signal")
    assert decide(history, work) is None and history.is_closed
