"""A field that nothing has set may come and go, and a class may be renamed. What was set stays protected."""

import asyncio
import copy
import dataclasses
import enum
import itertools
import json
import threading
import uuid
from decimal import Decimal
from typing import Annotated, Literal

import attrs
import msgspec
import pydantic
import pytest
import raftoral
from raftoral import _values as values
from raftoral._client.repeats import _are_equal_lists
from raftoral._errors import Unfit
from raftoral._values.rules import STRICT, UNKNOWN
from raftoral._values.states import StateType

from functions import memory_history
from functions.class_kinds import KINDS
from functions.generated_values import History
from functions.loops import Loop
from functions.sites import needs_raftoral
from functions.state_changes import call, model, stored
from support.nodes import PATIENCE

Color = enum.Enum("Color", "RED BLUE")
Pending, Cancelled = (dataclasses.make_dataclass(name, []) for name in ("Pending", "Cancelled"))
# The hint, the default, and another value.
FIELDS = [
    (str, "en", "de"), (float, 0, 0.5), (bool, True, False), (int | None, None, 0), (list[str], list, ["a"]), (set[int], set, {1}),
    (Decimal, Decimal(1), Decimal(2)), (Color, Color.RED, Color.BLUE), (Pending | Cancelled, Pending, Cancelled()),
]  # fmt: skip
each_kind = pytest.mark.parametrize("make", KINDS.values(), ids=KINDS)


def replayed(packed, first, second, is_step=True):
    STRICT.take(packed.payloads[0], first, "it", history := History(), "it", is_step, is_step)
    history.is_replaying = True
    return STRICT.take(packed.payloads[0], second, "it", history, "it", is_step, is_step)


@each_kind
@pytest.mark.parametrize(("hint", "default", "other"), FIELDS)
def test_a_run_may_lose_only_a_field_that_nothing_has_set(make, hint, default, other):
    old, new = make("Message", text=(str, "")), make("Message", text=(str, ""), added=(hint, default))
    for is_step in True, False:
        known = list[new] if is_step else UNKNOWN
        assert replayed(STRICT.pack([new(text="a")], known, "it"), list[new], list[old], is_step) == [old(text="a")]
        with pytest.raises(Unfit, match="value.added"):
            replayed(STRICT.pack([new(text="a"), new(added=other)], known, "it"), list[new], list[old], is_step)
    assert replayed(STRICT.pack([old(text="a")], list[old], "it"), list[old], list[new]) == [new(text="a")]


def test_a_given_drawn_or_filled_value_counts_as_set():
    given, drawn, filled = (KINDS["model"]("Message", added=field) for field in [(int | None, None), (uuid.UUID, uuid.uuid4), (list, list)])
    (appended := filled()).added.append(1)
    for value in given(added=None), drawn(), appended:
        with pytest.raises(Unfit, match="value.added"):
            replayed(STRICT.pack(value, type(value), "it"), type(value), model("Message"))


def test_a_value_that_lacks_a_required_field_names_the_default_that_reads_it():
    packed = STRICT.pack(model("Message")(), UNKNOWN, "it")
    required, optional = (model("Message", added=(str, default)) for default in (..., ""))
    with pytest.raises(Unfit, match="value.added .* give it a default"):
        replayed(packed, required, required, is_step=False)
    assert replayed(packed, optional, optional, is_step=False) == optional()


def copied(value, **changes):
    replace = attrs.evolve if attrs.has(type(value)) else msgspec.structs.replace if isinstance(value, msgspec.Struct) else dataclasses.replace
    return value.model_copy(update=changes) if isinstance(value, pydantic.BaseModel) else replace(value, **changes)


WRITES = {
    "append": lambda chat, item: chat.items.append(item()),
    "capped list": lambda chat, item: setattr(chat, "items", [*chat.items[1:], item()]),
    "entry": lambda chat, item: chat.by_id.update(a=item()),
    "optional": lambda chat, item: setattr(chat, "last", item()),
    "copy": lambda chat, item: copied(chat, last=copied(chat.last, text="b")),
    "deep copy": lambda chat, item: copy.deepcopy(chat),
    "new": lambda chat, item: type(chat)(),
}


