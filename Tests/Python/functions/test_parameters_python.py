"""Deploys that change parameters and methods. Callers send what their code gave, and what a worker cannot take waits."""

import asyncio
import dataclasses
import json
import uuid

import pytest
import raftoral
from raftoral._client.starts import pack_input
from raftoral._values.rules import FORMAT_2_STRICT
from raftoral._wire import schema as pb

from functions.memory_history import Decider, History, decide, payloads
from functions.sites import needs_raftoral
from support.nodes import PATIENCE


def sent(packed):
    return [json.loads(payload.data) for payload in packed.payloads]


async def ship(ctx, item: str, count: int = 1, note: str = "", *, is_gift: bool = False):
    pass


def test_a_client_sends_only_what_its_code_gave_and_refuses_what_does_not_fit():
    function = raftoral.App("shop").function(ship)
    assert sent(pack_input(function, ["tea"], {}).arguments) == ["tea"]
    assert sent(pack_input(function, [], {"item": "tea", "count": 1}).arguments) == ["tea", 1]
    assert sent(pack_input(function, ["tea"], {"note": "hot", "is_gift": True}).arguments) == ["tea", True, "hot", ["is_gift", "note"]]
    lenient, method = raftoral.App("shop", strict=False).function(ship), Shop("shop", 1).add.of("ada")
    for target, arguments in (function, ["tea", "many"]), (lenient, ["tea", "many"]), (method, [None]):
        with pytest.raises(raftoral.UsageError, match="the input of"):
            pack_input(target, arguments, {})


def test_a_child_has_the_keys_of_release_0_6_and_only_the_runs_of_that_release_send_defaults():
    child = (app := raftoral.App("runs")).function(ship)

    @app.function
    async def work(ctx):
        await ctx.child(child, "tea")

    starts = []
    for rules in FORMAT_2_STRICT, None:
        with Decider(app) as decider, pytest.raises(AssertionError):
            History("work", "runs", rules).decide(decider)
        starts.append(decider.outcome.commands[0].start_child_workflow_execution_command_attributes)
    assert [sent(start.input) for start in starts] == [["tea", 1, "", False, ["is_gift"]], ["tea"]]
    assert starts[0].header.fields["raftoral-keys"] == starts[1].header.fields["raftoral-keys"]


def test_a_run_keeps_its_own_copy_of_a_default_through_deploys():
    seen, sentinel = [], object()

    def with_default(default):
        async def work(ctx, fees: list[int] = default, marker=sentinel):
            fees.append(0)
            seen.append((fees, marker))
            await ctx.receive("end")

        return work

    async def without(ctx):
        await ctx.receive("end")

    history, first = History("work", "runs"), [30]
    for body in without, with_default(first), with_default([40]), without, with_default(first):
        assert decide(history, body) is None
    assert seen == [([30, 0], sentinel)] * 3 and first == [30]


def test_unfit_arguments_wait_for_other_code():
    async def old(ctx): ...
    async def new(ctx, note: str = ""): ...

    (history := History("work", "runs")).events[0].workflow_execution_started_event_attributes.input.CopyFrom(payloads("hot"))
    assert "waits for a worker that can take it" in str(decide(history, old))
    assert decide(history, new) is None and history.is_closed


@dataclasses.dataclass
class Wallet:
    cents: int = 0


class Shop:
    """Version 2 adds an optional parameter and a method."""

    def __init__(self, queue, version):
        self.app = raftoral.App(queue, lease=3)
        self.wallets = self.app.object(queue, Wallet)

        async def add_1(ctx, cents: int) -> int:
            ctx.state.cents += cents
            return ctx.state.cents

        async def add_2(ctx, cents: int, note: str = "") -> int:
            return await add_1(ctx, cents)

        self.add = self.wallets.method(add_1 if version == 1 else add_2, name="add")
        if version == 2:
            self.refund = self.wallets.method(add_1, name="refund")

        @self.app.function
        async def pay(ctx, cents: int, id: str) -> int:
            return await ctx.child(self.add.of("ada").options(id=id), cents)

        @self.app.function
        async def order(ctx) -> int:
            def resize(count: int) -> int:
                return count

            ctx.on_update("resize", resize)
            return await ctx.receive("paid", int, timeout=1, default=0)

        self.pay, self.order = pay, order


def run(main):
    asyncio.run(asyncio.wait_for(main(), PATIENCE))


async def stall_of(handle):
    while not ((wait := (await handle.describe()).wait) and wait.is_stuck):
        await asyncio.sleep(0.05)
    return wait


@needs_raftoral
def test_a_rollback_loses_no_call(address):
    old, new = (Shop(queue, version) for queue in [f"shop-{uuid.uuid4()}"] for version in (1, 2))

    async def main():
        async with old.app.serve(address), new.app.connect(address):
            assert await new.add.of("ada").call(5) == 5
            await stall_of(refund := await new.refund.of("ada").options(delay=0.1).start(10))
            noted = await new.add.of("ada").start(1, note="tip")
        async with new.app.serve(address):
            assert [await new.refund.of("ada").handle(refund.id).result(), await new.add.of("ada").handle(noted.id).result()] == [15, 16]

    run(main)


@needs_raftoral
def test_a_call_without_defaults_repeats_one_of_release_0_6(address):
    shop = Shop(queue := f"shop-{uuid.uuid4()}", 2)
    first = pb.StartWorkflowExecutionRequest(
        workflow_id=f"raftoral/object/{queue}/ada/pay-7", workflow_type={"name": queue}, task_queue={"name": queue}, request_id="first",
        input={"payloads": [payloads(value).payloads[0] for value in ("add", 5, "")]},
        header={"fields": {"raftoral-format-2": payloads(None).payloads[0], "raftoral-method": payloads("add").payloads[0]}},
    )  # fmt: skip

    async def main():
        async with shop.app.serve(address):
            await shop.app._connected().call(pb.StartWorkflowExecution, first)
            call = shop.add.of("ada").options(id="pay-7")
            assert [await call.call(5), await (await shop.pay.start(5, "pay-7")).result()] == [5, 5]
            with pytest.raises(raftoral.IdInUse):
                await call.call(5, "tip")
            with pytest.raises(raftoral.RunFailed, match="NotStarted"):
                await (await shop.pay.start(6, "pay-7")).result()

    run(main)


@needs_raftoral
def test_an_operator_discards_a_signal_and_an_unfit_update_leaves_its_id_free(address, processes):
    shop = Shop(f"shop-{uuid.uuid4()}", 1)

    async def main():
        async with shop.app.serve(address):
            order = await shop.order.options(signal=("paid", "wallet")).start()
            words = (await stall_of(order)).message.split("`")[1].split()
            code, out, error = await asyncio.to_thread(processes.run, *words[1:], "--address", address)
            assert code == 0 and await order.result() == 0, out + error
            order = await shop.order.start()
            with pytest.raises(raftoral.RunFailed, match="does not fit"):
                await order.update("resize", "many", id="a")
            assert await order.update("resize", 2, id="a") == 2

    run(main)
