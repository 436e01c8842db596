"""The values that the cases `order`, `models`, `records` and `text` pass through their steps, in each product."""

import datetime
import decimal
import uuid
from typing import Any

import pydantic

ROW_COUNT = 2_000


class Line(pydantic.BaseModel):
    sku: str
    quantity: int
    price: decimal.Decimal


class Address(pydantic.BaseModel):
    street: str
    city: str
    zip: str
    country: str = "DE"


class Order(pydantic.BaseModel):
    id: uuid.UUID
    placed: datetime.datetime
    address: Address
    lines: list[Line]
    note: str | None = None
    stage: int = 0


MODELS = [Line(sku=f"sku-{number}", quantity=number % 7, price=decimal.Decimal(number) / 4) for number in range(ROW_COUNT)]
RECORDS: list[dict[str, Any]] = [
    {"id": number, "name": f"name-{number}", "score": number / 3, "tags": ["a", "b"]} for number in range(ROW_COUNT)
]
TEXT = "lorem ipsum " * 40_000
ORDER = Order(
    id=uuid.UUID(int=7),
    placed=datetime.datetime(2027, 1, 4, tzinfo=datetime.UTC),
    address=Address(street="Main 1", city="Ulm", zip="89073"),
    lines=MODELS[:10],
)
# By shape. The run returns the length of what its step has returned.
LARGE: dict[str, list[Line] | list[dict[str, Any]] | str] = {"models": MODELS, "records": RECORDS, "text": TEXT}


def at_stage(order: Order, stage: int) -> Order:
    return order.model_copy(update={"stage": stage})


def expected_of(shape: str, step_count: int) -> object:
    """None for the shapes that compute with integers."""
    if shape == "order":
        return at_stage(ORDER, step_count)
    return len(LARGE[shape]) if shape in LARGE else None
