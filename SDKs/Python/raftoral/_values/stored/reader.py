"""Makes a value of its data, its shapes and a hint. Only the hint supplies the user's classes."""

import contextlib
import copy
import functools
import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum
from typing import Any

from .building import Entries, build, leniently_validated, loaded, validated
from .gaps import REMEDY, retired
from .hints import ANY, Hint, hint_of
from .labels import labels_of, member_named
from .normalizing import is_changed, with_zones
from .records import CACHED_TYPE_COUNT_MAX, MISSING, lineage, short_name
from .serializers import serializer_named
from .shapes import BINARY, FACTORIES, MAPPINGS, PLAIN, SCALARS, SEQUENCES, DictKey, OtherClass, Problem, Shape, is_plain, spread

# The name of a stored class comes from outside.
_CACHED_NAME_LENGTH_MAX = 500
_PLAIN_SHAPES: dict[type, Shape] = {list: ("list", [PLAIN]), dict: ("dict", [PLAIN], [PLAIN])}


def namesakes(hint: Hint, name: str) -> tuple[list[Hint], bool]:
    """The members that are the class of this name, and whether that is still in the same module."""
    return (_namesakes if len(name) <= _CACHED_NAME_LENGTH_MAX else _namesakes.__wrapped__)(hint, name)


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def _namesakes(hint: Hint, name: str) -> tuple[list[Hint], bool]:
    members = [member for member in hint.bare_members if member.cls and not member.is_any]
    members += [hint_of(type(option)) for option in hint.literals if isinstance(option, Enum)]
    same = [member for member in members if lineage(member.cls)[0] == name]
    moved = same or [one for one in members if lineage(one.cls)[0].partition(":")[2] == name.partition(":")[2]]
    moved = moved or [member for member in members if short_name(lineage(member.cls)[0]) == short_name(name)]
    if len({lineage(member.cls)[0] for member in moved}) > 1:
        raise OtherClass(f"was stored as {name}, and several classes of {hint} have that name")
    return moved, bool(same)


