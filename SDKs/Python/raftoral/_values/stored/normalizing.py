"""What a record's own validation adds to its stored fields. Format 1 validates in each read, and stored runs rely on that."""

import contextlib
import copy
import itertools
from collections import deque
from collections.abc import Callable, Iterable
from datetime import datetime, time
from typing import Any

from ..plain import to_json
from .building import leniently_validated, validated
from .hints import Hint
from .records import record_of
from .shapes import Problem, has_zone_rules


def _parts(value: Any) -> Iterable[Any] | None:
    if record := record_of(type(value)):
        return [getattr(value, name, None) for name in record.fields]
    if isinstance(value, set | frozenset):
        return sorted(value, key=str)
    return value.items() if isinstance(value, dict) else value if isinstance(value, list | tuple | deque) else None


def is_changed(before: Any, after: Any, hint: Hint) -> bool:
    """Equality overlooks zones and decimal places. A part that only falls back to its base class has not changed."""
    if not isinstance(before, type(after)):
        return True
    if isinstance(after, dict) and hint.reorders_keys and before.keys() == after.keys():
        after = {key: after[key] for key in before}
    if (parts := _parts(before)) is not None and (others := _parts(after)) is not None:
        parts, others = list(parts), list(others)
        return len(parts) != len(others) or any(map(is_changed, parts, others, itertools.repeat(hint)))
    if isinstance(after, datetime | time):
        zones = [type(one.tzinfo) if has_zone_rules(one) else None for one in (before, after)]
        keys = [getattr(one.tzinfo, "key", None) for one in (before, after)]
        return before.isoformat() != after.isoformat() or has_zone_rules(after) and (zones[0], keys[0]) != (zones[1], keys[1])
    return repr(before) != repr(after) if type(before) is type(after) else bool(before != after)


def normalized(hint: Hint, data: Any, items: dict[str, Any], copied: Callable[[Any], Any]) -> dict[str, Any]:
    """The fields that validation changes once and for all. `copied` gives a copy whose inner records are normalized."""
    record = hint.record
    assert record

    def again(given: dict[str, Any], kept: Iterable[str]) -> dict[str, Any]:
        value = None
        with contextlib.suppress(Exception):
            if not kept:
                value = hint.adapter.validate_python(copy.deepcopy(given["root"] if record.is_root else given), by_name=True)
        if value is None:
            value = leniently_validated(hint, copy.deepcopy(given), set(kept))
        return {name: getattr(value, name) for name in given}

    former = None
    with contextlib.suppress(Problem):
        former = validated(hint, data)
        if not any(is_changed(item, getattr(former, name), hint) for name, item in items.items()):
            return {}
    # Unlike their JSON, the fields themselves change only through validators.
    items, unstable = copied(items), list[str]()
    for _ in range(2):
        twice = again(once := again(items, unstable), unstable)
        # The second round leaves these alone, so that no other field is derived from what a validator has doubled.
        if not (unstable := [name for name in items if is_changed(once[name], twice[name], hint)]):
            changed = {name: item for name, item in once.items() if is_changed(items[name], item, hint)}
            return {name: item for name, item in changed.items() if former is None or _agrees(item, getattr(former, name))}
    return {}


def _agrees(item: object, former: object) -> bool:
    return item == former or to_json(item) == to_json(former)


def with_zones(value: Any, former: Any) -> Any:
    """Takes the zones that an outer validator gives to the times within inner records."""
    if type(value) is not type(former):
        return value
    if isinstance(value, datetime | time):
        return former if not has_zone_rules(value) and value.isoformat() == former.isoformat() else value
    if record := record_of(type(value)):
        for name in record.fields:
            record.assign(value, name, with_zones(getattr(value, name), getattr(former, name)))
    elif isinstance(value, dict):
        for key in value.keys() & former.keys():
            value[key] = with_zones(value[key], former[key])
    elif type(value) in (list, tuple) and len(value) == len(former):
        return type(value)(map(with_zones, value, former))
    return value
