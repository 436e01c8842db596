"""A stored state comes back with its values under changed classes, or is refused."""

import collections
import dataclasses
import enum
import json
import time
from datetime import UTC, date, datetime
from decimal import Decimal
from ipaddress import IPv4Address
from typing import Annotated, Any
from uuid import UUID

import pydantic
import pytest
import raftoral
from raftoral import _values as values
from raftoral._values.states import StateType
from typing_extensions import TypedDict

from functions.state_changes import call, model, stored

Status, Renumbered = enum.Enum("Status", "HELD SOLD"), enum.Enum("SeatStatus", "FREE HELD SOLD")
Renamed = enum.Enum("SeatStatus", "HELD SOLD")
Point, Swapped = collections.namedtuple("Point", "x y"), collections.namedtuple("Place", "y x")
Clamped = Annotated[int, pydantic.AfterValidator(lambda cents: min(cents, 1_000))]
Lower = Annotated[str, pydantic.StringConstraints(to_lower=True)]


def read(cls, payload, is_remote=False):
    return StateType("Cart", cls, is_remote).read(payload)[0]


def held(hint, value):
    cart = model("Cart", held=(hint, None))()
    cart.held = value
    return stored(cart)


def frozen(name, **fields):
    return model(name, __config__={"frozen": True}, **fields)


@pytest.mark.parametrize("is_remote", [False, True])
@pytest.mark.parametrize(("former", "value", "hint"), [
    (Status, Status.SOLD, Renumbered),
    (set[Status], {Status.SOLD}, set[Renumbered]),
    (dict[Status, int], {Status.SOLD: 1}, dict[Renumbered, int]),
    (Point, Point(1, 2), Swapped),
    (int, 5_000, Clamped),
    (list[int], [1, 5_000], list[Clamped]),
    (set[str], {"Ada"}, set[Lower]),
    (dict[str, int], {"Ada": 1}, dict[Lower, int]),
    (dict[str, int], {"1": 5, "01": 7}, dict[int, int]),
    (str, "01234", int),
    (int, 2**60 + 1, Annotated[float, pydantic.AfterValidator(float)]),
])
def test_a_changed_class_alters_no_value(former, value, hint, is_remote):
    # The owner's renamed class counts as the stored one: it reads by name, and its validators do not run again.
    if not is_remote and hint not in (int, dict[int, int]) and value != 2**60 + 1:
        found = read(model("Basket", held=(hint, None)), held(former, value)).held
        assert (found.x, found.y) == value if former is Point else "SOLD" in repr(found) or found == value
        return
    with pytest.raises(raftoral.UsageError, match="held.* would lose its stored value; restore the former"):
        read(model("Basket", held=(hint, None)), held(former, value), is_remote)


def test_a_renamed_dataclass_does_not_initialize_its_fields_again():
    def wallet(name):
        clamp = {"__post_init__": lambda self: setattr(self, "cents", min(self.cents, 1_000))}
        return dataclasses.make_dataclass(name, [("cents", int, 0)], namespace=clamp)

    payload = call(old := wallet("Wallet"), stored(old()), lambda one: setattr(one, "cents", 5_000))
    assert read(old, payload).cents == read(wallet("Purse"), payload).cents == 5_000
    with pytest.raises(raftoral.UsageError, match="cents would lose"):
        read(wallet("Purse"), payload, is_remote=True)


@pytest.mark.parametrize(("former", "value", "hint", "expected"), [
    (Status, Status.SOLD, Renamed, Renamed.SOLD),
    (Status, Status.SOLD, enum.Enum("Status", "FREE HELD SOLD"), "SOLD"),
    (int, 2, Status, Status.SOLD),
    (int, 500, Clamped, 500),
    (int, 5, Decimal, Decimal(5)),
    (float, 0.1, Decimal, Decimal("0.1")),
    (dict[str, int], {"1": 5}, dict[int, int], {1: 5}),
    (list[int], [10, 9], set[float], {9.0, 10.0}),
    (str, "2030-01-02T00:00:00.000Z", datetime, datetime(2030, 1, 2, tzinfo=UTC)),
    (str, "a,b", Annotated[list[str], pydantic.BeforeValidator(lambda text: text.split(","))], ["a", "b"]),
])
def test_a_changed_class_that_keeps_the_values_is_read(former, value, hint, expected):
    found = read(model("Basket", held=(hint, None)), held(former, value)).held
    assert (found.name if expected == "SOLD" else found) == expected


@pytest.mark.parametrize(("hint", "value"), [
    (Any, {(1, "a"): [b"\xff", {date(2030, 1, 2)}, float("inf")], None: 0, True: UUID(int=1)}),
    (dict[Status, Point], {Status.SOLD: Point(1, 2)}),
    (frozenset[frozenset[str]], frozenset({frozenset("abc"), frozenset("bcd")})),
    (pydantic.RootModel[list[Status]], pydantic.RootModel[list[Status]]([Status.SOLD])),
    (list[float], [float("nan"), -0.0]),
    (IPv4Address, IPv4Address("127.0.0.1")),
    (pydantic.Base64Bytes, b"hello"),
    (enum.Flag("Rights", "READ WRITE"), 3),
])
def test_an_unchanged_class_reads_what_it_has_written(hint, value):
    payload = held(hint, hint(value) if isinstance(hint, enum.EnumType) else value)
    assert call(model("Cart", held=(hint, None)), payload).data


def test_the_data_of_another_language_keeps_its_keys_and_forms():
    cart = model("Cart", logo=(pydantic.Base64Bytes, b""), by_flag=(dict[bool, int], {}))
    assert read(cart, values.pack({"logo": "aGk=", "by_flag": {"true": 1}}).payloads[0]).logo == b"hi"
    part, payload = TypedDict("Part", {"a": int}, total=False), values.pack({"a": 1, "b": 2}).payloads[0]
    assert read(part, payload, is_remote=True) == {"a": 1}
    with pytest.raises(raftoral.UsageError, match="would lose"):
        read(part, payload)


def test_a_large_set_is_compared_in_about_linear_time():
    old, new = frozen("Item", id=(int, 0)), frozen("Item", id=(int, 0), note=(str, ""))
    payload, start = held(set[old], {old(id=id) for id in range(5_000)}), time.process_time()
    assert len(read(model("Cart", held=(set[new], None)), payload).held) == 5_000 and time.process_time() - start < 10


def test_a_call_cannot_store_what_the_next_one_would_alter():
    cart = model("Cart", items=(list[model("Item", name=(Lower, ""))], []))
    assert json.loads(call(cart, stored(cart()), lambda one: one.items.append({"name": "tea"})).data) == {"items": [{"name": "tea"}]}
    with pytest.raises(raftoral.UsageError, match="cannot be stored.*name would lose"):
        call(cart, stored(cart()), lambda one: one.items.append({"name": "Tea"}))


@pytest.mark.parametrize("value", [-1, "many"])
def test_binary_bytes_are_not_blamed_for_another_field(value):
    cart = model("Cart", logo=(bytes, b"\xff"), stock=(pydantic.NonNegativeInt, 0))
    with pytest.raises(raftoral.UsageError, match=r"cannot be stored.*value\.stock"):
        call(cart, stored(cart()), lambda one: setattr(one, "stock", value))


def test_a_state_of_plain_json_is_parsed_once(monkeypatch):
    state = StateType("Cart", dict[str, list[int]], False)
    monkeypatch.delattr(StateType, "check_kept")
    assert state.read(state.write({"a": [1]})) == ({"a": [1]}, None)
