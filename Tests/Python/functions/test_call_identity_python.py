"""The identity of an object's call follows only from the values that its caller gives."""

import asyncio
import dataclasses
import enum
import uuid
from collections import OrderedDict

import pydantic
import pytest
import raftoral

from functions.memory_history import History, decide
from functions.sites import needs_raftoral
from support.nodes import PATIENCE

pytestmark = needs_raftoral


def release(queue, is_new, case):
    """An app whose function calls one method twice. `case` gives the arguments, and may look at `is_new`."""
    app = raftoral.App(queue)
    logs = app.object(queue, list[int])

    async def former(ctx, value, *, note="") -> None:
        ctx.state.append(0)

    async def grown(ctx, value, memo="", *, note="changed", urgent=False) -> None:
        ctx.state.append(0)

    if case in (added_field, added_dataclass_field, renumbered_enum):
        former.__annotations__["value"] = type(case(is_new)[0][0])
    method = logs.method(name="add")(grown if is_new and case is added_parameter else former)

    @app.function
    async def caller(ctx):
        ctx.on_query("count", lambda: count)
        count = 0
        for _ in range(2):
            args, kwargs = case(is_new)
            await ctx.child(method.of("ada"), *args, **kwargs)
        count = 2
        await ctx.receive("go")

    return app, logs, caller


MODELS = [pydantic.create_model("Order", cents=int, **more) for more in ({}, {"memo": (str, ""), "tags": (list[str], [])})]
DATACLASSES = [
    dataclasses.make_dataclass("Order", [("cents", int), *more])
    for more in ([], [("memo", str, ""), ("tags", list[str], dataclasses.field(default_factory=list))])
]
ENUMS = enum.Enum("Status", "HELD SOLD"), enum.Enum("Status", "FREE HELD SOLD")


def added_parameter(is_new):
    return [5], {}


def added_field(is_new):
    return [MODELS[is_new](cents=5)], {}


def added_dataclass_field(is_new):
    return [DATACLASSES[is_new](5)], {}


def renumbered_enum(is_new):
    return [ENUMS[is_new].SOLD], {}


def reordered_keys(is_new):
    keys = "ba" if is_new else "ab"
    return [], {"value": [{key: {(key, 1), (key, 2)} for key in keys}], "note": dict.fromkeys(keys)}


def other_keyword(is_new):
    return [5], {"note": str(is_new)}


def other_order(is_new):
    return [OrderedDict.fromkeys("ba" if is_new else "ab")], {}


def deploy(address, case, is_stalled):
    """Returns the number of calls that have acted, and whether the caller has completed."""

    async def work():
        app, _, caller = release(queue := uuid.uuid4().hex, False, case)
        async with app.serve(address):
            run = await caller.start()
            while await run.query("count") < 2:
                await asyncio.sleep(0.01)
        app, logs, caller = release(queue, True, case)
        async with app.serve(address):
            await (run := caller.handle(run.id)).signal("go")
            while await run.status() == "running" and not is_stalled():
                await asyncio.sleep(0.01)
            return len(await logs.read("ada")), await run.status()

    return asyncio.run(asyncio.wait_for(work(), PATIENCE))


@pytest.mark.parametrize("case", [added_parameter, added_field, added_dataclass_field, renumbered_enum, reordered_keys])
def test_a_caller_that_gives_equal_values_continues(address, caplog, case):
    assert deploy(address, case, lambda: "TMPRL1100" in caplog.text) == (2, "completed")


@pytest.mark.parametrize("case", [other_keyword, other_order])
def test_a_caller_that_gives_other_values_stalls(address, caplog, case):
    assert deploy(address, case, lambda: "other arguments or another id" in caplog.text) == (2, "running")


def test_a_call_names_its_method_and_has_its_sets_in_sorted_order():
    @raftoral.App("runs").object("Cart", list[int]).method
    async def add(ctx, numbers: set[int]) -> None: ...

    async def work(ctx):
        await ctx.child(add.of("ada"), {8, 1})

    history = History("work", "runs")
    history.apply = (commands := []).append
    assert decide(history, work, has_objects=True) is None
    start = commands[0].start_child_workflow_execution_command_attributes
    assert (start.header.fields["raftoral-method"].data, start.input.payloads[1].data) == (b'"add"', b"[1,8]") and list({8, 1}) == [8, 1]
