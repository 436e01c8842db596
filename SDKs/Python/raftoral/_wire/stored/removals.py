"""Finds the stored keys that a value lacks, so that a replay can tell a removed field from one that the run never saw."""

from collections import deque
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .records import record_of

REMEDY = "restore the field, or list it in its class's __retired_fields__ if no open run depends on it"


class Dropped(NamedTuple):
    # The fields that lead to it. Without positions and the keys of mappings, a pin does not grow with a collection.
    place: tuple[str, ...]
    is_excused: bool = False


def retired(cls: type) -> set[str]:
    declared = [vars(base).get("__retired_fields__", ()) for base in cls.__mro__]
    return {name for names in declared for name in ([names] if isinstance(names, str) else names)}


def dropped_in(value: Any, data: Any, concerns: Callable[[object], bool], place: tuple[str, ...] = ()) -> Iterator[Dropped]:
    if not isinstance(data, dict | list):
        return
    record = record_of(type(value))
    if record and record.is_root:
        yield from dropped_in(value.root, data, concerns, place)
    elif record and isinstance(data, dict):
        for key, part in data.items():
            if name := record.name_of.get(key):
                yield from dropped_in(getattr(value, name, None), part, concerns, (*place, key))
            elif concerns(value) and key not in record.extras(value):
                yield Dropped((*place, key), key in record.derived or key in retired(record.cls))
    elif isinstance(value, dict) and isinstance(data, dict):
        # A TypedDict drops and orders keys, and other mappings may convert them.
        has_same_keys = value.keys() <= data.keys()
        if has_same_keys:
            yield from (Dropped((*place, key)) for key in data if key not in value)
        for key, text in zip(value, value if has_same_keys else data, strict=False):
            yield from dropped_in(value[key], data[text], concerns, place)
    elif isinstance(value, list | tuple | deque) and isinstance(data, list):
        for item, part in zip(value, data, strict=False):
            yield from dropped_in(item, part, concerns, place)
    elif isinstance(value, set | frozenset) and any(map(concerns, value)):
        # No order pairs the items with their data, so only their own keys are compared.
        records = list(filter(None, map(record_of, set(map(type, value)))))
        for key in [key for part in data if records and isinstance(part, dict) for key in part]:
            if not any(key in one.name_of or one.allows_extras for one in records):
                yield Dropped((*place, key), any(key in retired(one.cls) for one in records))
