"""Compares a stored value with its unchanged round trip. That finds losses within sets and behind custom serializers."""

import contextlib
from collections import Counter
from collections.abc import Iterator
from typing import Any

from ..values import from_json
from .gaps import Found, Path
from .hints import Hint
from .removals import retired


def _parsed(data: Any) -> Any:
    if isinstance(data, str) and data.startswith(("{", "[")):
        with contextlib.suppress(ValueError):
            return from_json(data.encode())
    return data


def _places(data: Any, hint: Hint, path: Path) -> Iterator[Path]:
    """The keys and items, without positions, because a set has no order."""
    if isinstance(data := _parsed(data), list):
        for item in data:
            yield path
            yield from _places(item, hint, path)
    elif isinstance(data, dict):
        records = [one.record for one in hint.records if one.record]
        likely = max(records, key=lambda one: (len(data.keys() & one.name_of.keys()), -len(one.fields)))
        excused = retired(likely.cls).union(likely.derived)
        for name, part in {likely.name_of.get(key) or key: part for key, part in data.items() if key not in excused}.items():
            yield (*path, name)
            yield from _places(part, hint, (*path, name))


def _text_length(data: Any) -> int:
    """Text that stands for records has no keys, so only its length shows a loss."""
    data = _parsed(data)
    return sum(map(_text_length, data)) if isinstance(data, list) else len(data) if isinstance(data, str) else 0


def losses(stored: Any, again: Any, hint: Hint, located: dict[int, Found], path: Path = ()) -> Iterator[Path]:
    """What `again` lacks of the records in `stored`. `located` has the known records, by the id of their stored data."""
    if stored == again or not hint.records:
        return
    found = located.get(id(stored))
    if found and isinstance(again, dict) and again.keys() & found.record.name_of.keys():
        record = found.record
        named = {record.name_of.get(key, key): part for key, part in again.items()}
        is_migrated = any(name in named and not found.has_default(name) for name in found.absent)
        for key, part in stored.items():
            if (name := record.name_of.get(key, key)) in named:
                yield from losses(part, named[name], found.member.fields.get(name, hint), located, (*path, key))
            elif not (is_migrated or name in record.fields or key in record.derived or key in retired(record.cls)):
                yield (*path, key)
    elif isinstance(stored, dict) and isinstance(again, dict) and stored.keys() <= again.keys():
        for key, part in stored.items():
            yield from losses(part, again[key], hint, located, (*path, key))
    elif isinstance(stored, list) and isinstance(again, list) and len(stored) == len(again) and any(id(one) in located for one in stored):
        for index, part in enumerate(stored):
            yield from losses(part, again[index], hint, located, (*path, index))
    else:
        yield from Counter(_places(stored, hint, path)) - Counter(_places(again, hint, path))
        if 0 < _text_length(again) < _text_length(stored):
            yield path
