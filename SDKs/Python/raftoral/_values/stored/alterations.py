"""Checks that a value, as it was read, still holds what is stored. Validators and conversions may have altered it."""

import contextlib
import json
from collections import deque
from collections.abc import Sequence
from decimal import Decimal, InvalidOperation
from enum import Enum
from typing import Any

from ..plain import from_json
from .building import validated
from .gaps import retired
from .hints import hint_of
from .labels import member_named
from .records import MISSING, Record, record_of
from .serializers import serializer_of
from .shapes import ATOMS, MAPPINGS, PLAIN, SCALARS, SEQUENCES, DictKey, Problem, Shape, spread
from .writer import Writer

_NUMBERS = int, float, Decimal
_COLLECTIONS = list, tuple, deque, set, frozenset


def _altered(*path: object) -> Problem:
    return Problem("would lose its stored value", *path)


def _written(value: object) -> Any:
    try:
        return Writer(may_consume=False).split(value)[0]
    except Problem:
        return MISSING


def _is_same_scalar(stored: Any, data: Any, value: Any) -> bool:
    """Another type may hold the same number, time or text."""
    if stored == value or data == (written := _written(value)):
        return True
    if isinstance(value, _NUMBERS) or isinstance(stored, _NUMBERS):
        with contextlib.suppress(InvalidOperation):
            number = Decimal(str(stored))
            # Text may have more than its number, such as a leading zero.
            return number == Decimal(str(value)) and (not isinstance(stored, str) or str(number) == stored)
    if type(value) in ATOMS or type(value) is float:
        return bool(data == json.dumps(written))
    try:
        return bool(validated(hint_of(type(value)), data) == value)
    except Problem:
        return False


class Alterations:
    """Fields that a class lacks are left to `UnknownFields`. A part that a validator has given another structure is migrated."""

    def __init__(self, noted: bytes, may_omit_keys: bool) -> None:
        notes = from_json(noted) if noted else {}
        self.table: Sequence[Shape] = notes.get("shapes", [("json",)])
        self.root: int = notes.get("root", PLAIN)
        self.may_omit_keys = may_omit_keys

    def check(self, text: bytes, value: object) -> None:
        """Raises `Problem` for the first altered part."""
        self.compare(from_json(text), self.root, value)

    def part(self, key: object, data: Any, index: int, value: Any) -> None:
        try:
            self.compare(data, index, value)
        except Problem as problem:
            raise problem.within(key) from None

    def holds(self, data: Any, index: int, value: Any) -> bool:
        try:
            self.compare(data, index, value)
        except Problem:
            return False
        return True

    def compare(self, data: Any, index: int, value: Any) -> None:
        if not index and type(value) is type(data) and value == data:
            return None
        kind, *details = shape = self.table[index]
        record = record_of(type(value))
        if kind in ("custom", "serialized") or serializer_of(type(value)) or kind == "object" and record and not details[2:]:
            # Only its validator knows what the data means.
            return None
        if record and record.is_root:
            return self.compare(data, index, value.root)
        if kind in ("inexact", "normalized"):
            return self.compare(data, details[0], value)
        if kind == "root":
            return self.compare(data, details[1][0], value)
        if kind == "key":
            return self.compare(json.loads(details[1] if details[1:] else data), details[0], value)
        if kind == "object":
            return self.labelled(data, details[1], details[2:], value)
        if isinstance(value, Enum):
            return self.compare(data, index, value.value)
        if (data is None) != (value is None):
            raise _altered()
        if kind in SCALARS or not isinstance(data, dict | list):
            stored = SCALARS[kind][1](data, *details) if kind in SCALARS else data
            if not (record or isinstance(value, (dict, *_COLLECTIONS)) or _is_same_scalar(stored, data, value)):
                raise _altered()
        elif isinstance(data, list) and isinstance(value, _COLLECTIONS):
            self.collection(data, shape, value)
        elif isinstance(data, dict) and record:
            self.record(data, shape, record, value)
        elif isinstance(data, dict) and isinstance(value, dict):
            self.mapping(data, shape, value)
        return None

    def labelled(self, data: Any, index: int, labels: Sequence[str], value: Any) -> None:
        """The names decide, because a deploy may give their numbers and positions to others."""
        if labels and isinstance(value, Enum):
            named = member_named(type(value), labels)
            if named is not value and not (named is MISSING and isinstance(data, str) and data == value.value):
                raise _altered()
        elif labels and isinstance(data, list) and hasattr(value, "_fields"):
            for label, part, shape in zip(labels, data, spread(self.table[index][1], len(data)), strict=True):
                if label in value._fields:
                    self.part(label, part, shape, getattr(value, label))
                elif label not in retired(type(value)):
                    raise _altered(label)
        else:
            self.compare(data, index, value)

    def collection(self, data: list[Any], shape: Shape, value: Any) -> None:
        if len(value) != len(data):
            raise _altered()
        parts = list(zip(data, spread(shape[1] if shape[0] in SEQUENCES else [PLAIN], len(data)), strict=True))
        if not isinstance(value, set | frozenset):
            for position, ((part, index), item) in enumerate(zip(parts, value, strict=True)):
                self.part(position, part, index, item)
            return
        # With both sides sorted, the first remaining item is usually the one.
        items = deque(sorted(value, key=lambda item: repr(_written(item))))
        for part, index in sorted(parts, key=lambda one: repr(one[0])):
            if (found := next((at for at, item in enumerate(items) if self.holds(part, index, item)), None)) is None:
                raise _altered()
            del items[found]

    @staticmethod
    def entry_shapes(data: dict[str, Any], shape: Shape) -> Sequence[int]:
        return spread(shape[2] if shape[0] == "record" else shape[1] if shape[0] in MAPPINGS else [PLAIN], len(data))

    def record(self, data: dict[str, Any], shape: Shape, record: Record, value: Any) -> None:
        names = shape[4:] if shape[0] == "record" and shape[4:] else data
        for (key, part), name, index in zip(data.items(), names, self.entry_shapes(data, shape), strict=True):
            item = getattr(value, record.name_of[name], MISSING) if name in record.name_of else record.extras(value).get(name, MISSING)
            try:
                if item is not MISSING:
                    self.part(key, part, index, item)
            except Problem:
                # Another language notes no shapes, so the data may be in the form of the field's serializer.
                if index or not isinstance(written := _written(value), dict) or written.get(key, MISSING) != part:
                    raise

    def mapping(self, data: dict[str, Any], shape: Shape, value: dict[Any, Any]) -> None:
        key_shapes = spread(shape[2] if shape[0] in MAPPINGS else [PLAIN], len(data))
        # A TypedDict orders its keys anew, and other mappings may convert them.
        has_same_keys = all(type(key) is str for key in value) and value.keys() <= data.keys() and not any(key_shapes)
        if len(value) != len(data) and not (has_same_keys and self.may_omit_keys):
            raise _altered()
        keys = data if has_same_keys else value
        for (text, part), key, key_index, index in zip(data.items(), keys, key_shapes, self.entry_shapes(data, shape), strict=True):
            self.part(DictKey(text), text, key_index, key)
            if key in value:
                self.part(text, part, index, value[key])
