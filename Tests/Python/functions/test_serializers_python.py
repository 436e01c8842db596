"""Types that users bring: serializers, attrs and msgspec. Also secrets, and values that the short way must leave to the long one."""

import asyncio
import dataclasses
import json
import random
import subprocess
import uuid
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import attrs
import msgspec
import numpy as np
import pandas as pd
import pydantic
import pytest
import raftoral
from pydantic import Field, create_model
from pydantic_core import core_schema
from raftoral import _values as values
from raftoral._errors import Unfit, Unstorable, UsageError
from raftoral._values import rules
from raftoral._values.rules import FORMAT_1, FORMAT_2, LENIENT, STRICT
from raftoral._values.stored import notes, serializers
from raftoral._values.stored.hints import hint_of
from raftoral._wire import names
from raftoral._wire import schema as pb

from functions import memory_history
from functions.generated_values import Fee, History, Money
from functions.sites import needs_raftoral, node_command
from functions.state_changes import call, model
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY


def forget(cls):
    del serializers.BY_CLASS[cls]
    rules.forget_records()
    rules.forget_hints()


@pytest.fixture
def register():
    before = set(serializers.BY_CLASS)
    yield raftoral.App("values").serializer
    for cls in serializers.BY_CLASS.keys() - before:
        forget(cls)


def stored(value, hint):
    return STRICT.step_result("it", STRICT.pack(value, hint, "it"), hint, History())


def test_the_registered_class_needs_no_hint_and_a_member_of_its_family_does():
    assert repr(stored({"a": Money(Decimal("1.10"))}, Any)) == "{'a': Money(Decimal('1.10'))}"
    for hint in Any, Money:
        with pytest.raises(Unstorable, match=r"value\[0\] (was stored as|is of the type) Fee"):
            stored([Fee(1)], list[hint])
    with pytest.raises(Unfit, match="was stored as Fee"):
        STRICT.unpack(STRICT.pack_all([Fee(1)], "it"), type("Tax", (Money,), {}), "it")


def test_a_serializer_reads_the_json_of_other_clients():
    box = create_model("Box", __config__={"arbitrary_types_allowed": True}, fees=list[Fee | None])
    assert repr(STRICT.unpack(values.pack({"fees": [[5], None]}), box, "it").fees) == "[Fee(5), None]"
    with pytest.raises(Unfit, match="refused by the serializer 'generated'"):
        STRICT.unpack(values.pack(5), Money, "it")


def test_a_serializer_that_loses_a_part_is_refused_despite_the_equality_of_its_class(register):
    class Account:
        def __init__(self, id, cents=0):
            self.id, self.cents = id, cents

        def __eq__(self, other):
            return self.id == other.id

    register(Account, dump=lambda one: one.id, load=lambda id, cls: cls(id))
    assert stored(Account(1), Account).id == 1
    with pytest.raises(Unstorable, match=r"value\[0\].cents comes back as another value. Let the serializer"):
        stored([Account(1, 5)], list[Account])
    forget(Account)
    register(Account, dump=lambda one: one.id, load=lambda id, cls: cls(id), equal=Account.__eq__)
    assert stored(Account(1, 5), Account).cents == 0


def test_arrays_and_frames_are_compared_with_their_types(register):
    register(np.ndarray, dump=np.ndarray.tolist, load=lambda data, cls: np.array(data))
    register(pd.DataFrame, dump=lambda frame: frame.to_dict("list"), load=lambda data, cls: cls(data), equal=pd.DataFrame.equals)
    array, frame = np.array([[1.5, np.nan]]), pd.DataFrame({"a": [1.5, None]})
    assert repr(stored(array, np.ndarray)) == repr(array) and stored(frame, pd.DataFrame).equals(frame)
    for value in np.array([1], "int8"), np.zeros((0, 2)), frame.astype("float32"), frame.set_axis([3, 4]):
        with pytest.raises(Unstorable, match="comes back from its serializer as another value"):
            stored(value, type(value))


class Slot:
    __slots__ = ("held",)

    def __init__(self, held):
        self.held = held


