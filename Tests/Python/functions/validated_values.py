"""Random records with validators, foreign zones and sloppy fields."""

import dataclasses
from collections import defaultdict
from datetime import UTC, date, datetime, timedelta, tzinfo
from decimal import Decimal
from typing import Annotated, Any, NamedTuple
from zoneinfo import ZoneInfo

import pydantic

from functions.generated_values import portrait


class Foreign(tzinfo):
    """A zone with summer time that is no `ZoneInfo`, as those of dateutil."""

    key = "Europe/Berlin"

    def utcoffset(self, moment):
        return moment and timedelta(hours=1) + self.dst(moment)

    def dst(self, moment):
        return timedelta(hours=4 <= moment.month <= 10)


class Part(NamedTuple):
    hint: Any
    check: Any
    values: list
    # What an app that is not strict gets: "validated", "written" or "either". An "unfit" part is as written.
    outcome: str = "validated"


ZONE, BERLIN, MARCH = Foreign(), ZoneInfo("Europe/Berlin"), datetime(2027, 3, 20, 8, tzinfo=UTC)
TIMES = [MARCH, MARCH.astimezone(ZONE), MARCH.astimezone(BERLIN), datetime.fromisoformat("2027-03-20T09:00+01:00")]
PARTS = [
    Part(datetime, lambda at: at.astimezone(ZONE), TIMES),
    Part(datetime, lambda at: at.astimezone(BERLIN), TIMES),
    LATER := Part(datetime, lambda at: at.astimezone(ZONE) + timedelta(1), TIMES[1:2]),
    Part(list[datetime], lambda times: [at.astimezone(ZONE) for at in times], [TIMES, TIMES[1:2]]),
    Part(datetime, None, TIMES[1:2]),
    Part(datetime, None, TIMES[2:], "written"),
    Part(Decimal, lambda total: round(Decimal(total), 2), [Decimal(10) / 3, Decimal(10), Decimal("1.50"), "1.234"]),
    CENTS := Part(Decimal, lambda euros: euros * 100, [Decimal(3)], "either"),
    Part(str, str.lower, ["A", "a"]),
    STRIPPED := Part(Annotated[str, pydantic.StringConstraints(strip_whitespace=True)], None, [" a"]),
    Part(list[int], sorted, [[2, 1]]),
    Part(Any, Decimal, [Decimal(1), "2"]),
    Part(dict[str, int], lambda counts: defaultdict(lambda: 7, counts), [defaultdict(lambda: 7, a=1)]),
    Part(str | Decimal, None, [Decimal(1), "1"], "written"),
    Part(Decimal, None, ["15", 15]),
    Part(list[date], None, [["2001-02-03", date.min]]),
    Part(str, None, [None], "unfit"),
]


def visible(value):
    if isinstance(value, datetime):
        return portrait(value), portrait(value + timedelta(30))
    if isinstance(value, defaultdict):
        return portrait(value), value.default_factory()
    return list(map(visible, value)) if isinstance(value, list) else portrait(value)


def record_with(style, parts, items):
    """An instance whose fields were assigned after its validation."""
    checks = {name: part.check for name, part in parts.items() if part.check}
    hints = {name: part.hint for name, part in parts.items()}

    def check_all(self):
        vars(self).update({name: check(getattr(self, name)) for name, check in checks.items()})
        return self

    if style.startswith("annotated"):
        hints |= {name: Annotated[hints[name], pydantic.AfterValidator(lambda item, *, f=check: f(item))] for name, check in checks.items()}
    if style.endswith("dataclass"):
        namespace = {"__post_init__": check_all} if style == "whole dataclass" else {}
        vars(value := object.__new__(dataclasses.make_dataclass("Order", hints.items(), namespace=namespace))).update(items)
        return value
    validators = {
        "model": {f"check_{name}": pydantic.field_validator(name)(lambda item, *, f=check: f(item)) for name, check in checks.items()},
        "whole model": {"check": pydantic.model_validator(mode="after")(check_all)},
    }
    return pydantic.create_model("Order", __validators__=validators.get(style), **hints).model_construct(**items)
