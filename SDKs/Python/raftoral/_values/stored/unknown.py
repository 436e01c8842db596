"""Keeps the fields that are set, and that the classes of this release lack, so that a state survives a rollback.

A comparison of the stored value with its unchanged round trip finds the losses within sets and behind custom serializers.
"""

import contextlib
from collections import Counter
from collections.abc import Iterator
from typing import Any, NamedTuple

from ..plain import from_json, to_json
from .defaults import is_unset, shaped
from .gaps import Found, Path, records_in, retired
from .hints import Hint
from .records import Record
from .shapes import PLAIN, Problem, spread
from .writer import Writer, Written

_RETIRING = "__retired_fields__ deletes the field from all keys"
_REMEDY = f"declare the field again, or change the instance in place. {_RETIRING}"
_LOSS_REMEDY = f"after a rollback, deploy the newer code again. {_RETIRING}"
REPLAY_REMEDY = f"after a rollback, deploy the newer code again, or reset this call or run to its first task. {_RETIRING}"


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
        kept = [key for key in data if key not in excused and not is_unset(data, key)]
        for name, part in {likely.name_of.get(key) or key: data[key] for key in kept}.items():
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
            elif key in found.lost and not (is_migrated or key in record.derived):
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


def _unknown_keys(found: Found) -> list[str]:
    record = found.record
    keys = [] if record.allows_extras else [key for key in found.lost if key not in record.derived]
    absent = [name for name in found.absent if name not in record.excluded]
    if keys and absent and all(map(found.has_default, absent)):
        remedy = f"if the field was renamed, give it validation_alias={keys[0]!r}; {_LOSS_REMEDY}"
        raise Problem(f"takes its default, while the stored {keys[0]!r} is ignored; {remedy}", *found.path, absent[0])
    # A validator has made new fields of the former ones. If these stayed, it would later overwrite the new ones.
    return [] if absent else keys


class _Owner(NamedTuple):
    found: Found
    keys: list[str]


class UnknownFields:
    """They follow their instance. Nothing tells whether they belong to another that replaces it, so that is refused."""

    def __init__(self, value: object, text: bytes, noted: bytes, hint: Hint) -> None:
        """Raises `Problem` for a field that seems renamed."""
        self.data = shaped(text, noted)
        self.loaded = {id(one.value): one for one in records_in(value, self.data, hint)}
        self.owners = {key: _Owner(one, keys) for key, one in self.loaded.items() if (keys := _unknown_keys(one))}
        self.notes: dict[str, Any] = from_json(noted) if noted and self.owners else {}
        self.text, self.noted = text, noted
        self.unchanged = text
        # A value that cannot be written as it is may still be read, or repaired by its call.
        with contextlib.suppress(Problem):
            self.unchanged = to_json(_Keeper(self, may_consume=False).split(value)[0])
        located = {id(one.data): one for one in self.loaded.values()}
        # The path of something that no write can keep.
        self.lost = None if self.unchanged == text else next(losses(self.data, from_json(self.unchanged), hint, located), None)

    def added_to(self, value: object, noted: bytes) -> tuple[bytes, bytes]:
        """The data and the notes of the changed value. `noted` has its notes without these fields."""
        data, root = (writer := _Keeper(self)).split(value)
        if self.lost is not None:
            if to_json(data) == self.unchanged:
                return self.text, self.noted
            raise Problem(f"has stored data that this code would lose; {_LOSS_REMEDY}", *self.lost)
        new_classes = {cls for key, cls in writer.met.items() if key not in self.loaded}
        for key, (found, keys) in self.owners.items():
            if key not in writer.met and (found.record.cls in new_classes or not found.path):
                raise Problem(f"is stored but unknown to this code, which may have replaced its instance; {_REMEDY}", *found.path, keys[0])
        notes = from_json(noted or b"{}") | {"shapes": list(writer.table), "root": root}
        return to_json(data), to_json(notes | {"forms": writer.forms} if writer.forms else notes)


class _Keeper(Writer):
    def __init__(self, fields: UnknownFields, may_consume: bool = True) -> None:
        super().__init__(may_consume=may_consume)
        self.fields = fields
        self.met: dict[int, type] = {}

    def record(self, record: Record, value: Any, given: Any) -> Written:
        data, index = super().record(record, value, given)
        self.met[id(value)] = record.cls
        owner = self.fields.owners.get(id(value))
        if not owner or (shape := list(self.table)[index])[0] != "record":
            return data, index
        found, keys = owner
        table, stored = self.fields.notes.get("shapes", ()), getattr(found.data, "shapes", {})
        shapes = (*spread(shape[2], len(data)), *(self.adopt(table, stored.get(key, PLAIN)) for key in keys))
        depth = len(found.path)
        for path, *kind in self.fields.notes.get("forms", ()):
            if len(path) > depth and path[depth] in keys and tuple(path[:depth]) == found.path:
                self.forms.append((self.path + path[depth:], *kind))
        names = (*shape[4:], *keys) if shape[4:] else ()
        return data | {key: found.data[key] for key in keys}, self.shape("record", shape[1], shapes, shape[3], *names)