class Reader:
    """Reads one value. A part that its hint admits comes back as it was. Pydantic converts any other, as the hint says."""

    def __init__(self, notes: Mapping[str, Any], is_strict: bool, classes: Mapping[int, type] | None = None) -> None:
        self.notes = notes
        self.table: Sequence[Shape] = notes.get("shapes", [("json",)])
        self.rivals = notes.get("rivals", ())
        # The writer had the same declaration, or another release of it.
        self.is_declared = "hint" in notes
        self.was_exact = notes.get("hint") == "exact"
        # The instances did not pass their own validation when they were written.
        self.is_loose = "loose" in notes
        self.is_strict = is_strict
        # The only class of a hint is the stored one, whatever its name.
        self.takes_renames = self.has_renamed = False
        # The extra fields of a model are among its `model_fields_set`, as after a validation.
        self.marks_extras = True
        # A writer that does not know the reader's hint checks with the value's own classes.
        self.classes = classes
        # Within a model, constraints have been checked.
        self.is_checked = False
        # The whole value has passed the validators of this hint.
        self.is_accepted = False
        self.has_validated = self.has_unknown = False
        # What may be read otherwise than it was meant.
        self.doubts: list[Problem] = []
        self.conversion_count = 0
        # The parts that have lost something, although no hint has converted them.
        self.inexact_count = 0
        # Within an unfit field of a loose record, only the unfit parts stay as they were written.
        self.keeps_unfit = False
        # By id: what the hint has made of JSON's types. By name: the classes for which it asks for another.
        self.converted: dict[object, object] = {}
        # By id: the records that may have taken defaults or dropped keys, and whether their own class has written them.
        self.incomplete: dict[int, bool] = {}
        # By id: the instances whose class the shapes have decided.
        self.identified: dict[int, object] = {}

    def part(self, key: object, data: Any, index: int, hint: Hint, is_key: bool = False) -> Any:
        try:
            return self.read(data, index, hint)
        except Problem as problem:
            if self.keeps_unfit and not problem.forbids_guess:
                self.conversion_count += 1
                return Reader({"shapes": self.table}, True).read(data, index, ANY)
            raise problem.within(DictKey(key) if is_key else key) from None

    def read(self, data: Any, index: int, hint: Hint) -> Any:
        if self.is_checked or not hint.constrained:
            return self.unconstrained(data, index, hint)
        value, count, inexact_count = MISSING, self.conversion_count, self.inexact_count
        try:
            value = self.unconstrained(data, index, hint)
        except Problem as problem:
            if problem.forbids_guess:
                raise
        if value is not MISSING and not hint.adapter:
            return value
        self.has_validated = True
        if inexact_count != self.inexact_count and hint.may_normalize and not hint.records:
            return validated(hint, data)
        checked = validated(hint, data, value if index or count == self.conversion_count else MISSING)
        if type(checked) is type(value) and checked == value and not is_changed(value, checked, hint):
            return value
        return self.conversion(checked, PLAIN if type(checked) is type(value) else index)

    def unconstrained(self, data: Any, index: int, hint: Hint) -> Any:
        if index == PLAIN:
            if hint.admits_any:
                return data
            if type(data) not in _PLAIN_SHAPES:
                return self.scalar(data, data, index, hint)
            if type(data) is list and hint.cls is list and set(map(type, data)) <= hint.part(0).atoms:
                return data
        kind, *details = shape = self.table[index] if index else _PLAIN_SHAPES[type(data)]
        if kind in ("inexact", "normalized"):
            self.inexact_count += kind == "inexact"
            return self.unconstrained(data, details[0], hint)
        if kind in SCALARS:
            value = SCALARS[kind][1](data, *details)
            if type(value) not in hint.classes and hint.admits_any and not any(one.admits(type(value)) for one in hint.members):
                is_restored = self.restores_any or kind == "float" or details == [BINARY]
                self.inexact_count += not is_restored
                return value if is_restored else data
            return self.scalar(value, data, index, hint)
        if kind in SEQUENCES or kind in MAPPINGS:
            return self.container(data, index, shape, hint)
        if kind in ("record", "root", "object"):
            return self.instance(data, index, shape, hint)
        if kind == "serialized":
            return self.serialized(data, hint, *details)
        if kind == "key":
            if hint.admits_any and len(hint.members) == 1 and not self.restores_any:
                return data
            with contextlib.suppress(Problem):
                return self.read(json.loads(details[1] if details[1:] else data), details[0], hint)
        elif kind != "custom":
            raise Problem(f"has the unknown shape {kind!r}")
        return self.conversion(self.read(data, PLAIN, hint), index)

    @property
    def restores_any(self) -> bool:
        return self.is_strict or self.classes is not None

    def conversion(self, value: Any, index: int) -> Any:
        self.conversion_count += 1
        if index == PLAIN:
            self.converted[id(value)] = value
        return value

    def scalar(self, value: Any, data: Any, index: int, hint: Hint) -> Any:
        cls = type(value)
        if cls in hint.classes or any(type(option) is cls and option == value for option in hint.literals):
            return value
        if cls is int and float in hint.classes:
            return value if self.is_checked or abs(value) > 2**53 else float(value)
        # A bool is an int, and a datetime is a date, but those hints ask for a conversion.
        if any(member.admits(cls) and member.cls.__name__ not in ("int", "date") for member in hint.bare_members):
            return value
        read = validated(hint, data, value if index else MISSING)
        return value if type(read) is cls and read == value else self.conversion(read, index)

    def best(self, members: list[Hint], read: Callable[[Hint], Any]) -> Any:
        """Takes the first member that needs the fewest conversions."""
        start, readings, problems = self.conversion_count, [], []
        inexact_count = self.inexact_count
        for member in members:
            try:
                value = read(member)
                if self.conversion_count == start:
                    return value
                readings.append((self.conversion_count, self.inexact_count, value))
            except Problem as problem:
                problems.append(problem)
            self.conversion_count, self.inexact_count = start, inexact_count
        if not readings:
            raise problems[0]
        self.conversion_count, self.inexact_count, value = min(readings, key=lambda reading: reading[0])
        return value

    def container(self, data: Any, index: int, shape: Shape, hint: Hint) -> Any:
        kinds, read = (SEQUENCES, self.sequence) if shape[0] in SEQUENCES else (MAPPINGS, self.mapping)
        if members := [member for member in hint.bare_members if member.admits(kinds[shape[0]])]:
            try:
                return self.best(members, lambda member: read(data, shape, member))
            except Problem as problem:
                if problem.forbids_guess or len(members) == len(hint.bare_members) - (type(None) in hint.classes):
                    raise
        if hint.admits_any:
            bare = ("list", shape[1]) if kinds is SEQUENCES else ("dict", *shape[1:3])
            self.inexact_count += not self.restores_any and bare[0] != shape[0]
            return read(data, shape if self.restores_any else bare, ANY)
        # The container changes its class, and its items keep theirs.
        if index or not hint.reads_json:
            if others := [member for member in hint.bare_members if member.cls in kinds.values() and member not in members]:
                parts = shape[1:2] if kinds is SEQUENCES else shape[1:3]
                return self.conversion(self.best(others, lambda one: read(data, (one.cls.__name__, *parts), one)), index)
            records = [member for member in hint.bare_members if member.record and not member.record.is_root]
            if kinds is MAPPINGS and records and (len(records) == 1 or not hint.reads_json):
                return self.conversion(self.best(records, lambda one: self.record(data, shape[1], (), one, False)), PLAIN)
        return self.conversion(validated(hint, data), PLAIN)

    def sequence(self, data: Any, shape: Shape, hint: Hint) -> Any:
        kind, shapes, *bound = shape
        hints = hint.items(len(data))
        if len(hints) != len(data):
            raise Problem(f"has {len(data)} items, but {hint} has {len(hints)}")
        parts = enumerate(zip(data, spread(shapes, len(data)), hints, strict=True))
        items = [self.part(position, *part) for position, part in parts]
        try:
            return iter(items) if SEQUENCES[kind] is Iterator else SEQUENCES[kind](items, *bound)
        except TypeError:
            raise Problem("is a set whose items need a type hint") from None

    def mapping(self, data: Any, shape: Shape, hint: Hint) -> Any:
        kind, shapes, key_shapes, *factory = shape
        key_hint, items = hint_of(str) if hint.is_typed_dict else hint.part(0), {}
        for text, index, key_index in zip(data, spread(shapes, len(data)), spread(key_shapes, len(data)), strict=True):
            key = self.part(text, text, key_index, key_hint, is_key=True)
            items[key] = self.part(text, data[text], index, hint.entry(key))
        if hint.is_typed_dict and (absent := hint.required_keys - items.keys()):
            raise Problem("is missing", min(absent))
        if kind != "defaultdict":
            return MAPPINGS[kind](items)
        return defaultdict(FACTORIES.get(factory[0] if factory else getattr(hint.part(1).cls, "__name__", "")), items)

    def instance(self, data: Any, index: int, shape: Shape, hint: Hint) -> Any:
        names = self.table[shape[1]][1:]
        if self.classes is not None and hint.is_any:
            hint = hint_of(self.classes[shape[1]])
        for name in names:
            moved, is_same = namesakes(hint, name)
            if moved:
                value = self.instance_of(data, shape, hint, moved, is_same or self.is_declared)
                return value if name == names[0] else self.conversion(value, index)
        if self.takes_renames and not hint.admits_any and short_name(names[0]) not in self.rivals:
            members = hint.named or [hint_of(type(option)) for option in hint.literals if isinstance(option, Enum)]
            if len({member.cls for member in members}) == 1:
                self.has_renamed = True
                return self.instance_of(data, shape, hint, members, True)
        if not hint.admits_any:
            self.converted[names[0]] = hint
        return self.conversion(self.stranger(data, shape, hint, short_name(names[0])), index)

    def instance_of(self, data: Any, shape: Shape, hint: Hint, members: list[Hint], is_same: bool) -> Any:
        try:
            value = self.of_class(data, shape, members, is_same)
        except Problem as problem:
            problem.forbids_guess |= len(hint.classes - {type(None)}) > 1
            raise
        if isinstance(value, Enum) and type(value) not in hint.classes and value not in hint.literals:
            raise Problem(f"is not one of {hint}")
        return value

    def serialized(self, data: Any, hint: Hint, name: str, index: int, class_index: int = PLAIN) -> Any:
        """A member of a family comes only from the hint, because `load` could read its data as another member."""
        serializer, stored = serializer_named(name), self.table[class_index][1] if class_index else name
        if class_index:
            members = [hint_of(self.classes[class_index])] if self.classes and hint.is_any else namesakes(hint, stored)[0]
        elif hint.admits_any or any(one.admits(serializer.cls) for one in hint.bare_members):
            members = [hint_of(serializer.cls)]
        else:
            # Another language notes no class.
            members = [] if self.is_declared else hint.bare_members
        classes = {one.cls for one in members if one.cls and issubclass(one.cls, serializer.cls)}
        if len(classes) != 1 and not hint.admits_any:
            raise OtherClass(f"was stored as {short_name(stored)}, which {hint} does not name")
        dumped = Reader({"shapes": self.table}, True).read(data, index, ANY)
        if classes:
            return loaded(serializer, dumped, classes.pop())
        self.converted[stored] = hint
        return self.conversion(dumped, class_index)

    def stranger(self, data: Any, shape: Shape, hint: Hint, name: str) -> Any:
        """Reads an instance of a class that the hint does not name, such as a caller's own."""
        rivals = self.rivals if name in self.rivals else ()
        readings = []
        problem: Problem = OtherClass(f"was stored as {name}, which {hint} does not name")
        named = hint.named
        for member in [] if hint.admits_any else named:
            if short_name(lineage(member.cls)[0]) not in rivals:
                try:
                    readings.append(self.of_class(data, shape, [member], False))
                except Problem as found:
                    problem = found
                    problem.forbids_guess |= bool(rivals)
        if len(readings) == 1:
            return readings[0]
        if readings and self.is_declared:
            raise OtherClass(f"was stored as {name}, and fits several classes of {hint}")
        if readings:
            return validated(hint, data)
        if named and not hint.admits_any:
            others = [member for member in hint.bare_members if member not in named]
            with contextlib.suppress(Problem):
                if others:
                    return self.best(others, lambda member: self.stranger(data, shape, member, name))
            raise problem
        if shape[0] == "record":
            return self.container(data, shape[1], ("dict", shape[2], [PLAIN]), hint)
        if options := [one for one in hint.literals if isinstance(one, Enum) and (one.value, [one.name]) == (data, list(shape[3:]))]:
            return options[0]
        return self.read(data, shape[2][0] if shape[0] == "root" else shape[2], hint)

    def of_class(self, data: Any, shape: Shape, members: list[Hint], is_same: bool) -> Any:
        def read(hint: Hint) -> Any:
            if hint.serializer:
                # It was stored before its class had a serializer.
                return hint.adapter.validate_json(json.dumps(data), by_name=True)
            if hint.record and shape[0] == ("root" if hint.record.is_root else "record"):
                named = dict(zip(shape[4:], data.values(), strict=True)) if shape[4:] else data
                return self.record(named, shape[2], shape[3], hint, is_same)
            if shape[0] == "object" and is_same and (labels := shape[3:]):
                if issubclass(hint.cls, Enum):
                    return self.member(data, shape[2], labels, hint)
                if hint.is_named_tuple and tuple(labels) != hint.cls._fields:
                    return self.rearranged(data, shape[2], labels, hint)
            return self.other(data, shape[2], hint) if shape[0] == "object" else validated(hint, data)

        value = self.best(members, read)
        self.identified[id(value)] = value
        return value

    def member(self, data: Any, index: int, labels: Sequence[str], hint: Hint) -> Any:
        """The name decides, because `auto()` numbers the members anew when one is added."""
        named, valued = member_named(hint.cls, labels), MISSING
        try:
            valued = self.other(data, index, hint)
        except Problem:
            if named is MISSING:
                raise
        is_renamed = named is MISSING and not isinstance(valued.value, str) and list(labels_of(valued)) != list(labels)
        if is_renamed or named is not MISSING and named is not valued and self.is_declared:
            self.doubts.append(Problem(f"has a member of {hint} whose name or value has changed; keep the former ones"))
        return valued if named is MISSING else named

    def rearranged(self, data: Any, index: int, labels: Sequence[str], hint: Hint) -> Any:
        """Reads a named tuple whose fields have changed."""
        stored = dict(zip(labels, zip(data, spread(self.table[index][1], len(data)), strict=True), strict=True))
        names, items = hint.cls._fields, dict(hint.cls._field_defaults)
        if (lost := stored.keys() - names - retired(hint.cls)) and names - stored.keys():
            self.doubts.append(Problem(f"has the field {min(lost)!r} of {hint}, which may have been renamed; keep that field"))
            stored = {name: stored[label] for name, label in zip(names, labels, strict=False) if label in lost} | stored
        elif lost and self.is_strict:
            self.doubts.append(Problem(f"is stored, but {hint} drops it; {REMEDY}", min(lost)))
        for position, name in enumerate(names):
            before = self.conversion_count, len(self.incomplete)
            try:
                items[name] = self.read(*stored[name], hint.fields[name]) if name in stored else items[name]
            except (Problem, KeyError):
                raise OtherClass(f"is missing, or does not fit {hint}", name) from None
            # Pins find a record by its position.
            has_moved = name in labels and labels.index(name) != position
            if has_moved and hint.fields[name].records and before != (self.conversion_count, len(self.incomplete)):
                raise OtherClass(f"has moved within {hint}; keep the former order", name)
        return hint.cls._make(items[name] for name in names)

    def other(self, data: Any, index: int, hint: Hint) -> Any:
        cls, shape = hint.cls, self.table[index]
        if hint.is_named_tuple and shape[0] == "tuple" and len(data) == len(hint.parts):
            return cls._make(self.sequence(data, shape, hint))
        if issubclass(cls, Enum) or issubclass(cls, str | int | float) and not hint.adapter:
            with contextlib.suppress(ValueError, TypeError):
                return cls(Reader({"shapes": self.table}, True).read(data, index, ANY))
        return validated(hint, data)

    def record(self, data: Any, shapes: Sequence[int], unset: Sequence[int], hint: Hint, is_same: bool) -> Any:
        record = hint.record
        assert record
        stored = {"root": data} if record.is_root else data
        entries, outer, hints = Entries(), (self.is_checked, self.classes), hint.fields
        self.is_checked = self.is_checked or record.is_pydantic
        if self.classes and not getattr(record.cls, "__parameters__", ()):
            self.classes = None
        name_of, extra = record.name_of, ANY if record.allows_extras else None
        for (key, part), index in zip(stored.items(), spread(shapes, len(stored)), strict=True):
            name = name_of.get(key, key)
            field = hints.get(name, extra)
            if index and (shape := self.table[index])[0] == "normalized":
                part, index = (json.loads(shape[2]), shape[3]) if is_same else (part, shape[1])
            if field is None:
                entries.unknown[key], self.has_unknown = part, True
            elif not index and type(part) in field.atoms:
                entries.exact[name] = part
            elif not is_same and self.table[index][-1] in ("base64", "hex"):
                # The validator decodes the bytes, and must not do so twice.
                entries.open[name] = part
            else:
                self.field(entries, name, part, index, field, hint)
        self.is_checked, self.classes = outer
        self.has_validated |= record.has_unchecked_rules
        is_trusted = is_same and (self.is_accepted or not record.has_unchecked_rules)
        if is_trusted and entries.inexact and hint.may_normalize:
            self.restore(entries, data, hint)
        value = build(hint, data, entries, is_trusted, self.is_loose)
        if record.allows_extras and self.marks_extras:
            record.given_names(value).update(record.extras(value).keys() & stored.keys())
        if record.is_model and unset:
            keys = list(stored)
            record.given_names(value).difference_update(record.name_of.get(keys[at], keys[at]) for at in unset)
        if not entries.exact.keys() >= hints.keys() or entries.unknown and (self.is_strict or record.derived):
            self.incomplete[id(value)] = is_same
        return value

    def restore(self, entries: Entries, data: Any, hint: Hint) -> None:
        """A field that cannot come back exactly becomes what the validation of its class makes of the data."""
        assert hint.record
        # Pydantic cannot read the form of binary bytes.
        is_lenient = self.is_loose or "forms" in self.notes
        try:
            former = validated(hint, data)
        except Problem:
            if not is_lenient:
                raise
            stored = {"root": data} if hint.record.is_root else data
            named = {hint.record.name_of[key]: part for key, part in stored.items() if key in hint.record.name_of}
            former = leniently_validated(hint, copy.deepcopy(named))
        for name in entries.inexact:
            item = getattr(former, name, entries.exact[name])
            # A field that its own validator refuses has stayed JSON.
            if not (is_lenient and is_plain(item)):
                entries.exact[name] = with_zones(entries.exact[name], item) if hint.fields.get(name, ANY).records else item

    def field(self, entries: Entries, name: str, data: Any, index: int, hint: Hint, owner: Hint) -> None:
        count, inexact_count, kind = self.conversion_count, self.inexact_count, self.table[index][0]
        if kind == "custom":
            entries.open[name] = data
            return
        try:
            value = self.part(name, data, index, hint)
        except Problem as problem:
            self.conversion_count = count + 1
            entries.open[name] = data
            entries.problems[name] = problem
            if self.is_loose and not problem.forbids_guess:
                outer, self.keeps_unfit = self.keeps_unfit, True
                with contextlib.suppress(Problem):
                    entries.loose[name] = self.part(name, data, index, hint)
                self.keeps_unfit = outer
            return
        # The validators in the hint of a plain dataclass's field have just run, and must not run on their own outcome.
        if count == self.conversion_count or index and not self.is_checked and hint.may_expire:
            entries.exact[name] = value
            if inexact_count != self.inexact_count:
                entries.inexact.append(name)
        else:
            entries.loose[name] = value
            # The field's validator may convert in another way than its type does.
            entries.open[name] = data if not index and owner.reads_json else value


class ExactReader(Reader):
    """Refuses the first part that needs a conversion, and names its stored type."""

    def read(self, data: Any, index: int, hint: Hint) -> Any:
        count = self.conversion_count
        try:
            value = super().read(data, index, hint)
            if count == self.conversion_count:
                return value
        except Problem as problem:
            if problem.forbids_guess:
                raise
        kind, *details = self.table[index]
        kind = kind if index else type(data).__name__
        former = short_name(self.table[details[0]][1]) if kind in ("record", "root", "object") else kind
        raise OtherClass(f"was stored as {former}, and would now be converted to {hint}; keep the former type")
