"""What the node does to a function that times out, is cancelled while it is blocked, or fills its history, and what operators see."""

import asyncio
import threading
import uuid
from datetime import timedelta

import pytest
import raftoral

from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for

pytestmark = [needs_raftoral, pytest.mark.long]


def shop(queue, effects, is_fixed):
    app = raftoral.App(queue, lease=2)
    wallets = app.object(queue, list[int])

    async def note(what):
        effects.append(what)

    async def refund(_):
        effects.append("refund")

    async def saga(ctx):
        async with ctx.saga() as steps:
            await steps.options(undo=refund).step(note, "charge")
            if await ctx.receive("packed") == "broken" and not is_fixed.is_set():
                raise ValueError("a bug")

    @app.function
    async def buy(ctx):
        await saga(ctx)

    @wallets.method
    async def pay(ctx):
        await saga(ctx)

    @app.function
    async def calls(ctx):
        await ctx.child(pay.of("ada"))

    @app.function
    async def ships(ctx):
        await ctx.step(note, "pack")
        await ctx.receive("address")
        await ctx.step(note, "ship")

    @app.function
    async def breaks(ctx):
        raise ValueError("a bug")

    @app.function
    async def page(ctx):
        return "x" * 20_000

    @app.function
    async def collects(ctx):
        return sum(map(len, await asyncio.gather(*(ctx.child(page) for _ in range(10)))))

    return app, buy


class Shop(Site):
    """Its worker runs on a thread of the test."""

    def serve(self):
        self.done, self.is_fixed, stop = [], threading.Event(), threading.Event()
        app, _ = shop(self.queue, self.done, self.is_fixed)

        async def work():
            async with app.serve(self.address, namespace=self.options["namespace"]):
                await asyncio.to_thread(stop.wait)

        (thread := threading.Thread(target=asyncio.run, args=[work()])).start()
        self.callback(thread.join)
        self.callback(stop.set)

    def await_done(self, *effects):
        wait_for(f"the effects {effects}", lambda: self.done == list(effects))

    def await_count(self, run, condition):
        query = f"WorkflowId = '{run.id}' AND {condition}"
        wait_for(condition, lambda: self.player(run).call("CountWorkflowExecutions", query=query).count, 60)


@pytest.fixture
def site(processes, address):
    with Shop(processes, address, "python") as opened:
        yield opened


def test_a_paused_run_that_times_out_is_stuck_until_it_can_compensate(site):
    site.serve()
    run = site.start("buy", timeout=5)
    site.await_done("charge")
    site.command("workflow", "pause", run.id)
    site.await_count(run, "RaftoralWaitReason = 'TimedOut' AND ExecutionStatus = 'Paused'")
    described = site.command("workflow", "describe", run.id)
    assert "has timed out, but does not end: it is paused" in described and "workflow unpause" in described
    site.command("workflow", "unpause", run.id)
    assert (failure(run).type, site.done) == ("TimedOut", ["charge", "refund"])


def test_a_repair_continues_from_before_the_timeout_unless_the_run_has_compensated(site):
    site.serve()
    run = site.start("ships", timeout=4)
    assert failure(run).type == "TimedOut"
    site.command("workflow", "repair", run.id, "--yes")
    repaired = site.client.handle(site.app.remote("ships", queue=site.queue), run.id)
    repaired.signal("address")
    result(repaired)
    assert site.done == ["pack", "ship"]

    run = site.start("buy", timeout=3)
    assert failure(run).type == "TimedOut"
    code, _, error = site.processes.run("workflow", "repair", run.id, "--yes", "--allow-repeats", "--address", site.address)
    assert code == 1 and "A saga has compensated" in error
    assert site.done[2:] == ["charge", "refund"]


def test_the_timeout_of_a_scheduled_run_compensates(site):
    site.serve()
    site.command("schedule", "create", site.queue, "--type", "buy", "--task-queue", site.queue, "--execution-timeout", "3s")
    site.command("schedule", "trigger", site.queue)
    site.await_done("charge", "refund")


def test_the_clock_of_the_test_server_skips_to_a_timeout_and_through_its_compensation(durable):
    app, buy = shop("skipping", done := [], threading.Event())
    with pytest.raises(raftoral.RunFailed, match="TimedOut"):
        durable(app).start(buy.options(timeout=timedelta(days=30))).result()
    assert done == ["charge", "refund"]


def test_the_test_server_ends_a_run_that_outlasts_its_timeout(durable):
    app = raftoral.App("outlasting")

    @app.function
    async def sell(ctx):
        async with ctx.saga() as undo:
            undo.options(name="refund", attempts=2)(int, "no bank")
            await ctx.receive("packed")

    with pytest.raises(raftoral.RunFailed, match="has timed out, but does not end: step 'undo refund#1' is paused"):
        result(durable(app, allow_pauses=True).start(sell.options(timeout=timedelta(days=1))))


@pytest.mark.parametrize("end", ["terminate", "cancel"])
def test_the_end_of_a_caller_lets_its_awaited_call_compensate(site, end):
    site.serve()
    run = site.start("calls")
    site.await_done("charge")
    site.command("workflow", end, run.id)
    site.await_done("charge", "refund")


def test_a_cancellation_ends_a_blocked_run_or_says_that_it_cannot_arrive(site):
    site.serve()
    site.command("workflow", "start", "--type", "breaks", "--task-queue", site.queue, "--id", fresh_id := str(uuid.uuid4()))
    site.stall(fresh := site.client.handle(site.app.remote("breaks", queue=site.queue), fresh_id))
    assert site.command("workflow", "cancel", fresh.id) == f"✓ {fresh.id} is asked to end\n"
    assert fresh.status() == "cancelled"

    (begun := site.start("buy")).signal("packed", "broken")
    site.stall(begun)
    said = site.command("workflow", "cancel", begun.id)
    assert "the request cannot arrive yet\n  stuck: " in said and "a bug" in said and "Fix the code" in said
    assert (begun.status(), site.done) == ("running", ["charge"])


def test_the_results_of_children_wait_for_a_higher_limit_of_the_history(site):
    site.command("namespace", "create", site.queue)
    site.command("namespace", "update", site.queue, "--max-history-bytes", 64 << 10)
    site.configure(namespace=site.queue)
    site.serve()
    site.await_count(run := site.start("collects"), "RaftoralWaitReason = 'HistoryFull'")
    assert "--max-history-bytes" in site.command("workflow", "describe", run.id, "--namespace", site.queue)
    with pytest.raises(raftoral.CallError, match=f"raftoral namespace update {site.queue} --max-history-bytes"):
        run.signal("more")
    site.command("namespace", "update", site.queue, "--max-history-bytes", 1 << 20)
    assert result(run) == 200_000
