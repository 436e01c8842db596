"""Single rules of the Python SDK's runs: formats, signals, waits, clocks, names, room and connections."""

import asyncio
import contextlib
import contextvars
import decimal
import gc
import hashlib
import uuid
from datetime import timedelta
from typing import Any

import anyio
import pytest
import raftoral
from raftoral._replay import internals
from raftoral._replay.room import Room

from functions.memory_history import RUN_ID, History, decide, flags, payloads
from functions.sites import Site, needs_raftoral
from support.nodes import PATIENCE

SHARED_LOCK, SHARED_EVENT = asyncio.Semaphore(0), asyncio.Event()


def summaries(history):
    return [event.user_metadata.summary.data.decode() for event in history.events if event.HasField("user_metadata")]


@pytest.fixture
def history():
    return History("work", "runs")


@pytest.mark.parametrize("strict", [True, False])
def test_a_run_follows_its_recorded_format_and_stalls_at_an_unknown_one(history, strict):
    async def work(ctx):
        await ctx.sleep(len(history.events))

    assert decide(history, work, strict) is None and flags(history) == [4, 1000][: 1 + strict]
    assert decide(history, work, not strict) is None
    flags(history)[:] = [2, 1000]
    assert "sleep-1 of 3 s" in str(decide(history, work, not strict))
    flags(history)[:] = [2]
    assert decide(history, work) is None
    flags(history)[:] = [5]
    assert "a newer SDK" in str(decide(history, work))


@pytest.mark.parametrize("number", [1, 2, 3, 4])
def test_all_formats_draw_the_same_and_format_1_writes_nothing_new(history, number):
    drawn = []

    async def work(ctx):
        await ctx.step(int)
        drawn[:] = ctx.random(), ctx.uuid()
        await ctx.receive("paid", timeout=5)

    decide(history, work)
    flags(history)[:] = [number]
    history.complete("int#1", payloads(0))
    assert decide(history, work) is None and drawn[1] == uuid.uuid5(uuid.UUID(RUN_ID), "uuid-2")
    has_marker = any(event.HasField("marker_recorded_event_attributes") for event in history.events)
    assert (*history.timers, has_marker, len(summaries(history))) == (("sleep-1", False, 0) if number == 1 else ("receive paid-1", True, 1))


def test_a_pause_that_another_server_has_made_a_failure_stalls(history):
    async def work(ctx):
        with contextlib.suppress(Exception):
            await ctx.step(int)

    decide(history, work)
    history.add("activity_task_failed", scheduled_event_id=history.steps["int#1"], failure={"source": "raftoral/pause"})
    assert "should pause" in str(decide(history, work))


def test_a_run_replays_the_steps_that_a_limit_has_held_back(history, monkeypatch):
    monkeypatch.setattr("raftoral._worker.decisions.OPEN_WORK_COUNT_MAX", 2)
    names = ["\ud83c", "\\ud83c", "x" * 1200 + "a" + "x" * 50, "x" * 1200 + "b" + "x" * 50, "ü" * 500]

    async def work(ctx):
        await asyncio.gather(*(ctx.options(name=name).step(int) for name in names))

    for _ in names:
        assert decide(history, work) is None
        history.complete(step_id := next(iter(history.steps)), payloads(0))
        assert len(step_id.encode()) <= 1000 and step_id.endswith("#1")
    assert decide(history, work) is None and history.is_closed


@pytest.mark.parametrize("wait", [SHARED_LOCK.acquire, SHARED_EVENT.wait, lambda: anyio.to_thread.run_sync(pytest.fail)])
def test_a_wait_for_something_outside_is_refused_each_time_even_if_the_code_retries(history, wait):
    async def work(ctx):
        for _ in range(5):
            with contextlib.suppress(Exception):
                await wait()

    assert all("a step" in str(decide(history, work)) for _ in range(2))