@pytest.mark.parametrize(("held", "dump"), [
    (1.5, round), (Decimal("1.50"), float), (True, int), ((1,), list), ({"a": 1}, str), ([1.0], lambda _: [1]), (np.int8(1), int),
])  # fmt: skip
def test_nothing_is_converted_within_the_value_of_a_serializer(register, held, dump):
    register(Slot, dump=lambda one: dump(one.held), load=lambda data, cls: cls(data))
    with pytest.raises(Unstorable, match=r"value.held\S* is of the type .* Let the serializer"):
        stored(Slot(held), Slot)


def test_a_value_whose_equality_cannot_be_seen_needs_equal(register):
    register(pd.DataFrame, dump=lambda frame: frame.to_dict("list"), load=lambda data, cls: cls(data))
    register(random.Random, dump=lambda _: 1, load=lambda seed, cls: cls(seed))
    for value in pd.DataFrame({"a": [1]}), random.Random(2):
        with pytest.raises(Unstorable, match="Give the serializer a function `equal`"):
            stored(value, type(value))


def test_a_refusal_gives_the_advice_that_fits(register):
    register(np.ndarray, dump=lambda one: (one.dtype.str, one.tobytes()), load=lambda data, cls: np.frombuffer(data[1], data[0]))
    register(Slot, dump=lambda one: one.held, load=lambda data, cls: cls(data), equal=np.testing.assert_equal)
    for value, words in [
        (np.float32(1), "Give that class a serializer"), (pd.Timestamp(0), "Give that class a serializer"),
        (np.ma.array([1]), "Let the serializer"), (np.array([None]), "Let the serializer"),
        (Slot(pd.NaT), "dumped by the serializer 'Slot' .*NaTType"), (Slot(1), r"another value \(AssertionError: Items are not equal:\)"),
    ]:  # fmt: skip
        with pytest.raises(Unstorable, match=words) as refusal:
            stored(value, type(value))
        assert "exact class" not in str(refusal.value)
    with pytest.raises(UsageError, match="app.serializer"):
        STRICT.unpack(values.pack({}), dataclasses.make_dataclass("Bill", [("total", random.Random)]), "it")


@needs_raftoral
def test_an_update_whose_serializer_is_missing_is_rejected_and_keeps_its_id_free(register, address):
    app = raftoral.App("lacking")

    @app.function
    async def work(ctx) -> None:
        ctx.on_update("pay", lambda slot: slot.held)
        await ctx.receive("end")

    async def check():
        async with app.serve(address):
            run = await work.start()
            # The worker shares the process, so the serializer goes once the client has used it.
            register(Slot, dump=lambda one: one.held, load=lambda data, cls: cls(data), equal=lambda *_: not forget(Slot))
            with pytest.raises(raftoral.RunFailed, match="which this process lacks"):
                await run.update("pay", Slot(5), id="once")
            register(Slot, dump=lambda one: one.held, load=lambda data, cls: cls(data))
            assert await run.update("pay", Slot(5), id="once") == 5

    asyncio.run(asyncio.wait_for(check(), PATIENCE))


def test_typescript_loads_only_what_returns_to_python_as_it_was():
    script = """
        const { decode, encode } = require("./SDKs/TypeScript/dist/wire/protobuf");
        const { Rules } = require("./SDKs/TypeScript/dist/values/rules");
        class Money { constructor(amount) { this.amount = amount; } }
        const rules = new Rules(3, true, [{ type: Money, name: "generated", dump: (one) => [one.amount], load: (data) => new Money(...data) }]);
        for (const hex of process.argv.slice(1)) {
          try { console.log(encode("Payloads", rules.pack(rules.unpackAll(decode("Payloads", Buffer.from(hex, "hex"))), "it")).toString("hex")); }
          catch (error) { console.log(error.message); }
        }"""
    shared, unshared = [Money("1.10"), [Money(b"text")], Money({"a": [Money(1.5)]})], [Money(Decimal("1.10")), Money((1,)), Money({1: 2})]
    sent = [STRICT.pack_all([value], "it").SerializeToString().hex() for value in shared + unshared]
    lines = subprocess.check_output([*node_command(), "-e", script, *sent], cwd=REPOSITORY, text=True, timeout=PATIENCE).splitlines()
    assert repr([STRICT.unpack(pb.Payloads.FromString(bytes.fromhex(line)), Any, "it") for line in lines[:3]]) == repr(shared)
    assert len(lines) == 6 and all("has dumped a type that TypeScript lacks" in line for line in lines[3:])


