"""Keeps a value the same in each replay, where its data does not determine it.

The first read records a pin: the defaults that it has drawn, and the keys that it has ignored. A replay takes those defaults.
If it ignores a further key while a further field takes its default, that field may have been renamed.
A run that checks changes also records the names that it has given to numbers and positions, and the properties that it could read.
"""

import contextlib
import copy
import json
from collections import Counter
from typing import Any

from .gaps import REMEDY, Found, dropped_in
from .hints import ANY
from .labels import meanings
from .reader import Reader
from .records import MISSING
from .shapes import Problem
from .writer import Writer


class Pin:
    def __init__(self, recorded: dict[str, Any] | None, reader: Reader, checks_changes: bool) -> None:
        """`recorded` is None in the first read."""
        self.is_first, self.reader, self.checks_changes = recorded is None, reader, checks_changes
        self.ignored: set[str] = set((recorded or {}).get("ignored", ()))
        self.absent: set[str] = set((recorded or {}).get("absent", ()))
        self.defaults: dict[str, Any] = (recorded or {}).get("defaults", {})
        self.shapes = (recorded or {}).get("shapes", ())
        self.meanings: dict[str, str] = (recorded or {}).get("meanings", {})
        self.derived: set[str] = set((recorded or {}).get("derived", ()))
        # By place: how many stored keys the first read has dropped.
        self.unseen: dict[str, int] = (recorded or {}).get("unseen", {})
        self.accepted: dict[str, Any] | None = None
        self.writer = Writer()

    def doubt(self, problem: Problem) -> None:
        """For a change of code that the run may misread."""
        if self.checks_changes:
            raise problem

    def lose(self, problem: Problem) -> None:
        """For a part that the stored value lacks."""
        if self.reader.is_strict:
            raise problem

    def content(self) -> dict[str, Any] | None:
        """What the first read must record."""
        seen = {"meanings": self.meanings, "derived": sorted(self.derived), "accepted": self.accepted, "unseen": self.unseen}
        seen = {key: part for key, part in seen.items() if part}
        if not self.is_first or not (self.ignored or self.absent or self.defaults or seen):
            return None
        names = {"ignored": sorted(self.ignored), "absent": sorted(self.absent)}
        return {**names, **seen, "defaults": self.defaults, "shapes": list(self.writer.table)}

    def concerns(self, value: object) -> bool:
        return id(value) not in self.reader.identified or id(value) in self.reader.incomplete

    def check_removals(self, value: object, data: Any) -> None:
        counts = Counter(".".join(one.place) for one in dropped_in(value, data, self.concerns) if self.is_first or not one.is_excused)
        if self.is_first:
            self.unseen = dict(counts)
        for place, count in counts.items():
            if count > self.unseen.get(place, 0):
                self.doubt(Problem(f"is stored and the run could read it, but it is now dropped; {REMEDY}", *place.split(".")))

    def check_gains(self, records: list[Found]) -> None:
        """A renamed field may also take a key that was ignored, where the run has seen its default."""
        taken = self.ignored.difference(*(found.ignored for found in records))
        if taken and (filled := self.absent.difference(*(found.absent for found in records))):
            self.doubt(Problem(f"now takes {min(taken)!r}, where the run saw the default of {min(filled)!r}; keep that field"))

    def follow_renames(self, records: list[Found]) -> None:
        """Shared defaults stand under the name of their class. Those of a class that is gone pass to one that has none."""
        classes = {found.record.cls.__name__ for found in records}
        former = {key.rpartition(".")[0] for key in self.defaults if not key.startswith("[")}
        for new in classes - former:
            names = {name for found in records if found.record.cls.__name__ == new for name in found.absent}
            for name in names:
                if len(keys := {f"{old}.{name}" for old in former - classes} & self.defaults.keys()) == 1:
                    self.defaults[f"{new}.{name}"] = self.defaults[keys.pop()]

    def check_meanings(self, value: object) -> None:
        for place, name in meanings(value, self.reader.identified):
            if (former := self.meanings.setdefault(place, name)) != name:
                self.doubt(Problem(f"has {place}, which was {former!r} and is now {name!r}; keep the former numbers and order"))

    def check_properties(self, found: Found, lost: list[str]) -> None:
        record, noted = found.record, self.reader.notes.get("derived", ())
        for name in found.absent if self.derived or noted else ():
            if record.qualified(name) in (*self.derived, *noted) and name not in record.given_names(found.value):
                self.doubt(Problem("was a property, and now takes a default; let a validator compute it", *found.path, name))
        for key in lost:
            if key in record.derived and not found.still_derives(key):
                self.doubt(Problem("was stored, and is now a property with another value; keep the field", *found.path, key))
        if self.is_first and self.checks_changes:
            self.derived.update(name for name in record.derived.values() if name not in noted)

    def check(self, found: Found) -> None:
        is_identified = id(found.value) in self.reader.identified
        if not is_identified and (twin := found.twin()):
            self.lose(Problem(f"fits both {found.member} and {twin}; give each a field with its own Literal", *found.path))
        is_own = is_identified and (self.reader.is_declared or self.reader.incomplete.get(id(found.value), False))
        if self.is_first and not is_own:
            self.ignored.update(found.ignored)
        lost = [key for key in found.lost if key not in self.ignored]
        self.check_properties(found, lost)
        for name in found.absent if lost else ():
            if found.has_default(name) and name not in found.record.excluded and (self.is_first or name not in self.absent):
                likely = [key for key in lost if found.fits(key, name) and not found.record.allows_extras]
                key = (likely or lost)[0]
                remedy = f"if the field was renamed, give it validation_alias={key!r}, and else keep the former field"
                self.doubt(Problem(f"takes its default, while the stored {key!r} is ignored; {remedy}", *found.path, name))

    def settle_private(self, found: Found) -> None:
        """Only what is drawn is recorded, because a private attribute may hold a secret."""
        held, drawn = found.record.private(found.value), found.drawn_private()
        for name in [name for name in held if name not in found.record.fields]:
            key = json.dumps(path := (*found.path, name))
            if self.is_first and name in drawn:
                with contextlib.suppress(Problem):
                    written = self.writer.split(held[name])
                    read = Reader({"shapes": list(self.writer.table)}, True).read(*written, ANY)
                    if type(read) is type(held[name]) and read == held[name]:
                        self.defaults[key] = written
            elif entry := self.defaults.get(key):
                held[name] = Reader({"shapes": self.shapes}, True).read(entry[0], entry[1], ANY)
            if name in drawn and key not in self.defaults:
                self.lose(Problem("is not stored, so each replay draws another; make it a field or a constant", *path))

    def settle(self, found: Found) -> None:
        if id(found.value) not in self.reader.identified:
            self.settle_private(found)
        for name in found.absent:
            path = (*found.path, name)
            # Equal defaults share an entry, so that a pin does not grow with a list.
            own, shared = json.dumps(path), f"{found.record.cls.__name__}.{name}"
            key = own if own in self.defaults else shared
            if name in found.record.excluded:
                if found.is_drawn(name):
                    self.lose(Problem("is excluded, so each replay draws another default", *path))
            elif self.is_first:
                self.absent.add(name)
                self.record(found, name, own, shared)
            elif self.defaults.get(key):
                found.record.assign(found.value, name, self.read(self.shapes, self.defaults[key], found, name))
            elif key not in self.defaults and found.is_drawn(name):
                raise Problem("is new, and each replay would draw another default; give it a constant one", *path)

    def read(self, shapes: Any, written: Any, found: Found, name: str) -> Any:
        reader = Reader({"shapes": shapes, "hint": "exact"}, True)
        reader.is_checked = True
        return reader.part(name, copy.deepcopy(written[0]), written[1], found.member.fields[name])

    def record(self, found: Found, name: str, own: str, shared: str) -> None:
        field, item = found.record.fields[name], getattr(found.value, name, MISSING)
        is_constant = type(item) is type(field.default) and item == field.default
        # A constant is kept, too, which the next release may change.
        is_empty = field.factory in (list, dict, set) and not item
        if item is MISSING or not self.checks_changes and (is_constant or is_empty):
            return
        try:
            written = self.writer.split(item)
            read = self.read(list(self.writer.table), written, found, name)
            entry = written if type(read) is type(item) and read == item else None
        except Problem:
            entry = None
        is_default = is_constant or is_empty or field.factory not in (None, list, dict, set)
        if not is_default or self.defaults.setdefault(shared, entry) != entry:
            self.defaults[own] = entry
        if not entry and found.is_drawn(name):
            self.lose(Problem("has a default that cannot be stored, so each replay draws another", *found.path, name))