@pytest.mark.parametrize("collects", [True, False])
def test_a_generator_in_a_cycle_is_closed_at_the_end_whenever_the_collector_runs(history, collects):
    async def pages(ctx, _):
        try:
            yield
        finally:
            await ctx.options(name="close").step(int)

    async def work(ctx):
        (cycle := []).append(pages(ctx, cycle))
        await anext(cycle[0])
        del cycle
        if collects:
            gc.collect(1)
        await ctx.sleep(1)

    assert decide(history, work) is None and not history.steps
    history.fire()
    assert decide(history, work) is None
    history.complete("close#1", payloads(0))
    assert decide(history, work) is None and history.is_closed


def test_results_on_their_way_count_toward_the_history():
    room = Room()
    assert [room.take(400_000, 1_000_000) for _ in range(3)] == [True, True, False]
    room.learn(400_000, is_exact=False)
    assert not room.take(400_000, 1_000_000) and room.take(400_000, 2_000_000)


def test_a_python_without_a_private_part_is_refused(monkeypatch):
    monkeypatch.delattr(asyncio.Timeout, "_on_timeout")
    with pytest.raises(raftoral.UsageError, match="cannot run on Python"):
        internals.check.__wrapped__()


def test_the_time_follows_the_skipped_clock_and_a_scope_of_anyio_ends_a_step(durable):
    app, tenant = raftoral.App("runs"), contextvars.ContextVar("tenant")

    @app.function
    async def work(ctx):
        tenant.set("acme")
        ctx.on_update("who", lambda: ctx.step(tenant.get))
        began = await ctx.now()
        with anyio.move_on_after(timedelta(days=3).total_seconds()):
            await ctx.options(attempts=1).step(int, "pauses")
        return (await ctx.now() - began).days

    run = durable(app, allow_pauses=True).start(work)
    assert run.update("who") == "acme" and "in work" in run.query("__stack_trace") and run.result() == 3


def test_gathered_steps_and_their_compensations_have_the_variables_of_their_calls(durable):
    app, tenant, seen = raftoral.App("runs"), contextvars.ContextVar("tenant"), []

    def note(name: str) -> str:
        seen.append((name, tenant.get()))
        return name

    @app.function
    async def work(ctx):
        async with ctx.saga() as saga:
            steps = []
            for name in "ab":
                tenant.set(name)
                steps.append(saga.options(name=name, undo=note).step(note, name))
            await asyncio.gather(*steps)
            raise raftoral.Failed("sold out")

    with pytest.raises(raftoral.RunFailed, match="sold out"):
        durable(app).start(work).result()
    assert sorted(seen) == [("a", "a")] * 2 + [("b", "b")] * 2


def test_a_wakeup_from_outside_fails_a_workflow_task(processes, address):
    app, events = raftoral.App("woken"), []

    @app.function
    async def work(ctx):
        events.append(event := asyncio.Event())
        await event.wait()

    async def main(site):
        async with app.serve(address), asyncio.timeout(PATIENCE):
            await asyncio.to_thread(site.await_events, run := await work.start(), "workflow_task_completed")
            events[-1].set()
            assert "outside its run" in (await asyncio.to_thread(site.stall, run)).message

    with Site(processes, address, "python") as site:
        asyncio.run(main(site))


@needs_raftoral
def test_a_block_uses_its_own_connection(processes, address):
    app, barrier = raftoral.App("callers"), asyncio.Barrier(3)
    work = app.remote("work", queue="nobody")

    async def request(namespace):
        async with app.connect(address, namespace=namespace):
            await barrier.wait()
            await work.options(id=f"order-of-{namespace}").start()
            await barrier.wait()

    async def outsider():
        await barrier.wait()
        with pytest.raises(raftoral.UsageError, match="several namespaces"):
            await work.start()
        await barrier.wait()

    async def main():
        await asyncio.gather(request("default"), request("acme"), outsider())

    assert processes.run("namespace", "create", "acme", "--address", address)[0] == 0
    asyncio.run(main())
    for namespace in "default", "acme":
        assert processes.run("workflow", "describe", f"order-of-{namespace}", "-n", namespace, "--address", address)[0] == 0


