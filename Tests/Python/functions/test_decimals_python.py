"""A number reaches a `Decimal` with all its digits, wherever the hint has one. The contract's table has the usual cases."""

from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Annotated, Any, NamedTuple

import attrs
import pydantic
import pytest
import raftoral
from raftoral._values.rules import FORMAT_3_STRICT, STRICT, Rules
from typing_extensions import TypedDict

DIGITS = "1.123456789012345678"
EXACT, ROUNDED = Decimal(DIGITS), float(DIGITS)


class Line(pydantic.BaseModel, strict=True):
    price: Annotated[Decimal, pydantic.Field(gt=0)] | None = pydantic.Field(alias="unitPrice")
    weight: float
    note: Any


class Prices(pydantic.RootModel[list[Decimal]]): ...


@dataclass
class Fee:
    amount: Decimal


@attrs.define
class Tax:
    amount: Decimal


class Total(TypedDict):
    amount: Decimal


class Pair(NamedTuple):
    amount: Decimal
    rate: float


def read(json: str, hint: Any, rules: Rules = STRICT) -> Any:
    payload = raftoral.Payload(metadata={"encoding": b"json/plain"}, data=json.replace("#", DIGITS).encode())
    return rules.take(payload, hint, "it")


@pytest.mark.parametrize(
    ("json", "hint", "expected"),
    [
        ('[{"unitPrice": #, "weight": #, "note": [#]}]', list[Line], [Line(unitPrice=EXACT, weight=ROUNDED, note=[ROUNDED])]),
        ("[#, 2.5, 1e-400]", Prices, Prices([EXACT, Decimal("2.5"), Decimal("1e-400")])),
        ('{"a": {"amount": #}}', Mapping[str, Fee | None], {"a": Fee(EXACT)}),
        ('{"amount": #}', Tax, Tax(EXACT)),
        ('{"amount": #}', Total, {"amount": EXACT}),
        ("[#, #]", Pair, Pair(EXACT, ROUNDED)),
        ("[#, #]", tuple[Decimal, ...], (EXACT, EXACT)),
        ("#", float | Decimal, ROUNDED),
    ],
)
def test_only_a_decimal_gets_all_digits(json: str, hint: Any, expected: object) -> None:
    assert read(json, hint) == expected


def test_a_run_of_release_0_7_keeps_the_digits_that_it_has_read() -> None:
    assert read("#", Decimal, FORMAT_3_STRICT) == Decimal(repr(ROUNDED))
