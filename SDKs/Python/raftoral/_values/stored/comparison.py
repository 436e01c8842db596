"""Finds what a value loses between its writer and its reader."""

import contextlib
import functools
import inspect
import itertools
import math
from collections import defaultdict, deque
from collections.abc import Container, Iterable, Iterator
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

from .hints import hint_of
from .records import MISSING, Record, generic_origin, lineage, record_of, slots_of
from .serializers import serializer_of
from .shapes import (
    ATOMS,
    MAPPINGS,
    SCALAR_KINDS,
    DictKey,
    NotStored,
    OtherType,
    Problem,
    SerializerFailed,
    Unequal,
    has_zone_rules,
    is_plain,
    unboxed,
)

_NUMBERS = (int, float, Decimal)
_BARE = (*_NUMBERS, str, bool)
_SIMPLE = frozenset({float, Decimal, UUID, date, bytes})
_COLLECTIONS = (list, tuple, set, frozenset, deque)
_STANDARD = frozenset({*ATOMS, *SCALAR_KINDS, *MAPPINGS.values(), *_COLLECTIONS})


def _state(record: Record, value: Any) -> dict[str, Any]:
    """The fields, and what else the instance holds, but for caches."""
    held = getattr(value, "__dict__", {})
    if record.is_table:
        relations = {name: held[name] for name in value.__sqlmodel_relationships__ if held.get(name)}
        return {name: held.get(name, MISSING) for name in record.fields} | relations
    if record.is_model:
        fields = held if len(held) == len(record.fields) else {name: held.get(name, MISSING) for name in record.fields}
        return fields | record.extras(value) | (getattr(value, "__pydantic_private__", None) or {})
    others = [name for name in held if name not in record.fields and not name.startswith("__")]
    kept = [name for name in others if not isinstance(getattr(record.cls, name, None), functools.cached_property)]
    return {name: getattr(value, name, MISSING) for name in (*record.fields, *kept)}


def _attributes(value: object) -> dict[str, Any]:
    """What an instance holds in its slots and its `__dict__`, but for fields and caches."""
    cls, held = type(value), dict(getattr(value, "__dict__", {}))
    record = record_of(cls)
    if record and record.is_model:
        # Libraries keep their bookkeeping under undeclared private names, as SQLAlchemy and OpenAI's client do.
        held = {} if record.is_table else {name: item for name, item in held.items() if not name.startswith("_")}
    for name, slot in slots_of(cls).items():  # type: ignore[arg-type]
        with contextlib.suppress(AttributeError):
            held[name] = slot.__get__(value)
    names = [name for name in held if not (record and name in record.fields or name.startswith(("__", "_attrs_")))]
    return {name: held[name] for name in names if not isinstance(inspect.getattr_static(cls, name, None), functools.cached_property)}


def _is_same(one: Any, other: Any) -> bool:
    return bool(one == other or isinstance(one, float) and isinstance(other, float) and math.isnan(one) and math.isnan(other))


def _check_attributes(value: object, read: object) -> None:
    """Neither the fields of a record nor the items of a subclass of `list` or `str` include these, and equality ignores them."""
    is_subclass = isinstance(value, (dict, *_BARE, *_COLLECTIONS)) and type(value) not in _STANDARD and not isinstance(value, Enum)
    if (is_subclass or record_of(type(value))) and (held := _attributes(value)):
        kept = _attributes(read)
        for name, item in held.items():
            if type(item) is not type(kept.get(name, MISSING)) or not _is_same(item, kept[name]):
                raise NotStored("is not stored", name)


def _zone(value: datetime | time) -> object:
    """Fixed offsets of different libraries are alike."""
    return value.tzinfo if has_zone_rules(value) else value.utcoffset()


def _other_type(cls: type, other: type) -> Problem:
    problem = OtherType(f"is of the type {cls.__name__}, and comes back as {other.__name__}")
    # Only the advice depends on it, so a class with a broken schema must not fail the write.
    with contextlib.suppress(Exception):
        if hint_of(cls).is_readable:
            return problem
    base = next((one for one in cls.__mro__ if one in _STANDARD), other)
    problem.remedy = f"Convert it to a plain {base.__name__} first, or register a serializer: no type hint can restore a {cls.__name__}"
    return problem


def compare(value: Any, read: Any, converted: Container[object], is_strict: bool, sees_all: bool = False) -> None:
    """Raises the first loss. `converted` is the reader's: what the hint has asked for is no loss. `sees_all` includes all attributes."""
    cls, other = type(value), type(read)
    if cls is other and cls in _SIMPLE and value == read:
        return
    if read is not MISSING and serializer_of(cls):
        if cls is not other and lineage(generic_origin(cls))[0] in converted:
            raise _other_type(cls, other)
        _compare_exactly(value, read, sees_all)
        return
    if cls is not other and generic_origin(cls) is not generic_origin(other):
        if read is MISSING:
            raise NotStored("is not stored")
        if isinstance(value, Iterator) or is_plain(value) and read is not None or cls in (dict, *_COLLECTIONS) and id(read) in converted:
            return
        is_equal = other in _BARE and isinstance(bare := unboxed(value), _BARE) and _is_same(bare, read)
        # A subclass such as Jinja's `Markup` is equal to its text, and behaves otherwise.
        if is_equal and (lineage(generic_origin(cls))[0] in converted if isinstance(value, Enum) else type(bare) in _BARE):
            return
        # Only a hint gives a strict reader another container.
        if not (is_strict and cls in _COLLECTIONS and other in _COLLECTIONS):
            raise _other_type(cls, other)
    if sees_all and cls not in _STANDARD:
        _check_attributes(value, read)
    for key, part, read_part in _parts(value, read, converted):
        if ((kind := type(part)) in ATOMS or kind in _SIMPLE and kind is type(read_part)) and part == read_part:
            continue
        try:
            compare(part, read_part, converted, is_strict, sees_all)
        except Problem as problem:
            raise problem.within(DictKey(part) if key is DictKey else key) from None