@needs_raftoral
@pytest.mark.parametrize("change", ["draw", "wait", "timeout"])
def test_a_repair_ends_the_stall_of_a_changed_run(processes, address, change):
    app, changes = raftoral.App(f"repaired-{change}"), []

    @app.function
    async def work(ctx):
        await ctx.step(int)
        count = len([ctx.uuid() for _ in range(1 + ("draw" in changes))])
        if "wait" not in changes:
            await ctx.receive("end", timeout=None if change == "wait" or "timeout" in changes else 3600)
        return count

    async def main(site):
        async with app.serve(address, cache=0), asyncio.timeout(PATIENCE):
            await asyncio.to_thread(site.await_events, run := await work.start(), "workflow_task_completed", 2)
            changes.append(change)
            await run.signal("other" if change == "timeout" else "end")
            assert "TMPRL1100" in (await asyncio.to_thread(site.stall, run)).message
            await asyncio.to_thread(site.command, "workflow", "repair", run.id, "--yes")
            if change == "timeout":
                await run.signal("end")
            assert await work.handle(run.id).result() == 1 + (change == "draw")

    with Site(processes, address, "python") as site:
        asyncio.run(main(site))


def test_a_step_cannot_change_how_its_function_rounds(address):
    app = raftoral.App("rounds", on_max_attempts="fail")

    def price() -> str:
        decimal.getcontext().rounding = decimal.ROUND_UP
        return str(decimal.Decimal(1) / 3)

    @app.function
    async def work(ctx):
        decimal.getcontext().prec = 2
        return [await ctx.step(price), str(decimal.Decimal(1) / 3)]

    async def main():
        async with app.serve(address), asyncio.timeout(PATIENCE):
            return await (await work.start()).result()

    assert asyncio.run(main()) == ["0.34", "0.33"]


@pytest.mark.parametrize("hint", [Any, dict[str, float | bytes]])
def test_format_1_reads_what_only_newer_senders_can_write(history, hint):
    sent, got = {"ratio": float("nan"), "scan": b"\xff"}, []

    async def work(ctx):
        got.append(await ctx.receive("measured", hint))

    decide(history, work)
    flags(history)[:] = [1]
    history.signal("measured", sent)
    assert decide(history, work) is None and repr(got) == repr([sent])


def test_a_large_result_holds_back_only_steps(history, monkeypatch):
    """Children may wait for each other, or for a signal of their parent."""
    monkeypatch.setattr(Room, "largest_byte_count", 2 << 20)
    monkeypatch.setattr(history, "apply", (commands := []).append)
    other = raftoral.App("runs").remote("other", queue="others")

    async def work(ctx):
        children, steps = [ctx.child(other) for _ in range(30)], [ctx.step(int) for _ in range(30)]
        await asyncio.gather(*children, ctx.send("other", "go"), *steps, ctx.sleep(1))

    assert decide(history, work) is None
    assert [one.HasField("schedule_activity_task_command_attributes") for one in commands] == [False] * 31 + [True] * 24 + [False] * 2
    assert commands[-1].record_marker_command_attributes.marker_name == "raftoral/seen"


@needs_raftoral
def test_a_worker_that_may_not_signal_says_that_only_its_log_shows_a_wakeup(processes, caplog):
    tokens = {role: f"the-token-of-the-{role}" for role in ("worker", "admin")}
    lines = [f"token {role} sha256:{hashlib.sha256(token.encode()).hexdigest()} {role}\n" for role, token in tokens.items()]
    (processes.directory / "access").write_text("".join(lines))
    (processes.directory / "cluster").write_text("the-token-of-the-nodes-of-this-cluster")
    address = processes.node("--bootstrap", "--access-file", "access", "--cluster-token-file", "cluster").wait_until_running().address
    app, events = raftoral.App("woken"), []

    @app.function
    async def work(ctx):
        events.append(event := asyncio.Event())
        await event.wait()

    async def main():
        async with app.serve(address, token=tokens["worker"]), app.connect(address, token=tokens["admin"]), asyncio.timeout(PATIENCE):
            await work.start()
            while "role application" not in caplog.text:
                await asyncio.sleep(0.02)
                for event in events:
                    event.set()

    asyncio.run(main())
    assert "outside its run" in caplog.text and "PERMISSION_DENIED" in caplog.text
