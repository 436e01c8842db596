"""Finds where a value and its data differ: fields that took defaults, and keys that no field took."""

import contextlib
from collections import deque
from collections.abc import Callable, Iterator
from datetime import date, time
from typing import Any, NamedTuple

from .building import validated
from .defaults import is_unset
from .hints import ANY, Hint, hint_of
from .records import MISSING, Record, lineage, record_of, short_name
from .shapes import ATOMS, Problem

Path = tuple[str | int, ...]
REMEDY = "restore the field, or list it in its class's __retired_fields__ if no open run depends on it"


class Found(NamedTuple):
    """A record within a value."""

    path: Path
    value: Any
    data: dict[str, Any]
    record: Record
    # The hint at its position, and the member that it belongs to.
    hint: Hint
    member: Hint

    @property
    def absent(self) -> list[str]:
        present = {self.record.name_of.get(key) for key in self.data}
        return [name for name in self.record.fields if name not in present]

    @property
    def ignored(self) -> list[str]:
        return [key for key in self.data if key not in self.record.name_of]

    @property
    def lost(self) -> list[str]:
        """The ignored keys that matter. A property may give another value than the default of its former field."""
        return [key for key in self.ignored if key not in retired(self.record.cls) and (key in self.record.derived or not is_unset(self.data, key))]

    def has_default(self, name: str) -> bool:
        """Whether an absent field has not been filled by a validator either."""
        field = self.record.fields[name]
        if field.is_required or name in self.record.given_names(self.value):
            return False
        return self.record.is_model or bool(field.factory or getattr(self.value, name) == field.default)

    def is_drawn(self, name: str) -> bool:
        """Whether the factory of an absent field may give another value in the next replay."""
        factory, item = self.record.fields[name].factory, getattr(self.value, name, None)
        if not factory or not self.has_default(name):
            return False
        # A clock can give the same value twice.
        if isinstance(item, date | time | int | float) and item:
            return True
        try:
            return bool(factory() != item)
        except TypeError:
            return bool(factory(vars(self.value)) != item)

    def drawn_private(self) -> list[str]:
        """The attributes beside the fields that another read may fill otherwise. A lock or a client is no value."""
        held = self.record.private(self.value)
        by_identity: object = object.__eq__
        names = [name for name, item in held.items() if name not in self.record.fields and type(item).__eq__ is not by_identity]
        if not names:
            return []
        try:
            again = self.record.private(validated(self.member, self.data["root"] if self.record.is_root else self.data))
        except Problem:
            again = held
        declared = getattr(self.record.cls, "__private_attributes__", {})

        def is_drawn(name: str) -> bool:
            item, has_factory = held[name], getattr(declared.get(name), "default_factory", None)
            may_be_clock = has_factory and isinstance(item, date | time | int | float) and item
            return bool(may_be_clock) or item is not again.get(name) and (item != again.get(name)) is True

        return list(filter(is_drawn, names))

    def still_derives(self, key: str) -> bool:
        """Whether a property gives what was stored under its name."""
        try:
            item = getattr(self.value, key)
            return bool(item == self.data[key] or item == validated(hint_of(type(item)), self.data[key]))
        except Exception:  # noqa: BLE001
            return False

    def fits(self, key: str, name: str) -> bool:
        """Whether the data of `key` would give the field `name` another value."""
        try:
            return bool(validated(self.member.fields[name], self.data[key]) != getattr(self.value, name))
        except Problem:
            return False

    def twin(self) -> Hint | None:
        """Another member of its union that the same data fits as well."""
        for member in self.hint.members:
            if member.record and member.cls is not self.record.cls and member.fields.keys() == self.record.fields.keys():
                with contextlib.suppress(Problem):
                    other = validated(member, self.data)
                    if all(type(getattr(other, name)) is type(getattr(self.value, name)) for name in member.fields):
                        return member
        return None


def records_in(value: Any, data: Any, hint: Hint, path: Path = ()) -> Iterator[Found]:
    if (cls := type(value)) in ATOMS:
        return
    member = next((one for one in hint.bare_members if one.cls is cls), None)
    if record := record_of(cls):
        member = member or hint_of(cls)
        entries = {"root": data} if record.is_root else data if isinstance(data, dict) else {}
        yield Found(path, value, entries, record, hint, member)
        for key, part in entries.items():
            if name := record.name_of.get(key):
                yield from records_in(getattr(value, name, MISSING), part, member.fields[name], (*path, key))
        return
    member = member or next((one for one in hint.bare_members if one.admits(cls)), ANY)
    if isinstance(value, dict) and isinstance(data, dict):
        # A TypedDict orders its keys anew, and other mappings may convert them.
        for key, text in zip(value, data, strict=False):
            stored = key if type(key) is str and key in data else text
            yield from records_in(value[key], data[stored], member.entry(stored), (*path, stored))
    elif isinstance(value, list | tuple | deque) and isinstance(data, list):
        for index, (item, part, item_hint) in enumerate(zip(value, data, member.items(len(value)), strict=False)):
            yield from records_in(item, part, item_hint, (*path, index))


class Dropped(NamedTuple):
    # The fields that lead to it. Without positions and the keys of mappings, a pin does not grow with a collection.
    place: tuple[str, ...]
    is_excused: bool = False
    # A class of the reader's name has written it.
    is_own: bool = False


def _is_written_by(data: Any, cls: type) -> bool:
    return short_name(getattr(data, "class_name", "")) == short_name(lineage(cls)[0])


def retired(cls: type) -> set[str]:
    declared = [vars(base).get("__retired_fields__", ()) for base in cls.__mro__]
    return {name for names in declared for name in ([names] if isinstance(names, str) else names)}


def dropped_in(value: Any, data: Any, concerns: Callable[[object], bool], place: tuple[str, ...] = ()) -> Iterator[Dropped]:
    """The stored keys that a value lacks, so that a replay can tell a removed field from one that the run never saw."""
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
                is_excused = key in record.derived or key in retired(record.cls) or is_unset(data, key)
                yield Dropped((*place, key), is_excused, _is_written_by(data, record.cls))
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
        for row, key in [(part, key) for part in data if records and isinstance(part, dict) for key in part]:
            if not any(key in one.name_of or one.allows_extras for one in records):
                is_excused = is_unset(row, key) or any(key in retired(one.cls) for one in records)
                yield Dropped((*place, key), is_excused, any(_is_written_by(row, one.cls) for one in records))


def check_set_fields(value: Any, data: Any) -> None:
    """A newer sender may have set a field that decides what to do, such as the amount of a partial refund."""
    for one in dropped_in(value, data, lambda _: True):
        if one.is_own and not one.is_excused:
            raise Problem("is set, but its class lacks that field here; add the field, or list it in the class's __retired_fields__ to ignore it", *one.place)
