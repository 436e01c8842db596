"""A replay sees what the run saw, although names, numbers, the clock or a draw have changed."""

import dataclasses
import enum
import itertools
import threading
import uuid
from collections import namedtuple
from datetime import date, datetime
from decimal import Decimal
from http import HTTPStatus
from typing import Annotated, Any

import pydantic
import pytest
from pydantic import BaseModel, PrivateAttr, create_model
from raftoral import _values as values
from raftoral._errors import Unfit, Unstorable, UsageError
from raftoral._values.rules import FORMAT_2, LENIENT, STRICT
from sqlalchemy import orm

from functions.generated_values import Color, Grade, History, portrait

# Each gives a hint, and a value within it.
PLACES = [
    lambda hint, value: (hint, value),
    lambda hint, value: (dict[str, list[hint | None]], {"a": [value]}),
    lambda hint, value: (cls := create_model("Box", item=hint), cls.model_construct(item=value)),
    lambda hint, value: (create_model("Box", item=hint, id=(uuid.UUID, pydantic.Field(default_factory=uuid.uuid4))), {"item": value}),
    lambda hint, value: (cls := dataclasses.make_dataclass("Box", [("item", hint)]), cls(value)),
]


def inner(value):
    return value["a"][0] if isinstance(value, dict) else getattr(value, "item", value)


def begin(rules, hint, value, is_foreign=False):
    """Returns what the run sees, and its replay."""
    packed, history = values.pack(value) if is_foreign else rules.pack(value, hint, "it"), History()
    seen = rules.step_result("it", packed, hint, history)
    history.is_replaying = True
    return seen, lambda new=hint: rules.step_result("it", packed, new, history)


@pytest.mark.parametrize("kind", [enum.Enum, enum.IntEnum, enum.Flag, tuple])
def test_what_is_stored_by_number_keeps_its_name_or_stalls(kind):
    def make(names):
        return namedtuple("Plan", names, defaults=[0] * len(names)) if kind is tuple else kind("Plan", names)

    old = make(("a", "b"))
    edits = [names for count in (2, 3) for names in itertools.permutations("abc", count)]
    for place, (rules, is_foreign) in itertools.product(PLACES, [(STRICT, False), (STRICT, True), (LENIENT, False), (FORMAT_2, False)]):
        _, replay = begin(rules, *place(old, old(5, 7) if kind is tuple else old.b), is_foreign)
        for names in edits:
            if rules is FORMAT_2 and not {"a", "b"} <= set(names):
                continue
            try:
                read = inner(replay(place(make(names), None)[0]))
            except Unfit:
                assert rules is not FORMAT_2 and names[:2] != ("a", "b")
            else:
                assert read == tuple({"a": 5, "b": 7, "c": 0}[name] for name in names) if kind is tuple else read.name == "b"


@pytest.mark.parametrize("derive", [property, pydantic.computed_field])
def test_a_strict_run_stalls_if_a_property_and_a_field_trade_places(derive):
    class Bill(BaseModel):
        @derive
        def tax(self) -> int:
            return 7

    plain = create_model("Bill", tax=(int, 0))
    for (old, value, new), is_foreign in itertools.product([(Bill, Bill(), plain), (Bill, {}, plain), (plain, plain(tax=3), Bill)], [False, True]):
        seen, replay = begin(STRICT, old, value, is_foreign)
        assert replay() == seen
        with pytest.raises(Unfit, match="value.tax"):
            replay(new)
    assert begin(STRICT, plain, plain(tax=7))[1](Bill).tax == 7


def expiring(cls):
    def check(value):
        assert not expired
        return value

    expired = []
    return Annotated[cls, pydantic.AfterValidator(check)], expired


@pytest.mark.parametrize(("cls", "value"), [(date, date.max), (date, "2001-02-03"), (int, 2030)])
def test_a_value_that_was_accepted_outlasts_its_validator(cls, value):
    for place, rules, is_foreign in itertools.product(PLACES, [STRICT, LENIENT], [False, True]):
        hint, expired = expiring(cls)
        seen, replay = begin(rules, *place(hint, value), is_foreign)
        expired.append(True)
        assert portrait(replay()) == portrait(seen)
        with pytest.raises(Unfit):
            replay(place(uuid.UUID, None)[0])


def test_only_the_result_of_a_step_may_expire_before_its_first_read():
    for place in PLACES:
        hint, value = place(pydantic.FutureDatetime, datetime.fromisoformat("2999-01-01T00:00Z"))
        packed = STRICT.pack(value, hint, "it")
        packed.ParseFromString(packed.SerializeToString().replace(b"2999-01-", b"1999-01-"))
        assert inner(STRICT.step_result("it", packed, hint, History())).year == 1999
    with pytest.raises(Unfit):
        STRICT.take(packed.payloads[0], hint, "an input", History(), is_own=True)


