"""Random type hints with random values, and a judge of sameness that shares no code with the SDK."""

import collections
import dataclasses
import enum
import itertools
import pathlib
import types
from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from ipaddress import IPv4Address
from typing import Annotated, Any, Literal, NamedTuple, Union
from uuid import UUID
from zoneinfo import ZoneInfo

import attrs
import msgspec
import pydantic
import raftoral
import sqlmodel
from hypothesis import strategies as st
from typing_extensions import TypedDict

Color = enum.Enum("Color", {"RED": "1", "BLUE": 2})
Grade = enum.StrEnum("Grade", {"GOOD": "1", "BAD": "b"})
Right = enum.IntFlag("Right", "READ WRITE")
_numbers = itertools.count()


class Row(sqlmodel.SQLModel, table=True):
    id: UUID = sqlmodel.Field(primary_key=True)
    price: Decimal
    day: date | None = None


class Money:
    """It has neither fields nor an equality."""

    def __init__(self, amount):
        self.amount = amount

    def __repr__(self):
        return f"{type(self).__name__}({self.amount!r})"


class Fee(Money): ...


raftoral.App("values").serializer(Money, name="generated", dump=lambda one: [one.amount], load=lambda data, cls: cls(*data))


class Typed(NamedTuple):
    hint: Any
    values: st.SearchStrategy


# The samples are the texts of other types.
TEXTS = st.sampled_from(["1", "NaN", "2001-02-03", "null", "", "a", '"\\', "ü😀\0", "__proto__", " 12345678901234567891"])
ZONES = st.sampled_from([None, UTC, timezone(timedelta(hours=-3)), ZoneInfo("Europe/Berlin")])
DECIMALS = st.sampled_from(["1", "1.10", "-0", "1E+30", "0.1234567890123456789012345678901"]).map(Decimal)
KEYS = [
    Typed(str, TEXTS), Typed(int, st.integers()), Typed(bool, st.booleans()), Typed(Decimal, DECIMALS), Typed(UUID, st.uuids()),
    Typed(date, st.dates()), Typed(Color, st.sampled_from(Color)), Typed(Grade, st.sampled_from(Grade)),
    Typed(tuple[int, date], st.tuples(st.integers(), st.dates())),
]  # fmt: skip
LEAVES = [
    *KEYS, Typed(float, st.floats()), Typed(float | None, st.none() | st.floats(1, 2)), Typed(bytes, st.binary(max_size=3)), Typed(type(None), st.none()),
    Typed(datetime, st.datetimes(timezones=ZONES)), Typed(time, st.times()), Typed(timedelta, st.timedeltas()),
    Typed(pydantic.AwareDatetime, st.datetimes(timezones=st.just(ZoneInfo("Asia/Tokyo")))),
    Typed(pathlib.Path, st.just(pathlib.Path("a/1"))), Typed(Fraction, st.just(Fraction(1, 3))),
    Typed(IPv4Address, st.just(IPv4Address("127.0.0.1"))), Typed(Literal["1", 2], st.sampled_from(["1", 2])),
    Typed(Annotated[int, pydantic.Field(gt=0)], st.integers(1)),
    Typed(Right, st.integers(0, 7).map(Right)), Typed(pydantic.PastDate, st.dates(max_value=date(2001, 2, 3))),
    Typed(Money, DECIMALS.map(Money)), Typed(Fee, st.binary(max_size=2).map(Fee)),
    Typed(Row, st.builds(lambda id, price, day: Row(id=id, price=price, **day), st.uuids(), DECIMALS, st.fixed_dictionaries({}, optional={"day": st.dates()}))),
]  # fmt: skip
CONFIGS = [{}, {"frozen": True, "extra": "forbid"}, {"alias_generator": str.upper, "serialize_by_alias": True, "validate_by_name": True}, {"strict": True}]