def test_a_class_that_gets_a_serializer_still_reads_its_stored_values(register):
    old = STRICT.pack(value := (point := dataclasses.make_dataclass("Point", [("x", int)]))(1), point, "it")
    register(point, dump=lambda one: one.x, load=lambda x, cls: cls(x))
    assert STRICT.step_result("it", old, point, History()) == stored(value, point) == value
    assert STRICT.pack(value, point, "it").payloads[0].data == b"1"


def test_a_worker_that_lacks_a_serializer_stalls_and_keeps_the_signal(register):
    class Token(Money): ...

    async def work(ctx):
        seen.append(await ctx.receive("token"))

    register(Token, dump=vars, load=lambda data, cls: cls(**data))
    history, seen = memory_history.History("work", "runs"), []
    history.signal("token", None)
    history.events[-1].workflow_execution_signaled_event_attributes.input.CopyFrom(STRICT.pack_all([Token(5)], "it"))
    forget(Token)
    assert "the serializer 'Token', which this process lacks" in str(memory_history.decide(history, work, True))
    register(Token, dump=vars, load=lambda data, cls: cls(**data))
    assert memory_history.decide(history, work, True) is None and repr(seen) == "[Token(5)]"


def test_a_worker_that_lacks_the_serializer_of_a_failures_detail_stalls(register):
    class Token(Money): ...

    async def work(ctx):
        try:
            await ctx.step(int)
        except raftoral.StepFailed as error:
            seen.append(error.details)

    register(Token, dump=vars, load=lambda data, cls: cls(**data))
    history, seen = memory_history.History("work", "runs"), []
    assert memory_history.decide(history, work, True) is None
    failure = values.new_failure(raftoral.Failed("no", Token(5)), STRICT)
    history.add("activity_task_failed", scheduled_event_id=history.steps.popitem()[1], failure=failure, retry_state="RETRY_STATE_NON_RETRYABLE_FAILURE")
    forget(Token)
    assert "which this process lacks" in str(memory_history.decide(history, work, True))
    register(Token, dump=vars, load=lambda data, cls: cls(**data))
    assert memory_history.decide(history, work, True) is None and repr(seen) == "[(Token(5),)]"


def test_wrong_serializers_are_refused(register):
    for cls, name, words in (object, None, "by itself"), (Decimal, None, "by itself"), (Fee, "Map", "the name"), (Fee, "generated", "once"), (Money, None, "once"):
        with pytest.raises(UsageError, match=words):
            register(cls, name=name, dump=str, load=lambda data, cls: data)


def test_a_state_may_hold_a_serialized_value():
    cart = model("Cart", __config__={"arbitrary_types_allowed": True}, total=(Money | None, None))
    payload = call(cart, values.pack({}).payloads[0], lambda one: setattr(one, "total", Money(1)))
    assert json.loads(call(cart, payload, lambda one: setattr(one.total, "amount", 2)).data) == {"total": [2]}


@attrs.frozen(cache_hash=True)
class Item:
    _cents: int = attrs.field(converter=lambda euros: euros * 100, validator=attrs.validators.gt(0))
    id: uuid.UUID = attrs.Factory(uuid.uuid4)


class Parcel(msgspec.Struct, frozen=True, rename="camel"):
    net_weight: Decimal
    id: uuid.UUID = msgspec.field(default_factory=uuid.uuid4)


@pytest.mark.parametrize(("value", "foreign", "wrong"), [(Item(3), {"cents": 1}, {"cents": 0}), (Parcel(Decimal(1)), {"netWeight": "1"}, {})])
def test_attrs_and_msgspec_need_no_serializer(value, foreign, wrong):
    cls, history = type(value), History()
    assert stored({value}, set[cls]) == {value}
    first = STRICT.step_result("it", values.pack(foreign), cls, history)
    history.is_replaying = True
    assert STRICT.step_result("it", values.pack(foreign), cls, history) == first
    with pytest.raises(Unfit):
        STRICT.unpack(values.pack(wrong), cls, "it")


