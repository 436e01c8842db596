"""The short way: pydantic writes and parses the JSON, and the parts of a value are handled by column, not one by one.

A column has all parts at one place of a hint, such as the prices of all lines. It is decided once for each hint and class whether
instances come back as they are, so a value needs no round trip if all its columns have such classes. Any other value takes the long
way through `Writer`, `Reader` and `compare`. Both ways give the same data, notes and values.
"""

import functools
import math
from collections import Counter, deque
from collections.abc import Container, Hashable, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, timezone
from decimal import Decimal
from enum import Enum, Flag
from itertools import chain, islice, repeat, starmap
from operator import attrgetter, setitem
from typing import Any, Literal
from uuid import UUID

import pydantic_core

from ..plain import JSON_TYPES, from_json, to_json
from .comparison import compare
from .hints import ANY, Hint, hint_of
from .reader import namesakes
from .records import CACHED_TYPE_COUNT_MAX, MISSING, lineage
from .serializers import serializer_of
from .shapes import ATOMS, PLAIN, SCALAR_KINDS, SCALARS, Shape, folded, spread
from .writer import Writer

# A deeper value takes the long way, which also reports a cycle.
DEPTH_MAX = 32
# A cycle multiplies the size of a column at each level, so a larger column is searched for one.
_UNSEARCHED_PART_COUNT_MAX = 50_000
_SEQUENCES: dict[str, Any] = {cls.__name__: cls for cls in (list, tuple, set, frozenset)}
_FIXED_ZONES = timezone, pydantic_core.TzInfo
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
# Python may refuse to parse an integer of more digits.
_LONG_INTEGER = b"0" * 640
# With more floats that need another spelling, `json` writes the whole text again.
_RESPELLED_COUNT_MAX = 32
_ALL_PLAIN = (PLAIN,)
# Where a column stands: under no hint, so that its own classes count; under a hint; within a model, which has checked constraints.
OPEN, DECLARED, CHECKED = range(3)
Column = list[Any]
Written = tuple[Column, Sequence[int]]


def _require(condition: object) -> None:
    if not condition:
        raise ValueError("only the long way can tell")


def _split(labels: Sequence[Hashable], column: Column) -> dict[Any, Column]:
    groups: dict[Any, Column] = {label: [] for label in dict.fromkeys(labels)}
    for label, item in zip(labels, column, strict=True):
        groups[label].append(item)
    return groups


def _merged(labels: Sequence[Hashable], groups: Mapping[Any, Iterable[Any]]) -> Column:
    sources = {label: iter(group) for label, group in groups.items()}
    return list(map(next, map(sources.__getitem__, labels)))


def _cut(flat: Iterable[Any], sizes: Iterable[int]) -> Iterator[Iterator[Any]]:
    return map(islice, repeat(iter(flat)), sizes)


def _rows(keys: Iterable[Iterable[Any]], flat: Column) -> Column:
    return list(map(dict, map(zip, keys, repeat(iter(flat)))))


@functools.lru_cache(maxsize=10 * CACHED_TYPE_COUNT_MAX)
def _member(hint: Hint, cls: type, place: int, is_strict: bool) -> Hint | None:
    """The one member of the hint under which an instance of this class comes back as it is."""
    members, is_enum = hint.bare_members, issubclass(cls, Enum) and not issubclass(cls, Flag)
    is_standard = cls in JSON_TYPES or cls in SCALAR_KINDS or cls in _SEQUENCES.values()
    if hint.constrained and place != CHECKED or serializer_of(cls):
        return None
    if place == OPEN:
        return ANY if is_standard else _member(hint_of(cls), cls, DECLARED, is_strict)
    if hint.admits_any:
        is_alone = all(one.is_any or one.cls is type(None) for one in members)
        return ANY if is_alone and (cls in JSON_TYPES or is_standard and is_strict) else None
    if cls is dict or cls in _SEQUENCES.values():
        found = {one for one in members if one.admits(cls)}
        return found.pop() if len(found) == 1 else None
    if not is_standard and (len(set(namesakes(hint, lineage(cls)[0])[0])) != 1 or not (is_enum or hint_of(cls).has_bare_fields)):
        return None
    literal = next((one for one in members if one.origin is Literal), None)
    return next((one for one in members if one.cls is cls), literal if cls in ATOMS or is_enum else None)