def record(kind, fields, config):
    name, hints = f"Record{next(_numbers)}", {key: field.hint for key, field in fields.items()}
    entries = st.fixed_dictionaries({key: field.values for key, field in fields.items()})
    if kind == "model":
        # A second validation would change `cents`.
        more = {"note": (str | None, None), "cents": (Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)], 0)}
        cls = pydantic.create_model(name, __config__=config | {"arbitrary_types_allowed": True}, **{key: (hint, ...) for key, hint in hints.items()}, **more)
        given = st.sampled_from([{}, {"note": None}, {"cents": 3}])
        return Typed(cls, st.builds(lambda items, others: cls.model_construct(**items, **others), entries, given))
    makers = {"dataclass": dataclasses.make_dataclass, "tuple": NamedTuple, "dict": lambda name, items: TypedDict(name, dict(items))}
    makers |= {"attrs": lambda name, items: attrs.make_class(name, {key: attrs.field(type=hint) for key, hint in items}, slots=True), "struct": msgspec.defstruct}
    cls = makers[kind](name, list(hints.items()))
    return Typed(cls, entries.map(lambda items: cls(**items)))


def either(*members):
    return Typed(Union[tuple(member.hint for member in members)], st.one_of([member.values for member in members]))  # noqa: UP007


@st.composite
def typed(draw, depth=3):
    kind = draw(st.sampled_from(["leaf", "union", "twins", "record", "sequence", "pair", "set", "mapping"])) if depth else "leaf"
    if kind == "leaf":
        return draw(st.sampled_from(LEAVES))
    if kind == "set":
        key, cls = draw(st.sampled_from(KEYS)), draw(st.sampled_from([set, frozenset]))
        return Typed(cls[key.hint], st.lists(key.values, max_size=3).map(cls))
    first = draw(typed(depth - 1))
    if kind == "sequence":
        cls, maker = draw(st.sampled_from([(list, list), (tuple, tuple), (Sequence, tuple), (collections.deque,) * 2]))
        return Typed(types.GenericAlias(cls, (first.hint, ...) if cls is tuple else first.hint), st.lists(first.values, max_size=3).map(maker))
    if kind == "mapping":
        key, cls = draw(st.sampled_from(KEYS)), draw(st.sampled_from([dict, collections.OrderedDict]))
        return Typed(cls[key.hint, first.hint], st.lists(st.tuples(key.values, first.values), max_size=3).map(cls))
    second = draw(typed(depth - 1 if kind == "union" else 0))
    if kind == "union":
        return either(first, second)
    if kind == "pair":
        return Typed(tuple[first.hint, second.hint], st.tuples(first.values, second.values))
    kinds, fields = st.sampled_from(["model", "dataclass", "tuple", "dict", "attrs", "struct"]), {"a": first, "b": second}
    return either(*(record(draw(kinds), fields, draw(st.sampled_from(CONFIGS))) for _ in range(1 + (kind == "twins"))))


def portrait(value):
    """All that code can see of a value."""
    if isinstance(value, pydantic.BaseModel):
        parts = [sorted(value.model_fields_set), *(getattr(value, name) for name in type(value).model_fields)]
    elif dataclasses.is_dataclass(value):
        parts = [getattr(value, field.name) for field in dataclasses.fields(value)]
    elif attrs.has(type(value)) or isinstance(value, msgspec.Struct):
        parts = [value.a, value.b]
    elif isinstance(value, dict):
        parts = value.items()
    elif isinstance(value, set | frozenset):
        parts = sorted(value, key=repr)
    elif isinstance(value, list | tuple | collections.deque):
        parts = value
    elif isinstance(value, datetime):
        return value.isoformat(), value.fold, getattr(value.tzinfo, "key", None)
    else:
        return repr(value)
    return type(value), [portrait(part) for part in parts]


class History:
    """The pins of one run."""

    def __init__(self):
        self.is_replaying, self.markers = False, {}
        self.pinned = self.markers.get

    def pin(self, key, payload):
        assert not self.is_replaying and key not in self.markers
        self.markers[key] = payload