def test_attrs_with_a_schema_for_pydantic_is_stored_as_that_says():
    @attrs.frozen
    class Code:
        text: str

        @classmethod
        def __get_pydantic_core_schema__(cls, *_):
            dump = core_schema.plain_serializer_function_ser_schema(lambda one: one.text)
            return core_schema.no_info_after_validator_function(cls, core_schema.str_schema(), serialization=dump)

    assert STRICT.pack(Code("a"), Code, "it").payloads[0].data == b'"a"' and stored(Code("a"), Code) == Code("a")


def test_the_digest_of_a_set_of_attrs_ignores_its_order():
    tag = attrs.make_class("Tag", {"name": attrs.field(type=str)}, frozen=True, eq=False)
    tag.__hash__ = lambda self: 0
    tags = [tag("a"), tag("b")]
    digests = {values.digest(args, {}, STRICT.pack_all(args, "it")) for args in ([set(tags)], [{tags[1], tags[0]}])}
    assert len(digests) == 1


def test_a_secret_is_found_by_its_type():
    note = create_model("Note", title=str, card=str)(title="Secret Santa", card="**********")
    assert json.loads(values.to_json(note))["card"] == "**********"
    for secret in pydantic.SecretStr("a"), pydantic.SecretBytes(b"a"), pydantic.Secret(1):
        with pytest.raises(Unstorable, match="secret"):
            values.to_json([create_model("Login", key=(Any, Field(repr=False))).model_construct(key=secret)])
    shown = create_model("Login", key=Annotated[pydantic.SecretStr, pydantic.PlainSerializer(pydantic.SecretStr.get_secret_value)])
    assert stored(shown(key="a"), shown).key.get_secret_value() == "a"


def from_typescript(data, hint=Any, chosen=STRICT, **noted):
    (packed := values.pack(data)).payloads[0].metadata[names.NOTES_KEY] = json.dumps({"forms": []} | noted).encode()
    return chosen.unpack(packed, hint, "it")


def test_the_dates_maps_and_sets_of_typescript_are_pythons_own():
    text, moment = "2030-01-02T00:00:00.000Z", datetime(2030, 1, 2, tzinfo=UTC)
    assert from_typescript([text] * 3, dates=[[[0, 2]]]) == [moment, moment, text]
    assert from_typescript(text, str, dates=[[]]) == from_typescript(text, Any, FORMAT_2, dates=[[]]) == text
    forms = [[[0, 1], "type", "Set"], [[], "type", "Map"]]
    assert from_typescript([[text, [1]]], dates=[[0, 0]], forms=forms) == {moment: {1}}
    assert repr(from_typescript([[5]], list[Fee], forms=[[[0], "type", "generated"]])) == "[Fee(5)]"
    for data, name in ([1, True], "Set"), ([{}], "Set"), ([[1, 0], ["1", 0]], "Map"), ([[[], 0]], "Map"):
        with pytest.raises(Unfit, match=f"cannot be read in Python: value has a {name} .* send an array"):
            from_typescript(data, forms=[[[], "type", name]])
    assert from_typescript([1], Any, FORMAT_1, forms=[[[], "type", "Set"]]) == [1]


Priced = create_model("Priced", price=(float, 0), at=(datetime | None, None))


@pytest.mark.parametrize(("value", "hint"), [
    ([1e16, 1e-5, 0.0001, -0.0, 1], Any), ([Priced(), Priced(price=1), Priced(at=datetime(2030, 1, 2, tzinfo=ZoneInfo("Asia/Tokyo")))], list[Priced]),
    ([{"a": 1, "b": Decimal(1)}, {"b": None, "c": ()}, {}], Any), ([{1: 2, 3: 4}, {}], Any), ("\x00\x1f\x7f\u2028/", str),
])  # fmt: skip
def test_the_short_way_writes_the_bytes_of_the_long_one(value, hint):
    assert notes.write_short(value, hint_of(hint), True) == notes.write(value, hint_of(hint), True)
    assert stored(value, hint) == value


def test_the_short_way_leaves_what_would_not_come_back():
    parent = {}
    parent["children"] = [{"parent": parent} for _ in range(3_000)]
    odd = datetime(2030, 1, 2, tzinfo=timezone(timedelta(seconds=1)))
    for value in parent, [10**5_000], [odd], [Decimal("sNaN")]:
        assert not notes.write_short(value, hint_of(Any), True)
    with pytest.raises(Unstorable, match="[cC]ircular"):
        LENIENT.pack(parent, Any, "it")
