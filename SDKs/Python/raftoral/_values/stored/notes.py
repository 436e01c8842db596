"""The notes in a payload's metadata: a JSON object beside the data.

`forms` lists the paths and kinds of what JSON lacks, for all languages. The form of a serializer has its name, and then the first kind
in its data that only Python has. TypeScript lists its times under `dates`.
The other keys are Python's: `shapes` and `root`;
`hint`, if the writer had one, is "exact" or "converts"; `rivals` and `loose` are described in `Hint` and `Reader`;
`derived` names the properties of its classes; `defaults` has their `noted_defaults`; `accepted` is a copy of what the hint has converted it to.
"""

import contextlib
import functools
import json
from collections.abc import Iterator
from typing import Any, NamedTuple

from ..._errors import UsageError
from ..plain import from_json, to_json
from . import columns
from .building import problem_of
from .comparison import compare
from .defaults import noted_defaults
from .hints import ANY, Hint
from .reader import ExactReader, Reader
from .records import CACHED_TYPE_COUNT_MAX, MISSING, lineage, record_of
from .shapes import BINARY, ENCODINGS, PLAIN, Foreign, Problem, Shape, is_plain
from .writer import Typed, Writer

# A larger copy is not kept, because it counts toward the size of a payload.
COPY_BYTE_COUNT_MAX = 65_536
# The notes of a larger value may be large, and take little of its time.
_CACHED_BYTE_COUNT_MAX = 8_192


class Stored(NamedTuple):
    data: bytes
    notes: bytes = b""
    loss: Problem | None = None


def copy_of(value: object, text: bytes, hint: Hint, is_strict: bool) -> dict[str, Any] | None:
    """The shapes of the value that `text` has become, and its data if that differs. Validators may read the clock, and refuse it later."""
    # A value that cannot be copied without a loss is still read through its validators.
    with contextlib.suppress(Exception):
        data, root = (writer := Writer(may_consume=False)).split(value)
        written = to_json({"shapes": list(writer.table), "root": root} | ({} if to_json(data) == text else {"data": data}))
        if len(written) <= COPY_BYTE_COUNT_MAX and (read := restore(from_json(written), text, hint, is_strict)):
            compare(value, read[0], (), is_strict)
            return dict(from_json(written))
    return None


def restore(copy: dict[str, Any], text: bytes, hint: Hint, is_strict: bool) -> tuple[Any, Reader] | None:
    """Gives None unless the hint still has the types of the copy."""
    with contextlib.suppress(Problem, LookupError, TypeError, ValueError):
        reader = Reader({"shapes": copy["shapes"], "hint": "exact", "derived": copy.get("derived", ())}, is_strict)
        reader.is_checked = reader.is_accepted = True
        value = reader.read(copy["data"] if "data" in copy else from_json(text), copy["root"], hint)
        if not reader.conversion_count and not reader.doubts:
            return value, reader
    return None


def _notes(table: list[Shape], root: int, forms: list[Any], classes: tuple[type, ...], hint: Hint | None) -> dict[str, Any]:
    notes: dict[str, Any] = {"shapes": table, "root": root}
    if forms:
        notes["forms"] = forms
    if hint:
        notes["hint"] = "converts"
        if hint.rivals:
            notes["rivals"] = hint.rivals
    records = list(filter(None, map(record_of, classes)))
    if defaults := {lineage(record.cls)[0]: found for record in records if (found := noted_defaults(record))}:
        notes["defaults"] = dict(sorted(defaults.items()))
    derived = {name for record in records for name in record.derived.values()}
    if derived := derived.union(hint.derived if hint else ()):
        notes["derived"] = sorted(derived)
    return notes


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def _exact_notes(table: tuple[Shape, ...], root: int, classes: tuple[type, ...], hint: Hint | None) -> bytes:
    """The shapes get the order of the long way, because a node compares the bytes of repeated inputs."""
    root = (writer := Writer()).adopt(table, root)
    return to_json(_notes(list(writer.table), root, [], classes, hint) | ({"hint": "exact"} if hint else {}))