def _has_equality(value: object) -> bool:
    return any("__eq__" in vars(base) for base in type(value).__mro__[:-1])


def _held(value: object) -> dict[str, Any]:
    state: Any = object.__getstate__(value)
    held = {name: item for part in (state if isinstance(state, tuple) else [state]) for name, item in (part or {}).items()}
    return {name: item for name, item in held.items() if not isinstance(getattr(type(value), name, None), functools.cached_property)}


def _is_equal(value: Any, read: Any) -> bool:
    """Raises unless the class's own equality, or else the attributes, can tell."""
    if hasattr(value, "dtype") and hasattr(value, "tobytes"):
        return bool((value.dtype, value.shape, value.tobytes()) == (read.dtype, read.shape, read.tobytes()))
    if _has_equality(value):
        if isinstance(is_equal := value == read, bool):
            return is_equal
    # A class that is written in C may hold more than its attributes.
    elif not any(inspect.isbuiltin(vars(base).get("__new__")) for base in type(value).__mro__[:-1]):
        return True
    problem = Problem(f"is of the type {type(value).__name__}, whose `==` does not tell whether it has come back whole")
    problem.remedy = "Give the serializer a function `equal`"
    raise problem


def _exact_parts(value: Any, read: Any) -> Iterable[tuple[object, Any, Any]]:
    """The equality of a class may leave out attributes, and overlooks their types."""
    cls, serializer = type(value), serializer_of(type(value))
    if not serializer and (cls in _STANDARD or record_of(cls)):
        return _parts(value, read, ())
    equal = serializer and serializer.equal
    try:
        is_equal = bool(equal(value, read) if equal else _is_equal(value, read))
    except (Problem, RecursionError):
        raise
    except Exception as error:  # noqa: BLE001
        # Further lines quote the values.
        reason = str(error).strip().partition("\n")[0]
        raise (SerializerFailed if equal else Unequal)(f"comes back from its serializer as another value ({type(error).__name__}: {reason:.200})") from None
    if equal and is_equal:
        return ()
    if not is_equal:
        raise (SerializerFailed if equal else Unequal)("comes back from its serializer as another value")
    read_held = _held(read)
    items = _parts(value, read, ()) if isinstance(value, (datetime, time, dict, *_COLLECTIONS)) else ()
    return [*((name, item, read_held.get(name, MISSING)) for name, item in _held(value).items()), *items]


def _compare_exactly(value: Any, read: Any, sees_all: bool) -> None:
    """No hint reaches into the value of a serializer, so nothing within it counts as converted."""
    if value is read:
        return
    if read is MISSING:
        raise Unequal("is not stored")
    if (cls := type(value)) is not (other := type(read)) and generic_origin(cls) is not generic_origin(other):
        raise Unequal(f"is of the type {cls.__name__}, and comes back from the serializer as {other.__name__}")
    try:
        if sees_all and not serializer_of(cls):
            _check_attributes(value, read)
        parts = _exact_parts(value, read)
    except Problem as problem:
        if problem.remedy in (Problem.remedy, NotStored.remedy):
            problem.remedy = Unequal.remedy
        raise
    for key, part, read_part in parts:
        try:
            _compare_exactly(part, read_part, sees_all)
        except Problem as problem:
            raise problem.within(DictKey(part) if key is DictKey else key) from None


def _parts(value: Any, read: Any, converted: Container[object]) -> Iterable[tuple[object, Any, Any]]:
    if record := record_of(type(value)):
        state, read_state = _state(record, value), _state(record, read)
        if record.is_table and (absent := [name for name in record.fields if state[name] is MISSING]):
            raise Problem("is not loaded; refresh the row after its commit", absent[0])
        for name in record.unstored_names(state):
            if type(state[name]) is not type(kept := read_state.get(name, MISSING)) or not _is_same(state[name], kept):
                raise NotStored("is not stored", name)
        return zip(state, state.values(), map(read_state.get, state, itertools.repeat(MISSING)), strict=True)
    if id(read) in converted or isinstance(value, Iterator):
        return ()
    if isinstance(value, (dict, *_COLLECTIONS)):
        if len(value) != len(read):
            raise Problem("comes back with another number of items")
        if isinstance(value, defaultdict) and value.default_factory is not read.default_factory:
            raise Problem("loses its default_factory")
        if isinstance(value, dict):
            return [*zip(itertools.repeat(DictKey), value, read), *zip(value, value.values(), read.values(), strict=True)]
        if isinstance(read, set | frozenset):
            # NaN and converted items have no equal, so they are paired by their text.
            equals, texts = {item: item for item in read}, {str(item): item for item in read}
            return [(index, item, equals.get(item, texts.get(str(item), MISSING))) for index, item in enumerate(value)]
        return zip(range(len(value)), value, read, strict=True)
    if isinstance(value, (datetime, time)) and (_zone(value), value.utcoffset()) != (_zone(read), read.utcoffset()):
        raise Problem("loses its time zone; only a ZoneInfo or a fixed offset is kept")
    if isinstance(value, (float, Decimal, complex)) and str(value) == str(read):
        return ()
    has_equality = not hasattr(value, "__dict__") or _has_equality(value)
    is_equal: Any = value is read or (value == read if has_equality else vars(value) == vars(read))
    # Arrays compare item by item.
    if not (is_equal.all() if hasattr(is_equal, "all") else is_equal):
        raise Problem("comes back as another value")
    return ()