@each_kind
@pytest.mark.parametrize("write", WRITES)
def test_a_state_takes_any_write_after_a_rollback_unless_it_would_lose_a_set_field(make, write):
    def release(**added):
        item = make("Message", text=(str, ""), **added)
        return item, make("Chat", items=(list[item], list), by_id=(dict[str, item], dict), last=(item | None, None), **added)

    def state(**given):
        return stored(chat(items=[item(**given)], by_id={"a": item(**given)}, last=item(**given), **given))

    (old_item, old_chat), (item, chat) = release(), release(language=(str, "en"))
    for payload in state(), call(old_chat, state()), call(chat, call(old_chat, state())):
        assert call(chat, call(old_chat, payload, lambda one: WRITES[write](one, old_item))).data.count(b'"en"')
    if write == "append":
        assert call(old_chat, state(language="de"), lambda one: WRITES[write](one, old_item)).data.count(b'"de"') == 4
    else:
        with pytest.raises(raftoral.UsageError, match="language is stored but unknown"):
            call(old_chat, state(language="de"), lambda one: WRITES[write](one, old_item))


def test_the_items_of_a_set_in_a_state_may_lose_an_unset_field():
    old, new = (model("Tag", __config__={"frozen": True}, name=str, **added) for added in ({}, {"color": (str, "red")}))
    payload = stored(model("Cart", tags=(set[new], set()))(tags={new(name="a")}))
    assert len(json.loads(call(model("Cart", tags=(set[old], set())), payload, lambda cart: cart.tags.add(old(name="b"))).data)["tags"]) == 2


@pytest.mark.parametrize("language", ["en", "de"])
def test_a_waiting_call_survives_a_rollback_unless_it_has_set_the_new_field(language):
    old, new = (KINDS["dataclass"]("Chat", count=(int, 0), **added) for added in ({}, {"language": (str, "en")}))
    for payload in stored(old()), stored(new()):
        value, _ = (first := StateType("Chat", new, False)).read(payload, history := History(), "state")
        value.count, value.language = 1, language
        first.note_set_fields(value, payload, history)
        history.is_replaying = True
        second = StateType("Chat", old, False)
        assert second.read(payload, history, "state")[0] == old()
        if language == "en":
            second.check_set_fields(history)
        else:
            with pytest.raises(Unfit, match="has set the field 'language'"):
                second.check_set_fields(history)


@each_kind
def test_a_renamed_class_comes_back_as_it_was_stored(make):
    def release(prefix):
        kind = enum.Enum(f"{prefix}Kind", "BOX BAG")
        item = make(f"{prefix}Item", kind=(Literal[kind.BAG], kind.BAG), kilos=(Decimal, Decimal(2)))
        return (cls := make(f"{prefix}Parcel", item=(item | None, None)))(item=item()), cls

    for (value, first), (expected, second) in itertools.permutations([release("Old"), release("New")]):
        assert replayed(STRICT.pack(value, first, "it"), first, second) == expected
        assert replayed(STRICT.pack(value, UNKNOWN, "it"), first, second, False) == expected
        assert StateType("Parcel", second, False).read(stored(value))[0] == expected


def test_a_renamed_class_is_not_validated_twice_and_keeps_its_drawn_defaults():
    doubled = Annotated[int, pydantic.AfterValidator(lambda cents: 2 * cents)]
    old, new = (model(name, cents=doubled, id=(uuid.UUID, pydantic.Field(default_factory=uuid.uuid4))) for name in ("Parcel", "Shipment"))
    assert replayed(STRICT.pack(old(cents=1), old, "it"), old, new).cents == 2
    seen = STRICT.step_result("it", packed := values.pack({"cents": 1}), old, history := History())
    history.is_replaying = True
    assert STRICT.step_result("it", packed, new, history).id == seen.id


