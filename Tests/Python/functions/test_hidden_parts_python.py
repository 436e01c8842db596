"""The parts of a value that its equality ignores come back, or the value is refused. NaN comes back although it is unequal."""

import dataclasses
import functools
import math
from collections import namedtuple
from typing import Any
from unittest import mock

import attrs
import numpy as np
import pydantic
import pytest
from raftoral._errors import Unstorable
from raftoral._values.rules import FORMAT_3_STRICT, LENIENT, STRICT, register
from raftoral._values.stored.serializers import BY_CLASS, Serializer


class Versioned:
    __slots__ = ("version",)


@dataclasses.dataclass(slots=True)
class Slotted(Versioned):
    cents: int


@dataclasses.dataclass
class Mixed(Versioned):
    cents: int


@attrs.define
class Attrs(Versioned):
    cents: int


class Model(pydantic.BaseModel):
    cents: int


class SlottedModel(Model):
    __slots__ = ("version",)


class Tuple(namedtuple("Tuple", "cents")):
    pass


def round_trip(value, hint, rules=STRICT):
    return rules.step_result("it", rules.pack(value, hint, "it"), hint)


@pytest.mark.parametrize("cls", [Slotted, Mixed, Attrs, Model, SlottedModel, Tuple])
def test_an_attribute_beside_the_fields_is_refused(cls):
    value = cls(cents=1)
    assert round_trip([value], list[cls]) == [value]
    object.__setattr__(value, "version", 7)
    with pytest.raises(Unstorable, match=r"value\[0\].version is not stored"):
        round_trip([value], list[cls])
    for rules in FORMAT_3_STRICT, LENIENT:
        assert round_trip(value, cls, rules).cents == 1


def test_derived_slots_caches_and_the_bookkeeping_of_libraries_are_no_losses():
    @dataclasses.dataclass(slots=True)
    class Derived(Versioned):
        cents: int

        def __post_init__(self):
            self.version = self.cents + 1

    @attrs.frozen(cache_hash=True)
    class Cached:
        cents: int
        client = functools.cached_property(lambda self: object())

    class Response(Model):
        client = functools.cached_property(lambda self: object())

    assert round_trip(Derived(1), Derived).version == 2
    cached, response = Cached(1), Response(cents=1)
    response._request_id = "r"
    assert hash(cached) and cached.client and response.client
    assert round_trip(cached, Cached).cents == round_trip(response, Response).cents == 1


@pytest.mark.parametrize("base", [object, str, Model])
def test_a_second_copy_of_a_class_does_not_bypass_its_serializer(base):
    price, copy = (type("Price", (base,), {}) for _ in range(2))
    arguments = {"cents": 1} if base is Model else {}
    with mock.patch.dict(BY_CLASS):
        register(Serializer("Price", price, lambda _: 1, lambda _, cls: cls(**arguments), None))
        assert type(round_trip(price(**arguments), price)) is price
        for hint in price, Any:
            with pytest.raises(Unstorable):
                round_trip(copy(**arguments), hint)


def test_a_model_knows_which_extra_fields_it_was_given():
    class Patch(pydantic.BaseModel, extra="allow"):
        cents: int = 0

    assert round_trip(Patch(version=7), Patch).model_fields_set == {"version"}
    assert round_trip(Patch(version=7), Patch, FORMAT_3_STRICT).model_fields_set == set()


@pytest.mark.parametrize("nan", [np.float64("nan"), np.float32("nan"), np.float16("nan")], ids=repr)
def test_the_nan_of_numpy_becomes_that_of_python(nan):
    @dataclasses.dataclass
    class Stats:
        mean: float

        def __post_init__(self):
            self.double = 2 * float(self.mean)

    class Loose(pydantic.BaseModel):
        mean: Any

    read = [round_trip(nan, float), round_trip(nan, Any), *round_trip({nan}, set[float]), round_trip({"a": nan}, dict[str, float])["a"]]
    read += [round_trip(cls(mean=nan), cls).mean for cls in (Stats, Loose)]
    assert all(type(one) is float and math.isnan(one) for one in read)
