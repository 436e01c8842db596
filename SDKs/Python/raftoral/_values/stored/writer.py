"""Splits a value into JSON's types and its shapes."""

import base64
import contextlib
import copy
import json
import math
import re
import zoneinfo
from collections import ChainMap, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, time
from enum import Enum
from typing import Any, NamedTuple, cast

import pydantic_core

from ..plain import check_secret, jsonable, to_json
from .hints import hint_of
from .labels import labels_of
from .normalizing import normalized
from .records import MISSING, Record, lineage, record_of
from .serializers import Serializer, serializer_of
from .shapes import (
    ATOMS,
    BINARY,
    ENCODINGS,
    FACTORIES,
    LINKS,
    MAPPINGS,
    PLAIN,
    SCALAR_KINDS,
    SCALARS,
    SEQUENCES,
    Problem,
    SerializerFailed,
    Shape,
    TooDeep,
    folded,
    has_zone_rules,
    unboxed,
)

_CONTAINER_KINDS = {cls: kind for kind, cls in (SEQUENCES | MAPPINGS).items()}
# What comes back from TypeScript as it has left Python.
_SHARED_KINDS = "json", "list", "dict", "float", "bytes", "serialized", "class"
Written = tuple[Any, int]


class _Custom(Exception):
    """A serializer has given a part of a field another form than the standard one."""


class Typed(NamedTuple):
    """What another language has written for a time, or with the serializer `name`."""

    data: Any
    name: str | None


def _zone_key(value: datetime | time) -> str | None:
    return value.tzinfo.key if isinstance(value.tzinfo, zoneinfo.ZoneInfo) else None


def _standard_form(value: object) -> object:
    with contextlib.suppress(ValueError):
        return pydantic_core.to_jsonable_python(value, by_alias=False, round_trip=True)
    return MISSING


def _is_alias(key: object, name: object) -> bool:
    """The alias generator of a model also respells the fields of the dataclasses and typed dictionaries within it."""
    return type(key) is str and type(name) is str and re.sub("[-_]", "", key).lower() == name.replace("_", "").lower()