def test_an_input_of_a_callers_own_class_must_pass_the_validators():
    lax, checked = model("Request", cents=int), model("Order", cents=pydantic.PositiveInt)
    with pytest.raises(Unfit, match="value.cents"):
        STRICT.take(STRICT.pack(lax(cents=-1), lax, "it").payloads[0], checked, "it", History(), "it", is_own=True)


def test_another_change_of_a_type_names_the_field_and_the_former_type():
    done = dataclasses.make_dataclass("Done", [])
    for first, value, second, words in (Pending | Cancelled, Pending(), done | Cancelled, "Pending"), (int, 5, Decimal, "int"):
        old, new = model("Order", held=first), model("Order", held=second)
        with pytest.raises(Unfit, match=f"value.held was stored as {words}"):
            replayed(STRICT.pack(old(held=value), old, "it"), old, new)


@each_kind
@pytest.mark.parametrize("begin", [
    lambda ctx, value, _: ctx.step(id, value),
    lambda ctx, value, _: ctx.send("other", "go", value),
    lambda ctx, value, _: ctx.options(queue="other").activity("refund", value),
    lambda ctx, value, child: ctx.child(raftoral.App("other").remote("child", queue="other"), value),
], ids=["step", "signal", "activity", "child"])  # fmt: skip
def test_repeated_work_compares_only_the_fields_that_are_set(make, begin):
    def release(cls, **given):
        loop.call = lambda ctx, number, child: begin(ctx, cls(number=number, **given), child)
        return loop.advance(range(6), 2)

    old, new, loop = make("Line", number=(int, 0)), make("Row", number=(int, 0), note=(str, "none")), Loop(allows=False)
    assert [release(old), release(new)] == [None] * 2
    assert "allow_new_arguments" in str(release(new, note="urgent"))
    assert release(old) is None


def test_a_map_compares_only_the_fields_that_are_set():
    history, old, new = Loop(), model("Line", n=int), model("Line", n=int, note=(str, ""))

    def deploy(items):
        async def work(ctx):
            await ctx.map(raftoral.App("other").remote("child", queue="other"), items, limit=1)

        return memory_history.decide(history, work, True, payload_bytes=2 << 20)

    assert [deploy([old(n=1)]), deploy([new(n=1)])] == [None] * 2
    assert "differ in a value" in str(deploy([new(n=1, note="urgent")]))


def test_a_repeated_signal_stays_the_same_request_if_it_gains_an_unset_field():
    old, new = model("Paid", cents=int), model("Paid", cents=int, note=(str, ""))
    first, again, other = (STRICT.pack_all([one], "it") for one in (old(cents=1), new(cents=1), new(cents=1, note="late")))
    function = raftoral.App("other").remote("work", queue="other")
    assert _are_equal_lists(function, first, again) and not _are_equal_lists(function, first, other)


@needs_raftoral
@pytest.mark.parametrize("language", ["en", "de"])
def test_a_worker_records_the_fields_that_a_waiting_call_has_set(address, language):
    def release(**added):
        app = raftoral.App(f"chat-{language}", lease=1)

        @app.object(f"Chat-{language}", model("Chat", count=(int, 0), **added)).method
        async def say(ctx) -> int:
            if added and language != "en":
                ctx.state.language = language
            await ctx.step(is_waiting.set)
            return await ctx.receive("go", int)

        return app, say

    async def check():
        (new, say), (old, old_say) = release(language=(str, "en")), release()
        async with new.serve(address):
            run = await say.of("a").options(id="first").start()
            await asyncio.to_thread(is_waiting.wait, PATIENCE)
            while (await run.describe()).wait.reason != "Signal":
                await asyncio.sleep(0.02)
        async with old.serve(address):
            run = old_say.of("a").handle("first")
            await run.signal("go", 7)
            if language == "en":
                assert await run.result() == 7
            while language != "en" and "has set the field 'language'" not in (await run.describe()).wait.message:
                await asyncio.sleep(0.02)

    is_waiting = threading.Event()
    asyncio.run(asyncio.wait_for(check(), PATIENCE))
