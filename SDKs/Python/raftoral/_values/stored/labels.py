"""The names of what JSON holds by number or position: the members of enums, and the fields of named tuples."""

import functools
import operator
from collections import deque
from collections.abc import Container, Iterator, Sequence
from enum import Enum, Flag
from typing import Any

from .records import MISSING, record_of
from .shapes import ATOMS


def labels_of(value: object) -> Sequence[str]:
    if isinstance(value, Flag):
        return sorted(value.name.split("|")) if value.name else ()
    if isinstance(value, Enum):
        return [value.name]
    return getattr(value, "_fields", ()) if isinstance(value, tuple) else ()


def member_named(cls: Any, labels: Sequence[str]) -> Any:
    if not labels or not cls.__members__.keys() >= set(labels):
        return MISSING
    return functools.reduce(operator.or_, (cls[label] for label in labels))


def meanings(value: Any, identified: Container[int]) -> Iterator[tuple[str, str]]:
    """Each number and position that only the hint has named, with that name."""
    waiting, seen = [value], set()
    for item in waiting:
        if (cls := type(item)) in ATOMS or id(item) in seen:
            continue
        seen.add(id(item))
        labels = () if id(item) in identified else labels_of(item)
        if isinstance(item, Enum):
            if labels and isinstance(item.value, int):
                yield f"{cls.__name__}({item.value})", "|".join(map(str, labels))
        elif record := record_of(cls):
            waiting += (getattr(item, name, None) for name in record.fields)
        elif isinstance(item, dict):
            waiting += (*item, *item.values())
        elif isinstance(item, list | tuple | set | frozenset | deque):
            yield from ((f"{cls.__name__}[{position}]", label) for position, label in enumerate(labels))
            waiting += item
