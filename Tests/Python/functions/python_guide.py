"""Checks the guide's Python examples. test_guide.py runs this file with a test server; Tests/TypeScript/guide.test.js is its twin."""

import asyncio
import contextlib
import functools
import os
import signal
import subprocess
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from decimal import Decimal
from typing import Any
from unittest import mock

import pandas as pd
import pytest
import raftoral
from google.protobuf.duration_pb2 import Duration
from guide import changes, messages, objects, parallel, production, runs, sagas, steps, streams, values
from guide.services import RateResponse, bank, journal, model, warehouse
from raftoral._values import STRICT
from raftoral.testing import serve, serve_blocking

PATIENCE = 120
DONE = ["reserved pen", "reserved ink", "charged 900"]
UNDONE = ["refunded 900", "released ink", "released pen"]


def in_event_loop(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    return functools.wraps(test)(lambda **fixtures: asyncio.run(asyncio.wait_for(test(**fixtures), PATIENCE)))


def command(line: str, *words: str) -> str:
    return subprocess.check_output(["raftoral", *line.split(), *words], text=True, timeout=PATIENCE)


def effects() -> list[str]:
    """Those since the last call."""
    return [journal.pop(0) for _ in range(len(journal))]


async def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline
        await asyncio.sleep(0.02)


async def lose_first_response(attempt: raftoral.Attempt, call_next: Callable[[], Awaitable[object]]) -> object:
    response = await call_next()
    if attempt.number == 1:
        raise ConnectionError
    return response


async def result(function: raftoral.Function[..., Any], *arguments: object) -> Any:
    return await (await function.start(*arguments)).result()


@in_event_loop
async def test_accounts_keep_their_balances() -> None:
    """It skips days, so it precedes the test that leaves a daily schedule without a worker, which would hold the clock."""
    async with serve(objects.app, objects.shop) as environment:
        assert [await objects.deposit("pay-7") for _ in range(2)] == [{"ada": 500}] * 2
        assert await result(objects.reward, "ada") == 505
        with pytest.raises(raftoral.RunFailed, match="bob is overdrawn"):
            await result(objects.transfer, "ada", "bob", -5)
        await objects.close.of("ada").call()
        assert await result(objects.transfer, "ada", "bob", 505) == 505
        await environment.skip(2 * 86_400)
        assert [key async for key in objects.accounts.keys(prefix="")] == ["bob"]


@in_event_loop
async def test_a_charge_whose_response_is_lost_acts_once(capsys: pytest.CaptureFixture[str]) -> None:
    async with serve(steps.app, middleware=[lose_first_response]):
        await steps.pay_once()
        await result(steps.pay_invoices, {"a": 5, "b": 5})
    assert effects() == ["charged 900", "charged 5", "charged 5"]
    assert capsys.readouterr().out == "payment-7 is another payment\n"


@in_event_loop
async def test_a_step_waits_as_long_as_its_service_asks() -> None:
    responses = [RateResponse(429, retry_after_seconds=7200), RateResponse(200, rate=2)]
    with mock.patch.object(bank, "exchange_rate", side_effect=responses):
        async with serve(steps.app):
            run = await steps.convert.start(450, "NOK")
            assert await run.result() == 900
            info = await run.describe()
    assert info.ended and info.ended - info.started >= timedelta(hours=2)


@in_event_loop
async def test_steps_fall_back_fail_and_repeat_their_values() -> None:
    async with serve(steps.app):
        assert await result(steps.delivery_time, "NO") == "2 days"
        with mock.patch.object(warehouse, "delivery_days", side_effect=ConnectionError) as broken:
            assert await result(steps.delivery_time, "NO") == "about a week" and broken.call_count == 3
        with pytest.raises(raftoral.RunFailed, match="do not deliver"):
            await result(steps.delivery_time, "AQ")
        assert await result(steps.take_stock, ["a", "b"]) == 20
        survey_id = await result(steps.follow_up)
        assert effects()[0].startswith(f"mailed survey {survey_id} about your order of 2")


@in_event_loop
async def test_a_cancellation_stops_a_step_in_a_thread() -> None:
    def count_until_aborted(shelf: str) -> int:
        asyncio.run(until(lambda: raftoral.attempt().is_aborted))
        return 0

    with mock.patch.object(warehouse, "count", side_effect=count_until_aborted) as count:
        async with serve(steps.app):
            run = await steps.take_stock.start(["a", "b"])
            await until(lambda: count.called)
            await run.cancel()
            with pytest.raises(raftoral.RunFailed, match="Cancelled"):
                await run.result()
    count.assert_called_once()


@in_event_loop
async def test_messages_reach_their_workflows() -> None:
    async with serve(messages.app):
        run = await messages.purchase.start(900)
        await messages.approve(run.id)
        assert await run.result() == "receipt for 900"
        await messages.approve(run.id)
        with pytest.raises(raftoral.IdInUse):
            await run.signal("approval", False, id="approval")
        run = await messages.purchase.start(800)
        await messages.review.start(run.id, 800)
        assert await run.result() == "receipt for 800"
        run = await messages.purchase.start(1)
        await messages.withdraw.start(run.id)
        with pytest.raises(raftoral.RunFailed, match="Cancelled"):
            await run.result()
        await messages.raise_funds()
        with pytest.raises(raftoral.RunFailed, match="validator"):
            await (await messages.fundraiser.start(1)).update("donate", -1)
    assert effects() == ["charged 900", "charged 800", "charged 400", "charged 700"]


@in_event_loop
async def test_a_card_keeps_its_points_when_it_continues_as_new() -> None:
    command("namespace create short")
    command("namespace update short --max-history-events 100")
    async with serve(messages.app, namespace="short"):
        card = messages.loyalty_card.handle("card-ada")
        for total in range(1, 21):
            await messages.earn("ada", f"order-{total}", 1)
            await messages.earn("ada", "order-1", 1)
            assert await card.query("points") == total
        await card.terminate()
    assert card.id in command("workflow list -n short --query", "ExecutionStatus = 'ContinuedAsNew'")


@in_event_loop
async def test_parallel_work_and_children_complete() -> None:
    async with serve(parallel.app, namespace="default"):
        assert await result(parallel.fulfill.options(id="f"), ["pen", "ink"]) == ["reservation of pen", "reservation of ink"]
        await parallel.ask_for_review.handle("review-f").result()
        review = await parallel.ask_for_review.handle("review-f").describe()
        assert review.ended and review.ended - review.started >= timedelta(days=14)
        assert sorted(effects()) == ["mailed please review f", "reserved ink", "reserved pen"]
        run = await parallel.track.options(signal=("collected", None)).start()
        await run.signal("delivered")
        assert await run.result() == "on time" and await result(parallel.track) == "late"
        assert await result(parallel.reserve_all, ["tea", "tea"]) and effects() == ["reserved tea"] * 2
        assert await result(parallel.dispatch, "pen") == "shipped with the label of pen"
        assert await result(parallel.restock, ["pen", "ink"]) == ["reservation of pen", "reservation of ink"] and len(effects()) == 2


@in_event_loop
async def test_a_saga_compensates_unless_it_succeeds_or_is_terminated() -> None:
    async with serve(sagas.app) as environment:

        async def waiting() -> raftoral.Handle[str]:
            run = await sagas.checkout.start(["pen", "ink"], 900)
            await environment.skip(600)
            assert effects() == DONE
            return run

        await (run := await waiting()).signal("approval", True)
        assert await run.result() == "receipt for 900" and effects() == []
        await (run := await waiting()).signal("approval", False)
        with pytest.raises(raftoral.RunFailed, match="not approved"):
            await run.result()
        assert effects() == UNDONE
        assert await sagas.cancel_order((await waiting()).id) == "Cancelled" and effects() == UNDONE
        with pytest.raises(raftoral.RunFailed, match="TimedOut"):
            await sagas.order_within_a_day(["pen", "ink"], 900)
        assert effects() == DONE + UNDONE
        await sagas.abandon_order((await waiting()).id)
        with pytest.raises(raftoral.RunFailed, match="TimedOut"):
            await result(sagas.hold, "pen")
        assert effects() == ["reserved pen", "released pen"]


@in_event_loop
async def test_a_saga_releases_exactly_what_it_has_reserved() -> None:
    """The cart has tea twice, and its last item is sold out. The first response of each step and compensation is lost."""
    reserve = warehouse.reserve

    def reserve_tea(item: str, idempotency_key: str) -> str:
        if item != "tea":
            raise raftoral.Failed("sold out")
        return reserve(item, idempotency_key=idempotency_key)

    with mock.patch.object(warehouse, "reserve", functools.wraps(reserve)(reserve_tea)):
        async with serve(sagas.app, middleware=[lose_first_response]):
            with pytest.raises(raftoral.RunFailed, match="sold out"):
                await result(sagas.checkout, ["tea", "tea", "cup"], 900)
            with pytest.raises(raftoral.RunFailed, match="sold out"):
                await result(sagas.hold, "cup")
    assert effects() == ["reserved tea"] * 2 + ["released tea"] * 2


@in_event_loop
async def test_a_reader_drops_a_failed_attempt_and_resumes() -> None:
    screen = streams.Screen()

    async def broken() -> AsyncIterator[str]:
        yield "Maybe "
        await until(lambda: screen.text)
        raise ConnectionError

    with mock.patch.object(model, "generate", side_effect=[broken(), model.generate("")]):
        async with serve(streams.app):
            run = await streams.reply.start("When?")
            text, _ = await asyncio.gather(run.result(), streams.show(run.id, screen))
            assert screen.text == text == "It ships today."
            await streams.show(run.id, resumed := streams.Screen(cursor=screen.cursor))
            assert resumed.text == ""


def test_a_blocking_handle_has_the_same_methods() -> None:
    with serve_blocking(messages.app, streams.app) as client:
        assert [chunk.value for chunk in client.start(streams.reply, "When?").stream()] == ["It ", "ships ", "today."]
        run = client.start(messages.fundraiser, 1000)
        assert run.update("donate", 5) == "receipt for 5" and run.query("total") == 5 and effects() == ["charged 5"]
        run.terminate()
        assert run.status() == "terminated"
        (run := client.start(messages.fundraiser, 1000)).cancel()
        with pytest.raises(raftoral.RunFailed, match="Cancelled"):
            run.result()


@in_event_loop
async def test_only_new_orders_take_the_patch_of_a_new_build(capsys: pytest.CaptureFixture[str]) -> None:
    former = raftoral.App("orders")

    @former.function
    async def order(ctx: raftoral.Context, cents: int) -> None:
        await ctx.step(steps.charge, cents)
        await ctx.receive("packed", timeout=3600)

    async with serve(former, namespace="default") as environment:
        await order.options(id="old").start(1)
        await environment.skip(600)
    async with changes.app.serve():
        await until(lambda: "orders" in command("deployment list"))
        command("deployment set-current orders --build 1.1")
        for name, cents in ("old", 1), ("new", 2):
            assert await result(changes.order.options(id=name, signal=("packed", None)), cents) == f"receipt for {cents}"
    assert effects() == ["charged 1", "charged 2", "mailed receipt for 2"]
    command("export --out runs.jsonl --query", "TaskQueue = 'orders'")
    changes.check_replay()
    assert capsys.readouterr().out == "2 runs replay\n"
    assert (await asyncio.to_thread(pytest.raises, SystemExit, changes.check_deploy)).value.code == 0

    later = raftoral.App("orders")

    @later.function(name="order")
    async def deprecated(ctx: raftoral.Context, cents: int) -> None:
        await changes.mail_receipt(ctx, await ctx.step(steps.charge, cents))
        await ctx.receive("packed", timeout=3600)

    command("export --out new.jsonl --query", "WorkflowId = 'new'")
    assert raftoral.testing.replay(later, "new.jsonl") == 1

    fixed_order = later.function(changes.fixed_order)
    async with serve(later):
        await result(fixed_order, 3)
    assert effects()[-2:] == ["charged 3", "mailed receipt for 3"]


async def check_limit() -> None:
    gate = threading.Event()

    def hold_first(cents: int, idempotency_key: str) -> str:
        journal.append(f"began {cents}")
        assert cents != 1 or gate.wait(PATIENCE)
        return "receipt"

    command("limit set 1 --task-queue bank --per-key")
    with mock.patch.object(bank, "charge", hold_first), contextlib.ExitStack() as cleanup:
        cleanup.callback(gate.set)
        async with production.app.connect(codec=production.Compression()):
            await production.place_order("first", "ada", 1)
            await until(lambda: "began 1" in journal)
            second = await production.place_order("second", "ada", 2)
            await (await production.place_order("other", "grace", 3)).result()
            assert "began 2" not in journal
            gate.set()
            assert await second.result() == "receipt"


def test_a_worker_serves_clients_until_sigterm(caplog: pytest.LogCaptureFixture) -> None:
    """Comes last, because a schedule without a worker would keep the server from skipping time."""

    @in_event_loop
    async def call() -> None:
        try:
            await production.client_main()
            assert production.find_receipt("order-7") == "receipt for 900" and production.find_receipt("order-8") is None
            await check_limit()
            command("schedule backfill shop/bill --from 2024-02-28T00:00:00Z --to 2024-03-01T00:00:00Z")
            await until(lambda: {"mailed the invoice for 2024-02-28", "mailed the invoice for 2024-02-29"} <= set(journal))
        finally:
            production.on_shutdown()
            os.kill(os.getpid(), signal.SIGTERM)

    with caplog.at_level("INFO"), ThreadPoolExecutor(1) as thread:
        calls = thread.submit(call)
        production.worker_main()
        calls.result()
    assert {"charging ada", "order-7: charge, attempt 1"} <= set(caplog.messages)
    assert "order-7" in command("workflow list --query", "Customer = 'ada'")
    assert "binary/zlib" in command("workflow history order-7 --events")


@in_event_loop
async def test_runs_are_listed_answered_and_scheduled() -> None:
    async def paused() -> tuple[raftoral.Handle[None], str]:
        with mock.patch("guide.services.journal", None):
            run = await runs.request("ada", ["eve"])
            while not (pauses := [step.pause for step in (await run.describe()).steps if step.pause]):
                await asyncio.sleep(0.05)
        return run, pauses[0]

    effects()
    async with serve(runs.app, allow_pauses=True):
        for choice, status, count in ("try again", "completed", 1), ("sent by hand", "completed", 1), ("give up", "failed", 0):
            run, pause = await paused()
            await runs.answer(run.id, pause, choice)
            with contextlib.suppress(raftoral.RunFailed):
                await run.result()
            assert (await runs.explain(run.id), await runs.sent_count(run.id)) == ([status, f"send_mail: {status}"], count)
        run, _ = await paused()
        await runs.cancel_all("ada")
        with pytest.raises(raftoral.RunFailed, match="Cancelled"):
            await run.result()
        assert (await runs.overview("ada"))["total"] == 4 and effects() == ["mailed a report for eve"]
        await runs.subscribe("ada", ["bob"])
        await until(lambda: journal)
        for is_away in True, False:
            await runs.set_vacation("ada", is_away)
        await runs.unsubscribe("ada")
    assert set(effects()) == {"mailed a report for bob"}


@in_event_loop
async def test_messages_arrays_and_frames_come_back() -> None:
    async with serve(values.app):
        frame = await (await values.report.start(Duration(seconds=3))).result()
        assert list(frame["load"]) == [0, 1, 2] and frame["load"].dtype == "float32"


def test_ordinary_frames_come_back_as_they_were() -> None:
    days = pd.date_range("2030-01-01", periods=2, tz="Europe/Berlin", name="day")
    mixed = pd.DataFrame({
        "count": pd.array([2**60 + 1, None], "Int64"), "share": pd.Series([0.1, None], dtype="float32"), "text": ["a", None],
        "level": pd.Categorical(["low", None], ["low", "mid", "high"], ordered=True), "price": [Decimal("1.10"), 2], "day": days,
        "seen": pd.to_datetime(["2030-01-01 00:00:00.000000001", None]), "took": pd.to_timedelta([1, None], "s"), "is": [True, False],
        "note": pd.Series(["a", "b"], dtype=object),
    })  # fmt: skip
    mixed.attrs["currency"] = "EUR"
    indexes = days, days.tz_localize(None), pd.Index([3, 9], "int32"), pd.CategoricalIndex(["y", "x"], ["y", "x"]), pd.Index(["x", "y"], object)
    grouped = mixed.groupby(["is", "day"])[["share"]].agg(["sum", "mean"])
    for frame in mixed, mixed[:0], mixed[[]], mixed[["is", "is"]], pd.DataFrame(), grouped, *map(mixed.set_axis, indexes):
        read = STRICT.unpack(STRICT.pack(frame, pd.DataFrame, "it"), pd.DataFrame, "it")
        pd.testing.assert_frame_equal(frame, read, check_exact=True, check_index_type=True, check_column_type=True)
        assert read.attrs == frame.attrs
