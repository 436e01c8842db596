"""A field that holds its constant default is *unset*, unless a pydantic model was given that value. Code that lacks the field may drop it.

The data keeps such fields for other readers. The notes have a fingerprint of each default once for its class, so no writer looks at instances.
"""

import contextlib
import functools
import hashlib
from collections.abc import Iterator, Sequence
from typing import Any

from ..._wire import schema as pb
from ..._wire.names import NOTES_KEY
from ..plain import from_json, to_json
from .records import CACHED_TYPE_COUNT_MAX, MISSING, Field, Record, record_of
from .shapes import FACTORIES, MAPPINGS, PLAIN, SEQUENCES, Shape, spread
from .writer import Writer


def _constant(field: Field) -> Any:
    """Any other factory could draw its value, or have an effect."""
    if not (factory := field.factory):
        return field.default
    record = record_of(factory) if isinstance(factory, type) else None
    is_bare = record and not record.has_initializer and all(_constant(one) is not MISSING for one in record.fields.values())
    return factory() if is_bare or factory in (*FACTORIES.values(), *SEQUENCES.values(), *MAPPINGS.values()) else MISSING


def _fingerprint(data: Any, table: Sequence[Shape], index: int) -> str:
    """The shapes count, because two members of a union may have the same data. The digest hides a default that is a secret."""
    if index == PLAIN and (not data or isinstance(data, int | float)):
        # Pydantic writes the default of `price: float = 0` as it likes.
        return repr(int(data) if type(data) is float and data.is_integer() else data)
    (writer := Writer()).adopt(table, index)
    return hashlib.blake2s(to_json([data, list(writer.table)]), digest_size=6).hexdigest()


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def noted_defaults(record: Record) -> tuple[bool, dict[str, str]] | None:
    """Whether its instances know which fields were given, and the fingerprints by stored key."""
    found: dict[str, str] = {}
    for name, field in record.fields.items():
        # A default that cannot be stored counts as set.
        with contextlib.suppress(Exception):
            if not field.is_excluded and (default := _constant(field)) is not MISSING:
                data, index = (writer := Writer(may_consume=False, sorts_sets=True)).split(default)
                has_alias = record.is_model and record.cls.model_config.get("serialize_by_alias")
                found |= dict.fromkeys((name, *field.aliases[: bool(has_alias)]), _fingerprint(data, list(writer.table), index))
    return (record.is_model, found) if found else None


class Shaped(dict[str, Any]):
    """The data of a record or a mapping, with what the notes say about its keys."""

    table: Sequence[Shape]
    shapes: dict[str, int]
    class_name = ""
    # The fields of the keys of a record. An enclosing model of the writer may have respelled them.
    names: dict[str, str]
    # The fingerprints with which fields are unset. A mapping has None.
    defaults: dict[str, str | None] | None = None


def is_unset(data: dict[str, Any], key: str) -> bool:
    if not isinstance(data, Shaped) or not data.defaults or not (default := data.defaults.get(key)):
        return False
    return default == _fingerprint(data[key], data.table, data.shapes[key])


def shaped(text: bytes, noted: bytes, custom_ids: set[int] | None = None) -> Any:
    """Parses data whose notes a reader has accepted. `custom_ids` gets the ids of the parts whose form a serializer has chosen."""
    notes = from_json(noted) if noted else {}
    table, defaults = notes.get("shapes", ()), notes.get("defaults", {})

    def walk(data: Any, index: int) -> Any:
        if index == PLAIN:
            return data
        kind, *details = table[index]
        if custom_ids is not None and (kind in ("custom", "serialized") or kind == "object" and details[1] == PLAIN):
            custom_ids.add(id(data))
        if kind in ("inexact", "normalized", "object", "root"):
            return walk(data, details[1][0] if kind == "root" else details[kind == "object"])
        if kind in SEQUENCES:
            return list(map(walk, data, spread(details[0], len(data))))
        if kind != "record" and kind not in MAPPINGS:
            return data
        shapes = spread(details[kind == "record"], len(data))
        entries = Shaped(zip(data, map(walk, data.values(), shapes), strict=True))
        entries.table, entries.shapes = table, dict(zip(data, shapes, strict=True))
        if kind == "record":
            entries.class_name = table[details[0]][1]
            knows_given, prints = defaults.get(entries.class_name, (False, {}))
            entries.names = dict(zip(data, details[3:] or data, strict=True))
            names = enumerate(entries.names.items())
            entries.defaults = {key: prints.get(name) for at, (key, name) in names if not knows_given or at in details[2]}
        return entries

    return walk(from_json(text), notes.get("root", PLAIN))


def _without_unset(data: Any) -> Any:
    if isinstance(data, dict):
        return {key: _without_unset(part) for key, part in data.items() if not is_unset(data, key)}
    return list(map(_without_unset, data)) if isinstance(data, list) else data


def given_data(payload: pb.Payload) -> bytes:
    """The data without its unset fields."""
    noted = payload.metadata.get(NOTES_KEY, b"")
    return to_json(_without_unset(shaped(payload.data, noted))) if b'"defaults":' in noted else payload.data


def forget_defaults(payload: pb.Payload) -> None:
    """Leaves the notes that release 0.6 writes."""
    if b'"defaults":' in (noted := payload.metadata.get(NOTES_KEY, b"")):
        payload.metadata[NOTES_KEY] = to_json({key: part for key, part in from_json(noted).items() if key != "defaults"})


def set_names(data: Any) -> Iterator[str]:
    """The names of the fields that are set, in all records of shaped data."""
    if isinstance(data, Shaped) and data.defaults is not None:
        yield from (key for key in data if not is_unset(data, key))
    for part in data.values() if isinstance(data, Shaped) else data if isinstance(data, list) else ():
        yield from set_names(part)