def test_the_copy_of_an_accepted_value_is_bounded():
    hint = Annotated[str, pydantic.AfterValidator(str.lower)]
    assert STRICT.pack("A" * 70_000, hint, "it").ByteSize() < 71_000


class Keyed(BaseModel):
    _key: str = PrivateAttr(default_factory=lambda: uuid.uuid4().hex)
    _lock: Any = PrivateAttr(default_factory=threading.Lock)
    _token: str = PrivateAttr(default_factory=lambda: "hidden")


@dataclasses.dataclass
class Tagged:
    def __post_init__(self):
        self._key = uuid.uuid4()


@pytest.mark.parametrize("cls", [Keyed, Tagged])
@pytest.mark.parametrize("rules", [STRICT, LENIENT])
def test_a_drawn_private_attribute_is_the_same_in_each_replay(cls, rules):
    seen, replay = begin(rules, list[cls], [{}, {}])
    assert [one._key for one in replay()] == [one._key for one in seen]
    rules.step_result("it", values.pack({}), cls, history := History())
    assert "hidden" not in str(history.markers)


def test_a_new_run_stalls_if_one_field_goes_and_another_comes():
    old, new = create_model("Order", legacy=str), create_model("Order", note=(str, ""))
    _, replay = begin(FORMAT_2, old, old(legacy="a"))
    assert replay(new) == replay(new) == new()
    for rules in STRICT, LENIENT:
        with pytest.raises(Unfit, match="validation_alias='legacy'"):
            begin(rules, old, old(legacy="a"))[1](new)


class Count:
    """An integer that is no `int`, as those of NumPy."""

    ndim = 0

    def item(self):
        return 3


def test_an_equal_value_of_the_hinted_type_is_no_loss():
    for place, (value, expected) in itertools.product(PLACES, [(Grade.BAD, "b"), (HTTPStatus.OK, 200), (Count(), 3)]):
        assert repr(inner(begin(STRICT, *place(type(expected), value))[0])) == repr(expected)
    for value, hint in (Grade.BAD, Any), (Color.BLUE, int):
        with pytest.raises(Unstorable):
            STRICT.pack(value, hint, "it")


def test_the_advice_for_a_lost_attribute_is_not_about_the_hint():
    with pytest.raises(Unstorable, match="_key is not stored. Copy what you need"):
        STRICT.pack(Tagged(), Tagged, "it")


def test_fields_keep_their_order_although_their_defaults_do_not_fit():
    cls = create_model("Split", a=(Decimal, 0), b=(float, 0), c=(str, None), d=(int, 1))
    assert list(vars(begin(STRICT, cls, cls())[0])) == list("abcd")


def test_an_expired_value_stalls_rather_than_lose_what_its_validator_derives():
    hint, expired = expiring(int)

    class Offer(BaseModel):
        year: hint
        _fee: int = 0

        @pydantic.model_validator(mode="after")
        def price(self):
            self._fee = 30
            return self

    _, replay = begin(STRICT, Offer, Offer(year=2030))
    assert replay()._fee == 30
    expired.append(True)
    with pytest.raises(Unfit):
        replay()


def test_the_advice_for_an_unreadable_dataclass_names_its_field():
    class Base(orm.MappedAsDataclass, orm.DeclarativeBase): ...

    class Account(Base):
        __tablename__ = "accounts"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)

    def load() -> list[Account]: ...

    with pytest.raises(UsageError, match=r"Account.id has the type .*Mapped.*copy what you need"):
        STRICT.result_hint(load)


@pytest.mark.parametrize("base", [str, int, float])
def test_a_subclass_of_a_scalar_is_a_loss(base):
    value = type("Markup", (base,), {})(5)
    for hint, given in (base, value), (dict, {"a": value}), (list[base], [value]):
        with pytest.raises(Unstorable, match="is of the type Markup"):
            STRICT.pack(given, hint, "it")


@pytest.mark.parametrize(("rules", "amount"), [(FORMAT_2, 3.33), (LENIENT, 10 / 3), (STRICT, 10 / 3)])
def test_only_a_stored_run_validates_an_assigned_field_again(rules, amount):
    price = create_model("Price", amount=Annotated[float, pydantic.AfterValidator(lambda amount: round(amount, 2))])
    packed = rules.pack(price(amount=1).model_copy(update={"amount": 10 / 3}), price, "a rounded price")
    assert rules.step_result("it", packed, price, History()).amount == amount
