"""The state of an object under changed classes."""

import copy
import dataclasses
import json
from dataclasses import field, make_dataclass
from datetime import date
from decimal import Decimal
from types import SimpleNamespace
from typing import Annotated, Any

import pydantic
import pytest
import raftoral
from raftoral._values.states import StateType

from functions.state_changes import call, model, stored


def dataclass(name, /, **fields):
    return make_dataclass(name, [(key, hint, field(default_factory=lambda one=one: one)) for key, (hint, one) in fields.items()])


@pytest.mark.parametrize("make", [model, dataclass])
def test_unknown_fields_follow_their_instances_with_their_types(make):
    def release(**added):
        item = make("Item", name=(str, ""), **added)
        return item, make("Cart", items=(list[item], []), last=(item | None, None), by_day=(dict[date, item], {}), **added)

    def change(cart):
        cart.items, cart.last = [cart.last, cart.items[1]], None

    (old_item, old_cart), (item, cart), day = release(), release(extra=(Any, None)), date(2030, 1, 2)
    first, second, last = item(name="a", extra=1), item(name="b", extra={day: (Decimal("1.50"), b"\xff")}), item(name="c", extra={3})
    payload = stored(cart(items=[first, second], last=last, by_day={day: item(extra=day)}, extra=float("inf")))
    changed = call(old_cart, payload, change)
    assert call(old_cart, changed) == changed
    assert StateType("Cart", cart, False).read(changed)[0] == cart(
        items=[last, second], last=None, by_day={day: item(extra=day)}, extra=float("inf")
    )
    for replace in copy.deepcopy, lambda _: old_cart(), lambda one: one.by_day.update({day: old_item()}):
        with pytest.raises(raftoral.UsageError, match="extra is stored but unknown"):
            call(old_cart, payload, replace)


@pytest.mark.parametrize("make", [model, dataclass])
@pytest.mark.parametrize(("name", "value"), [("count", 2.5), ("count", None), ("stock", -1)])
def test_the_call_that_breaks_a_field_does_not_store_it(make, name, value):
    cart = make("Cart", count=(int, 0), stock=(pydantic.NonNegativeInt, 0))
    with pytest.raises(raftoral.UsageError, match=f"cannot be stored.*{name}"):
        call(cart, stored(cart()), lambda one: setattr(one, name, value))


def test_a_field_is_renamed_or_removed_only_on_request():
    class Migrating(pydantic.BaseModel):
        euros: int = 0

        @pydantic.model_validator(mode="before")
        @classmethod
        def convert(cls, data):
            return {"euros": data["cents"] // 100} if "cents" in data else data

    @dataclasses.dataclass
    class Retiring:
        __retired_fields__ = ("cents",)
        amount: int = 0

    payload = stored(model("Cart", cents=(int, 0))(cents=500))
    for name in "Cart", "Basket":
        with pytest.raises(raftoral.UsageError, match="validation_alias='cents'"):
            call(model(name, amount=(int, 0)), payload)
    aliased = model("Cart", amount=(int, pydantic.Field(0, validation_alias="cents")))
    assert [json.loads(call(cls, payload).data) for cls in (aliased, Migrating, Retiring)] == [{"amount": 500}, {"euros": 5}, {"amount": 0}]


def hiding(form, retired=(), **added):
    """A cart whose item cannot be paired with its stored fields."""
    item = model("Item", __config__={"frozen": True}, name=(str, "tea"), **added)
    item.__retired_fields__ = retired
    if form == "set":
        return model("Cart", count=(int, 0), held=(frozenset[item], frozenset({item(**dict.fromkeys(added, "given")), item(name="milk")})))
    dump, load = {
        "wrapped": (lambda one: [one.model_dump()], lambda data: data[0]),
        "json": (lambda one: one.model_dump_json(), json.loads),
        "row": (lambda one: list(vars(one).values()), lambda data: dict(zip(item.model_fields, data))),
        "text": (lambda one: ":".join(vars(one).values()), lambda data: dict(zip(item.model_fields, data.split(":")))),
    }[form]
    hint = Annotated[item, pydantic.PlainSerializer(dump), pydantic.BeforeValidator(lambda one: one if type(one) is item else load(one))]
    return model("Cart", count=(int, 0), held=(hint, item()))


@pytest.mark.parametrize("form", ["set", "wrapped", "json", "row", "text"])
def test_an_unknown_field_that_cannot_be_kept_stalls_only_a_writing_call(form):
    def count(cart):
        cart.count += 1

    old, new = hiding(form), hiding(form, extra=(str, "x"))
    with pytest.raises(raftoral.UsageError, match="held.* would lose.*deploy the newer code"):
        call(old, payload := stored(new()), count)
    assert call(old, payload) == payload
    allowed = [(new, payload), (new, stored(old()))]
    if form not in ("row", "text"):
        renamed = hiding(form, other=(str, pydantic.Field("", validation_alias=pydantic.AliasChoices("other", "extra"))))
        allowed += [(hiding(form, ("extra",)), payload), (renamed, payload)]
    for cls, given in allowed:
        assert json.loads(call(cls, given, count).data)["count"] == 1


@pytest.mark.parametrize(("wide", "narrow", "lossy", "exact"), [
    (Decimal, float, Decimal("1.123456789012345678901"), Decimal("1.10")),
    (list[int], set[int], [3, 1, 3], [3, 1]),
    (dict[str, list[int]], dict[str, list[float]], {"a": [2**60 + 1]}, {"a": [2]}),
])
def test_a_narrower_type_never_changes_a_stored_value(wide, narrow, lossy, exact):
    def count(cart):
        cart.count += 1

    new, old = (model("Cart", count=(int, 0), held=(kind | None, None)) for kind in (wide, narrow))
    assert json.loads(call(old, stored(new(held=exact)), count).data)["count"] == 1
    with pytest.raises(raftoral.UsageError, match="held.* would lose"):
        call(old, stored(new(held=lossy)), count)


def test_a_call_that_a_rollback_stalls_gets_the_harmless_advice_first():
    replay = SimpleNamespace(is_replaying=True, pinned=lambda key: None)
    with pytest.raises(raftoral.UsageError, match="dropped; after a rollback, deploy the newer code again, or reset.*deletes"):
        StateType("Cart", model("Cart"), False).read(stored(model("Cart", extra=(int, 1))(extra=2)), replay, "state")


def test_wrong_declarations_are_refused():
    async def body(ctx):
        pass

    app = raftoral.App("shop")
    carts = app.object("Cart", dict[str, int])
    bound = carts.method(body).of("ada")
    for words, mistake in {
        "already has": lambda: app.object("Cart", dict),
        "another name": lambda: app.function(name="Cart")(body),
        "without '/'": lambda: app.object("a/b", dict),
        "1 to 128 bytes": lambda: app.object("x" * 129, dict),
        "all have defaults": lambda: app.object("Other", make_dataclass("Other", ["cents"])),
        "two methods": lambda: carts.method(body),
        "remote_method": lambda: app.remote_object("Cart", queue="other").method(body),
        "timeout of a call is None": lambda: bound.options(timeout=None),
        "no option 'reuse'": lambda: bound.options(reuse=True),
        "the id of a call": lambda: bound.options(id="x" * 1_000),
        "ctx.clear": lambda: carts._state.write(None),
    }.items():
        with pytest.raises(raftoral.UsageError, match=words):
            mistake()