def write_short(value: object, hint: Hint | None, is_strict: bool, sorts_sets: bool = False) -> Stored | None:
    if not (written := columns.write(value, hint, is_strict, sorts_sets)):
        return None
    text, writer, root = written
    if root == PLAIN and (hint is None or hint.is_json or _needs_no_notes(text, hint)):
        return Stored(text)
    noted = _exact_notes if len(text) <= _CACHED_BYTE_COUNT_MAX else _exact_notes.__wrapped__
    return Stored(text, noted(tuple(writer.table), root, tuple(writer.classes.values()), hint))


def write(
    value: object, hint: Hint | None, is_strict: bool, sorts_sets: bool = False, normalizes: bool = False, sees_all: bool = False
) -> Stored:
    """Writes a value, and reads it again to find its loss. Without a hint, the reader is taken to name the value's classes."""
    if is_plain(value):
        text = to_json(value)
        if hint is None or hint.is_any or hint.source is type(value) or _needs_no_notes(text, hint):
            return Stored(text)
    writer = Writer(normalizes=normalizes, sorts_sets=sorts_sets)
    data, root = writer.split(value)
    text = to_json(data)
    notes = _notes(list(writer.table), root, writer.forms, tuple(writer.classes.values()), hint)
    loss = None
    for attempt in [notes, notes | {"loose": True}] if hint else [notes]:
        reader = Reader(attempt, is_strict, None if hint else writer.classes)
        try:
            read = _read(reader, from_json(text), root, hint or ANY)
        except Problem as problem:
            loss = loss or problem
            continue
        if hint and not reader.conversion_count:
            attempt["hint"] = "exact"
        elif hint and hint.may_expire and (accepted := copy_of(read, text, hint, is_strict)):
            attempt["accepted"] = accepted
        loss = _loss(value, read, reader, sees_all)
        # A set that a hint turns into a list is compared in its own order. An iterator cannot be written twice.
        if loss and sorts_sets and not any(shape[0] == "Iterator" for shape in writer.table):
            loss = write(value, hint, is_strict, sees_all=sees_all).loss
        return Stored(text, to_json(attempt), loss)
    return Stored(text, to_json(notes), loss)


def draft(value: object, hint: Hint) -> Stored:
    """What would be written, without a check, and without consuming an iterator."""
    if short := write_short(value, hint, True):
        return short
    data, root = (writer := Writer(may_consume=False)).split(value)
    return Stored(to_json(data), to_json(_notes(list(writer.table), root, [], tuple(writer.classes.values()), hint)))


def _needs_no_notes(text: bytes, hint: Hint) -> bool:
    try:
        found = read(text, b"", hint, False)[0]
    except Problem:
        return False
    if hint.may_expire:
        return False
    # Without strictness, the short way takes only JSON's types under `Any`.
    return again[0] == text if (again := columns.write(found, ANY, False)) else is_plain(found) and to_json(found) == text


def _loss(value: object, read: object, reader: Reader, sees_all: bool) -> Problem | None:
    try:
        compare(value, read, reader.converted, reader.is_strict, sees_all)
    except Problem as problem:
        return problem
    except Exception as error:  # noqa: BLE001
        return Problem(f"cannot be compared with what comes back ({type(error).__name__})")
    return None


def _malformed(error: Exception) -> Problem:
    return Problem(f"or its metadata cannot be read ({type(error).__name__}: {error})")


def _read(reader: Reader, data: Any, root: int, hint: Hint) -> Any:
    try:
        return reader.read(data, root, hint)
    except (Problem, UsageError):
        raise
    except Exception as error:
        # The notes come from outside, and need not fit their data.
        raise _malformed(error) from error


def exceeds_format_1(noted: bytes) -> bool:
    """Whether the value has a part that no writer of format 1 takes. TypeScript's takes a `Buffer`, and writes it alike."""
    try:
        notes = json.loads(noted)
        return any("shapes" in notes or kind in ("number", "LongBuffer", "Uint8Array", "type") for _, kind, *_ in notes["forms"])
    except (ValueError, TypeError, KeyError, RecursionError):
        return False