class Columns:
    """The methods return the column itself where pydantic can write it, or has read it. They raise where the long way must decide."""

    def __init__(self, is_strict: bool, sorts_sets: bool = False, table: Sequence[Shape] = ()) -> None:
        self.is_strict, self.sorts_sets, self.table = is_strict, sorts_sets, table
        self.writer = Writer()
        self.outer: list[Column] = []
        # The floats that `json` writes with an exponent. Pydantic spells them otherwise, and keys derive from the data.
        self.exponentials: Counter[float] = Counter()

    def member(self, column: Column, cls: type, hint: Hint, place: int) -> Hint:
        member = _member(hint, cls, place, self.is_strict)
        if member is None:
            raise ValueError("only the long way can tell")
        if member.origin is Literal:
            _require(set(column) <= {one for one in hint.literals if type(one) is cls})
        return member

    def write(self, column: Column, hint: Hint, place: int) -> Written:
        classes = set(map(type, column))
        if classes <= hint.sure_atoms:
            return column, _ALL_PLAIN
        if len(classes) > 1:
            return self.write_groups(list(map(type, column)), column, hint, place)
        member = self.member(column, cls := classes.pop(), hint, place)
        if cls in ATOMS:
            return column, _ALL_PLAIN
        if cls in SCALAR_KINDS:
            return self.write_scalars(column, cls)
        if cls is dict:
            return self.write_dicts(column, member, place)
        if member.record:
            return self.write_records(column, member, place)
        if issubclass(cls, Enum):
            data = list(map(attrgetter("_value_"), column))
            _require(set(map(type, data)) <= ATOMS and all(cls.__members__.get(one.name) is one is cls(one.value) for one in set(column)))
            return data, folded(map({one: self.writer.write(one, MISSING)[1] for one in set(column)}.__getitem__, column))
        data, inner = self.write_parts(column, flat := self.flat(column, column), _item_hints(column, member), place)
        _require(cls in (list, tuple) or data is flat and not self.sorts_sets)
        shapes = {one: self.writer.shape(cls.__name__, one) if cls is not list or any(one) else PLAIN for one in set(inner)}
        return column if data is flat else list(map(list, _cut(data, map(len, column)))), folded(map(shapes.__getitem__, inner))

    def write_groups(self, labels: Sequence[Hashable], column: Column, hint: Hint, place: int) -> Written:
        groups = _split(labels, column)
        done = {label: self.write(group, hint, place) for label, group in groups.items()}
        if all(shapes == _ALL_PLAIN for _, shapes in done.values()):
            return column, _ALL_PLAIN
        each = _merged(labels, {label: spread(shapes, len(data)) for label, (data, shapes) in done.items()})
        is_same = all(done[label][0] is group for label, group in groups.items())
        return column if is_same else _merged(labels, {label: data for label, (data, _) in done.items()}), folded(each)

    def write_scalars(self, column: Column, cls: type) -> Written:
        if cls is float:
            if not (sum(sizes := list(filter(None, map(abs, column)))) < 1e16 and min(sizes, default=1) >= 1e-4):
                _require(all(map(math.isfinite, column)))
                self.exponentials.update([one for one in column if one and not 1e-4 <= abs(one) < 1e16])
            return column, _ALL_PLAIN
        if cls is UUID or cls is date or cls is Decimal and all(map(Decimal.is_finite, column)) or cls is datetime and _has_offsets(column):
            return column, (self.writer.shape(SCALAR_KINDS[cls]),)
        written = [self.writer.write(item, MISSING) for item in column]
        table = list(self.writer.table)
        for item, (data, index) in zip(column, written, strict=True):
            compare(item, SCALARS[table[index][0]][1](data, *table[index][1:]), (), True)
        _require(not self.writer.forms)
        return [data for data, _ in written], folded(index for _, index in written)

    def flat(self, column: Column, parts: Iterable[Iterable[Any]]) -> Column:
        if self.outer and sum(map(len, column)) > _UNSEARCHED_PART_COUNT_MAX:
            _require(set(map(id, column)).isdisjoint(map(id, chain.from_iterable(self.outer))))
        return list(chain.from_iterable(parts))

    def write_parts(self, column: Column, flat: Column, hints: Sequence[Hint], place: int) -> tuple[Column, list[tuple[int, ...]]]:
        """`flat` has the parts of the containers in `column`, and `hints` repeats along it. Gives the shapes for each, or once for all."""
        _require(len(self.outer) < DEPTH_MAX)
        self.outer.append(column)
        data, width, done = flat, len(hints), []
        for at, hint in enumerate(hints):
            written, shapes = self.write(part := flat[at::width], hint, place)
            done.append(shapes)
            if written is not part:
                data = flat.copy() if data is flat else data
                data[at::width] = written
        self.outer.pop()
        if sum(map(len, done)) == width and (all(column) or not any(chain(*done)) and type(column[0]) in (list, dict)):
            return data, [folded(chain(*done))]
        each = [PLAIN] * len(flat)
        for at, shapes in enumerate(done):
            each[at::width] = spread(shapes, len(flat) // width)
        return data, list(map(folded, _cut(each, map(len, column))))

    def write_dicts(self, column: Column, member: Hint, place: int) -> Written:
        if member.is_typed_dict and len(set(labels := list(map(tuple, column)))) > 1:
            return self.write_groups(labels, column, member, place)
        classes = set(map(type, keys := self.flat(column, column)))
        _require(classes <= {str} or len(classes) == 1 and classes <= {int, UUID, date} and not member.is_typed_dict)
        key = PLAIN
        if int in classes:
            _require(self.is_strict or place == OPEN or not member.part(0).admits_any)
            self.write(keys, member.part(0), place)
            key = self.writer.shape("key", PLAIN)
        elif not (member.is_typed_dict or classes <= member.part(0).sure_atoms):
            [key] = self.write(keys, member.part(0), place)[1]
        data, inner = self.write_parts(column, flat := list(chain.from_iterable(map(dict.values, column))), _entry_hints(column, member), place)
        if key and not all(column):
            inner = [one if row else () for one, row in zip(spread(inner, len(column)), column, strict=True)]
        shapes = {one: self.writer.shape("dict", one, (key,)) if any(one) or key and one else PLAIN for one in set(inner)}
        return column if data is flat else _rows(column, data), folded(map(shapes.__getitem__, inner))

    def write_records(self, column: Column, member: Hint, place: int) -> Written:
        record, writer = member.record, self.writer
        assert record
        _require(not record.spare_slots)
        names = tuple(record.fields)
        if hasattr(column[0], "__dict__"):
            rows: Column = list(map(attrgetter("__dict__"), column))
            _require(list(chain.from_iterable(rows)) == [*names] * len(rows))
        else:
            rows = [{name: getattr(item, name) for name in names} for item in column]
        place = CHECKED if record.is_pydantic else max(place, DECLARED)
        flat = list(chain.from_iterable(map(dict.values, rows)))
        for at in member.float_positions if record.is_pydantic else ():
            # Pydantic writes a default such as `price: float = 0` as it likes.
            if int in (classes := set(map(type, part := flat[at :: len(names)]))) and classes <= {int, float, type(None)}:
                flat[at :: len(names)] = hint_of(list[float | None]).adapter.dump_python(part, mode="json")
                _require(flat[at :: len(names)] == part)
                rows = _rows(rows, flat)
        data, inner = self.write_parts(rows, flat, member.parts, place)
        _require(not record.allows_extras or not any(map(record.extras, column)))
        given = list(map(attrgetter("__pydantic_fields_set__"), column)) if record.is_model else [names]
        named = writer.named(record.cls)

        def shape(parts: tuple[int, ...], present: Container[str]) -> int:
            return writer.shape("record", named, parts, tuple(at for at, name in enumerate(names) if name not in present))

        if given.count(given[0]) == len(given) and len(inner) == 1:
            shapes: Sequence[int] = (shape(inner[0], given[0]),)
        else:
            shapes = folded(map(functools.cache(shape), spread(inner, len(rows)), map(frozenset, spread(given, len(rows)))))
        return rows if data is flat else _rows(rows, data), shapes

    def read(self, column: Column, shapes: Sequence[int], hint: Hint, place: int) -> Column:
        if len(shapes) > 1:
            return _merged(shapes, {index: self.read(group, (index,), hint, place) for index, group in _split(shapes, column).items()})
        if shapes[0] == PLAIN:
            # The keys of parsed JSON are strings, so only its outer levels may need a check.
            if hint.is_json and hint.cls is list and set(map(type, column)) == {list}:
                self.read(list(chain.from_iterable(column)), shapes, hint.part(0), place)
            elif not (hint.is_any or hint.source == dict[str, Any] and set(map(type, column)) == {dict}):
                self.write(column, hint, place)
            return column
        kind, *details = self.table[shapes[0]]
        if kind in SCALARS:
            self.member(column, SCALARS[kind][0], hint, place)
            return list(map(SCALARS[kind][1], column, *map(repeat, details)))
        if kind == "key":
            _require(details == [PLAIN] and (self.is_strict or not hint.admits_any))
            return self.read([from_json(text.encode()) for text in column], _ALL_PLAIN, hint, place)
        if kind in _SEQUENCES:
            _require(set(map(type, column)) == {list})
            hints = _item_hints(column, self.member(column, _SEQUENCES[kind], hint, place))
            return list(map(_SEQUENCES[kind], _cut(self.read_parts(column, column, details[0], hints, place), map(len, column))))
        if kind == "dict":
            member = self.member(column, dict, hint, place)
            if member.is_typed_dict and len(set(labels := list(map(tuple, column)))) > 1:
                return _merged(labels, {label: self.read(group, shapes, hint, place) for label, group in _split(labels, column).items()})
            keys = self.read_parts(column, column, details[1], [hint_of(str) if member.is_typed_dict else member.part(0)], place)
            items = self.read_parts(column, map(dict.values, column), details[0], _entry_hints(column, member), place)
            return _rows(_cut(keys, map(len, column)), items)
        [named, *_], is_same = namesakes(hint, self.table[details[0]][1])
        if kind == "object":
            _, index, label = details
            found = named.cls.__members__[label]
            _require(is_same and index == PLAIN and set(map(type, column)) == {type(found.value)} and set(column) == {found.value})
            self.member([found], named.cls, hint, place)
            return [found] * len(column)
        _require(kind == "record" and is_same)
        return self.read_records(column, self.member(column, named.cls, hint, place), place, *details[1:])

    def read_parts(self, column: Column, parts: Iterable[Iterable[Any]], shapes: list[int], hints: Sequence[Hint], place: int) -> Column:
        flat, width = list(chain.from_iterable(parts)), len(hints)
        _require(len(shapes) == 1 or set(map(len, column)) == {len(shapes)})
        for at, hint in enumerate(hints if flat else ()):
            each = shapes[at::width] if len(shapes) > 1 else shapes
            if (read := self.read(part := flat[at::width], each if len(each) == 1 else each * len(column), hint, place)) is not part:
                flat[at::width] = read
        return flat

    def read_records(self, rows: Column, member: Hint, place: int, shapes: list[int], unset: list[int]) -> Column:
        record = member.record
        assert record
        names = list(record.fields)
        _require(list(chain.from_iterable(rows)) == names * len(rows))
        flat = self.read_parts(rows, map(dict.values, rows), shapes, member.parts, CHECKED if record.is_pydantic else place)
        if not record.is_model:
            return list(map(record.construct, _rows(rows, flat)))
        for at, index in enumerate(spread(shapes, len(names))):
            if index:
                deque(map(setitem, rows, repeat(names[at]), flat[at :: len(names)]), 0)
        values = list(map(object.__new__, repeat(record.cls, len(rows))))
        given = set(names).difference(map(names.__getitem__, unset))
        extras: Iterable[Any] = map(dict, repeat(())) if record.allows_extras else repeat(None)
        # This is what `BaseModel.__setstate__` sets.
        for setter, items in zip(record.state_setters, (rows, map(set.copy, repeat(given)), extras, repeat(None)), strict=True):
            deque(starmap(setter, zip(values, items, strict=False)), 0)
        return values


def _has_offsets(column: Sequence[datetime]) -> bool:
    """Whether ISO 8601 says all about these times. Pydantic drops the seconds of an offset."""
    zones = {id(zone): zone for zone in map(attrgetter("tzinfo"), column) if zone is not None}.values()
    is_fixed = all(type(zone) in _FIXED_ZONES and not zone.utcoffset(None).total_seconds() % 60 for zone in zones)
    return is_fixed and not any(map(attrgetter("fold"), column))


def _item_hints(column: Column, member: Hint) -> Sequence[Hint]:
    if not member.is_fixed:
        return [member.part(0)]
    _require(set(map(len, column)) == {len(member.parts)})
    return member.parts


def _entry_hints(column: Column, member: Hint) -> Sequence[Hint]:
    if member.is_typed_dict:
        _require(member.required_keys <= column[0].keys() <= member.fields.keys())
        return list(map(member.entry, column[0]))
    # The rows of a table usually have one class at each position.
    width = len(column[0])
    return [member.part(1)] * (width if 0 < width < len(column) and set(map(len, column)) == {width} else 1)


def _may_have_long_integer(text: bytes) -> bool:
    """Such an integer also shows in every 16th byte, which is quicker to search."""
    return len(text) > len(_LONG_INTEGER) and all(_LONG_INTEGER[::step] in text[::step].translate(_DIGITS_AS_ZEROS) for step in (16, 1))


def _respelled(text: bytes, floats: Counter[float]) -> bytes | None:
    """None if a spelling also occurs elsewhere, as within a string or a longer number."""
    if len(floats) > _RESPELLED_COUNT_MAX:
        return None
    for number, count in floats.items():
        pieces = text.split(pydantic_core.to_json(number))
        if len(pieces) != count + 1:
            return None
        text = repr(number).encode().join(pieces)
    return text


def write(value: object, hint: Hint | None, is_strict: bool, sorts_sets: bool = False) -> tuple[bytes, Writer, int] | None:
    """The data, the writer that has the shapes, and the value's shape."""
    try:
        [data], [root] = (columns := Columns(is_strict, sorts_sets)).write([value], hint or ANY, DECLARED if hint else OPEN)
        text = pydantic_core.to_json(data)
        respelled = None if _may_have_long_integer(text) else _respelled(text, columns.exponentials)
        return respelled or to_json(from_json(text)), columns.writer, root
    except Exception:  # noqa: BLE001
        return None


def read(text: bytes, noted: bytes, hint: Hint, is_strict: bool) -> Any:
    """The value if the hint has exactly its stored classes and fields, or else `MISSING`."""
    try:
        notes: Any = from_json(noted) if noted else {"shapes": (), "root": PLAIN}
        return Columns(is_strict, table=notes["shapes"]).read([from_json(text)], [notes["root"]], hint, DECLARED)[0]
    except Exception:  # noqa: BLE001
        return MISSING