class Writer:
    """`given` is what the serializer of an enclosing model has made of a part. It stays, because it may hide something."""

    def __init__(self, has_text_bytes: bool = True, may_consume: bool = True, normalizes: bool = False, sorts_sets: bool = False) -> None:
        self.has_text_bytes, self.may_consume = has_text_bytes, may_consume
        self.normalizes, self.sorts_sets = normalizes, sorts_sets
        # By the id of a record: its normalized copy. The originals are held, so that no id is reused.
        self.copies: dict[int, Any] = {}
        self.originals: list[object] = []
        self.table: dict[Shape, int] = {("json",): PLAIN}
        self.classes: dict[int, type] = {}
        # The paths and kinds of what JSON has no form for. The SDKs of other languages read these.
        self.forms: list[tuple[Any, ...]] = []
        self.path: list[str | int] = []

    def split(self, value: object) -> Written:
        try:
            return self.write(value, MISSING)
        except RecursionError:
            raise TooDeep("has a circular reference, or is nested too deeply") from None
        except SerializerFailed:
            raise
        except Exception as error:
            raise Problem(f"has no form in JSON ({error})", *self.path) from error

    def shape(self, *shape: object) -> int:
        return self.table.setdefault(shape, len(self.table))

    def named(self, cls: type) -> int:
        self.classes[index := self.shape("class", *lineage(cls))] = cls
        return index

    def adopt(self, table: Sequence[Shape], index: int) -> int:
        """Copies a shape from another table."""
        if not index:
            return PLAIN
        shape: list[Any] = [tuple(one) if isinstance(one, list) else one for one in table[index]]
        for at in LINKS.get(shape[0], ()):
            if at < len(shape):
                links = {link: self.adopt(table, link) for link in dict.fromkeys(shape[at] if type(shape[at]) is tuple else [shape[at]])}
                shape[at] = tuple(map(links.__getitem__, shape[at])) if type(shape[at]) is tuple else links[shape[at]]
        return self.shape(*shape)

    def part(self, key: str | int, value: Any, given: Any) -> Written:
        self.path.append(key)
        written = self.write(value, given)
        self.path.pop()
        return written

    def write(self, value: Any, given: Any) -> Written:
        cls = type(value)
        if cls in ATOMS or cls is float and math.isfinite(value):
            if given is not MISSING and given != value:
                raise _Custom
            return value, PLAIN
        if kind := SCALAR_KINDS.get(cls):
            data, shape = self.scalar(kind, value, given)
            loses_zone = cls in (datetime, time) and has_zone_rules(value) and not _zone_key(value)
            return data, self.shape("inexact", shape) if loses_zone else shape
        if kind := _CONTAINER_KINDS.get(cls):
            return self.mapping(kind, value, given) if kind in MAPPINGS else self.sequence(kind, value, given)
        if cls is Typed:
            data, shape = self.write(value.data, MISSING)
            return data, self.shape("serialized", value.name, shape) if value.name else self.shape("datetime")
        if serializer := serializer_of(cls):
            return self.serialized(serializer, value, given)
        if not isinstance(value, Enum) and (record := record_of(cls)):
            return self.record(record, value, given)
        if isinstance(value, Iterator) and (given is not MISSING or not self.may_consume):
            raise _Custom
        if isinstance(value, Iterator):
            return self.sequence("Iterator", list(value), given)
        data, shape = self.write(self.content(value, given), given)
        return data, self.shape("object", self.named(cls), shape, *labels_of(value))

    def serialized(self, serializer: Serializer, value: Any, given: Any) -> Written:
        if given is not MISSING and given != _standard_form(value):
            raise _Custom
        # No digest can find the sets within it, and `load` must get its bytes in any language.
        inner = Writer(has_text_bytes=False, may_consume=self.may_consume, sorts_sets=True)
        try:
            data, root = inner.write(serializer.dump(value), MISSING)
        except (RecursionError, _Custom):
            raise
        except Exception as error:
            reason = f"cannot be dumped by the serializer {serializer.name!r} ({type(error).__name__}: {error})"
            raise SerializerFailed(reason, *self.path) from error
        shape = self.adopt(list(inner.table), root)
        self.classes |= {self.named(cls): cls for cls in inner.classes.values()}
        self.forms += [([*self.path, *path], *form) for path, *form in inner.forms]
        unshared = [kind for kind, *_ in inner.table if kind not in _SHARED_KINDS]
        self.forms.append((self.path.copy(), "type", serializer.name, *unshared[:1]))
        return data, self.shape("serialized", serializer.name, shape, *([] if type(value) is serializer.cls else [self.named(type(value))]))

    def content(self, value: Any, given: Any) -> Any:
        """What stands for an instance of another class."""
        if isinstance(value, Enum):
            return value.value
        if type(number := unboxed(value)) in (bool, int, float):
            return number
        bases: tuple[Any, ...] = (dict, list, tuple, set, frozenset, float)
        for base in bases:
            if isinstance(value, base):
                return base(value)
        try:
            return json.loads(to_json(value)) if isinstance(value, str | int) else jsonable(value)
        except Exception as error:
            if given is not MISSING:
                raise _Custom from None
            if not (adapter := hint_of(type(value)).adapter):
                if isinstance(error, RecursionError):
                    raise
                raise TypeError(f"{type(value).__name__}: {error}") from error
        # Pydantic knows some classes only by their schema.
        check_secret(value, data := adapter.dump_python(value, mode="json", round_trip=True))
        return data

    def scalar(self, kind: str, value: Any, given: Any) -> Written:
        if kind == "float":
            if given not in (MISSING, None, json.dumps(value)) and repr(given) != repr(value):
                raise _Custom
            self.forms.append((self.path.copy(), "number"))
            return json.dumps(value), self.shape(kind)
        choices: list[tuple[Any, ...]] = [()]
        if isinstance(value, bytes | bytearray):
            if given is MISSING:
                return self.binary(kind, value)
            choices = [(encoding,) for encoding in ENCODINGS]
        elif isinstance(value, datetime | time):
            zone = _zone_key(value)
            if zone or value.fold:
                choices = [(zone or "", value.fold)]
        if given is MISSING:
            return jsonable(value), self.shape(kind, *choices[0])
        for details in choices:
            try:
                if (read := SCALARS[kind][1](given, *details)) == value or str(read) == str(value):
                    return given, self.shape(kind, *details)
            except (ValueError, TypeError, AttributeError, LookupError, ArithmeticError):
                continue
        raise _Custom

    def binary(self, kind: str, value: bytes | bytearray) -> Written:
        if self.has_text_bytes:
            with contextlib.suppress(UnicodeDecodeError):
                return value.decode(), self.shape(kind, "text")
        self.forms.append((self.path.copy(), "Buffer"))
        return {"base64": base64.b64encode(value).decode()}, self.shape(kind, BINARY)

    def sequence(self, kind: str, value: Any, given: Any) -> Written:
        if kind == "list" and set(map(type, value)) <= ATOMS and given in (MISSING, value):
            return value, PLAIN
        if given is MISSING:
            given = [MISSING] * len(value)
        elif type(given) is not list or len(given) != len(value):
            raise _Custom
        items: Iterable[tuple[Any, Any]] = zip(value, given, strict=True)
        if self.sorts_sets and isinstance(value, set | frozenset):
            items = sorted(items, key=lambda pair: to_json(Writer(sorts_sets=True).write(*pair)[0]))
        parts = [self.part(index, item, given_item) for index, (item, given_item) in enumerate(items)]
        data, shapes = [part[0] for part in parts], folded([part[1] for part in parts])
        if kind == "list" and not any(shapes):
            return data, PLAIN
        return data, self.shape(kind, shapes, *([value.maxlen] if isinstance(value, deque) else []))

    def mapping(self, kind: str, value: Any, given: Any) -> Written:
        if given is not MISSING and (type(given) is not dict or len(given) != len(value)):
            raise _Custom
        entries = [(MISSING, MISSING)] * len(value) if given is MISSING else given.items()
        data, items, keys = {}, {}, {}
        for (key, item), (given_key, given_item) in zip(value.items(), entries, strict=True):
            text, shape = self.key(key, given_key)
            keys[text] = shape
            data[text], items[text] = self.part(text, item, given_item)
        if kind == "dict" and not any(items.values()) and not any(keys.values()):
            return data, PLAIN
        factory = [name for name, cls in FACTORIES.items() if isinstance(value, defaultdict) and value.default_factory is cls]
        shape = self.shape(kind, folded(items.values()), folded(keys.values()), *factory)
        return data, self.shape("inexact", shape) if kind == "defaultdict" and not factory else shape

    def key(self, key: Any, given: Any) -> tuple[str, int]:
        form_count = len(self.forms)
        data, shape = self.write(key, MISSING)
        del self.forms[form_count:]
        text = exact = data if isinstance(data, str) else to_json(data).decode()
        if given != text and _is_alias(given, key):
            text = given
        elif isinstance(data, list | dict) or given not in (MISSING, text):
            with contextlib.suppress(ValueError, TypeError):
                [text] = jsonable({key: None})
        if given not in (MISSING, text):
            raise _Custom
        if text != exact:
            return text, self.shape("key", shape, to_json(data).decode())
        return text, shape if isinstance(data, str) else self.shape("key", shape)

    def dumped(self, record: Record, value: Any) -> Any:
        """What pydantic makes of a record, with `MISSING` for the fields that it leaves to the writer."""
        if not record.is_pydantic:
            return dict.fromkeys(record.fields, MISSING)
        if record.is_table:
            # A commit has expired the fields. Without a session they stay lost, which the comparison reports.
            with contextlib.suppress(Exception):
                for name in record.fields:
                    getattr(value, name)
        dump = value.__pydantic_serializer__.to_python
        try:
            return dump(value, mode="json", round_trip=True, warnings=False)
        except (ValueError, TypeError):
            if record.is_root:
                return MISSING
        data: dict[str, Any] = {}
        for name in [*record.fields, *record.extras(value)]:
            try:
                data |= dump(value, mode="json", round_trip=True, warnings=False, include={name})
            except (ValueError, TypeError):
                # Binary bytes end here. A serializer that fails by itself fails again.
                data |= dict.fromkeys(dump(value, round_trip=True, warnings=False, include={name}), MISSING)
        return data

    def record(self, record: Record, value: Any, given: Any) -> Written:
        data, extras = self.dumped(record, value) if given is MISSING else given, record.extras(value)
        entries = {"root": data} if record.is_root else data
        name_of = record.name_of
        if not record.is_pydantic and type(entries) is dict and entries.keys() - name_of.keys():
            name_of = {key: name for key in entries for name in record.fields if _is_alias(key, name)}
        if type(entries) is not dict or entries.keys() - name_of.keys() - extras.keys():
            if given is not MISSING and given != self.dumped(record, value):
                raise _Custom
            check_secret(value, data)
            return data, self.shape("object", self.named(record.cls), PLAIN)
        if record.output_aliases:
            # A reader of format 1 would miss these fields, and take their defaults.
            entries = entries | {name: entries[alias] for name, alias in record.output_aliases.items() if alias in entries}
        written, shapes, unset = dict(entries), [], []
        given_names = record.given_names(value) if record.is_model else record.fields
        for position, (key, part) in enumerate(entries.items()):
            name = name_of.get(key) or key
            item, shape = extras[key] if key in extras else getattr(value, name), PLAIN
            if not (type(item) in ATOMS or type(item) is float and math.isfinite(item)) or item != part:
                written[key], shape = self.field(None if record.is_root else key, item, part)
            shapes.append(shape)
            if name not in given_names:
                unset.append(position)
        if self.normalizes and hint_of(record.cls).may_normalize:
            self.normalize(record, value, written, [name_of.get(key, key) for key in written], shapes)
        names = () if name_of is record.name_of else name_of.values()
        shape = self.shape("root" if record.is_root else "record", self.named(record.cls), folded(shapes), tuple(unset), *names)
        return written["root"] if record.is_root else written, shape

    def normalize(self, record: Record, value: Any, written: dict[str, Any], names: list[str], shapes: list[int]) -> None:
        """The outcome is stored, so that no replay depends on the validators. The data stays, for readers with other hints."""
        depth, form_count, memo = len(self.path), len(self.forms), cast(Any, ChainMap({}, self.copies))
        self.normalizes = False
        # What cannot be copied or compared comes back as it was written.
        with contextlib.suppress(Exception):
            items = {name: getattr(value, name) for name in names if name in record.fields}
            data = written["root"] if record.is_root else dict(zip(names, written.values(), strict=True))
            if changed := normalized(hint_of(record.cls), data, items, lambda part: copy.deepcopy(part, memo)):
                self.originals.append(value)
                self.copies[id(value)] = twin = record.construct(copy.deepcopy(items, memo) | changed)
                # Its serializers still apply, because they may hide something.
                dumped = self.dumped(record, twin)
                given = {"root": dumped} if record.is_root else {record.name_of[key]: part for key, part in dumped.items()}
                for position, name in enumerate(names):
                    if name in changed and shapes[position] != self.table.get(("custom",)):
                        part, shape = self.field(name, changed[name], given[name])
                        shapes[position] = self.shape("normalized", shapes[position], to_json(part).decode(), shape)
        self.normalizes = True
        del self.path[depth:], self.forms[form_count:]

    def field(self, key: str | None, item: Any, given: Any) -> Written:
        depth, form_count = len(self.path), len(self.forms)
        try:
            return self.write(item, given) if key is None else self.part(key, item, given)
        except _Custom:
            check_secret(item, given)
            del self.path[depth:], self.forms[form_count:]
            return given, self.shape("custom")