def _places(holder: Any, key: Any, path: list[Any]) -> Iterator[tuple[Any, Any]]:
    """A step of a path is a key, an index, or a range of indexes."""
    if not path:
        yield holder, key
        return
    for step in range(*path[0]) if isinstance(path[0], list) else path[:1]:
        yield from _places(holder[key], step, path[1:])


def _formed(data: Any, kind: str, name: str = "") -> Any:
    if kind == "type" and name in ("Map", "Set"):
        keys = [key for key, _ in data] if name == "Map" else data
        if any(isinstance(key.data if isinstance(key, Typed) else key, list | dict | set) for key in keys):
            raise Foreign(f"has a {name} whose {'keys' if name == 'Map' else 'items'} are objects or arrays")
        made = dict(data) if name == "Map" else set(data)
        # Python takes `true` for 1, and JSON takes the key 1 for "1".
        if len(made) != len(data) or name == "Map" and len({Writer().key(key, MISSING)[0] for key in made}) != len(data):
            raise Foreign(f"has a {name} with two keys that Python takes for one, such as 1 and true")
        return made
    if kind in ("type", "date"):
        return Typed(data, name or None)
    if kind in ("Buffer", "LongBuffer", "Uint8Array"):
        return bytes(data["data"]) if "data" in data else ENCODINGS[BINARY](data)
    return float(data) if kind == "number" else -0.0 if kind == "-0" else data


def translated(text: bytes, noted: bytes, has_dates: bool) -> tuple[bytes, bytes]:
    """The data and the notes of a value, as Python would have written them."""
    try:
        if noted.startswith(b'{"shapes"') or "shapes" in (notes := from_json(noted)) or "forms" not in notes:
            return text, noted
        top = [from_json(text)]
        for path, *form in [(path, "date") for path in notes.get("dates", ()) if has_dates] + notes["forms"]:
            for holder, key in _places(top, 0, path):
                holder[key] = _formed(holder[key], *form)
        data, root = (writer := Writer(has_text_bytes=False, sorts_sets=True)).split(top[0])
        return to_json(data), to_json({"shapes": list(writer.table), "root": root})
    except Foreign:
        raise
    except Exception as error:
        raise _malformed(error) from error


def read_accepted(text: bytes, noted: bytes, hint: Hint, is_strict: bool, pinned: Any, is_step: bool) -> tuple[Any, Reader] | None:
    """Reads what the run, or the worker of its step, has accepted. Any other writer may have had laxer validators."""
    notes = json.loads(noted) if noted and is_step else {}
    if not isinstance(notes, dict):
        return None
    copy = pinned or notes.get("accepted") or notes.get("hint") == "exact" and notes
    if not copy or not (restored := restore(copy, text, hint, is_strict)):
        return None
    if copy is notes:
        return restored
    reader = Reader(notes, is_strict)
    return reader.conversion(restored[0], PLAIN), reader


def name_conversion(text: bytes, reader: Reader, hint: Hint) -> None:
    """Raises the `Problem` of the first part that this reader has converted."""
    (exact := ExactReader(reader.notes, reader.is_strict)).takes_renames = reader.takes_renames
    _read(exact, from_json(text), reader.notes.get("root", PLAIN), hint)


def read(
    text: bytes, noted: bytes, hint: Hint, is_strict: bool, is_own: bool = False, takes_renames: bool = False, marks_extras: bool = True
) -> tuple[Any, Reader]:
    if not noted and not hint.is_any and hint.reads_json:
        reader = Reader({}, is_strict)
        try:
            return reader.conversion(hint.adapter.validate_json(text, by_name=True), PLAIN), reader
        except Exception as error:  # noqa: BLE001
            raise problem_of(error, hint) from None
    try:
        data, notes = from_json(text), from_json(noted) if noted else {}
        takes_renames &= notes.get("hint") == "exact"
        if not is_own:
            notes.pop("hint", None)
        (reader := Reader(notes, is_strict)).takes_renames = takes_renames
        reader.marks_extras = marks_extras
    except Exception as error:
        raise _malformed(error) from error
    return _read(reader, data, notes.get("root", PLAIN), hint), reader
