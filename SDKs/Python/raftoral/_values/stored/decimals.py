"""Keeps all digits of a number that a hint reads as a `Decimal`. Pydantic would first make a float of it."""

import json
import re
from decimal import Decimal
from typing import Any

from .hints import Hint

# A float keeps any 15 digits, unless the exponent is extreme.
_LONG_NUMBER = re.compile(rb"[\d.]{16}|\d[eE][+-]?\d{3}")


def _members(hints: list[Hint]) -> list[Hint]:
    """The members of these hints. A root model stands for the hint of its root, because JSON does not show it."""
    members = [member for hint in hints for member in hint.bare_members]
    return [found for one in members for found in (_members(one.parts) if one.record and one.record.is_root else [one])]


def _entry_hints(members: list[Hint], key: str) -> list[Hint]:
    hints = [one.entry(key) for one in members if one.admits(dict) or one.cls and issubclass(one.cls, dict)]
    return hints + [one.fields[one.record.name_of[key]] for one in members if one.record and key in one.record.name_of]


def _with_texts(data: Any, hints: list[Hint]) -> Any:
    """`data` has a `Decimal` for each fraction. Within a union, `hints` has the hint that each member gives this part."""
    if not isinstance(data, Decimal | list | dict):
        return data
    members = _members(hints)
    if isinstance(data, dict):
        return {key: _with_texts(item, _entry_hints(members, key)) for key, item in data.items()}
    if isinstance(data, list):
        sequences = [one for one in members if not one.record]
        return [_with_texts(item, [one.part(index if one.is_fixed else 0) for one in sequences]) for index, item in enumerate(data)]
    classes, rounded = {one.cls for one in members}, float(data)
    return str(data) if Decimal in classes and float not in classes and Decimal(repr(rounded)) != data else rounded


def with_exact_decimals(text: bytes, hint: Hint) -> bytes:
    """The JSON with a text in the place of each number that would reach a `Decimal` rounded."""
    if not hint.has_decimals or not _LONG_NUMBER.search(text):
        return text
    fractions: list[Decimal] = []

    def parse_fraction(literal: str) -> Decimal:
        fractions.append(Decimal(literal))
        return fractions[-1]

    data = json.loads(text, parse_float=parse_fraction)
    if all(Decimal(repr(float(one))) == one for one in fractions):
        return text
    return json.dumps(_with_texts(data, [hint])).encode()
