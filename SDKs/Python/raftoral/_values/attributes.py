"""Search attributes as payloads, and as conditions of a filter. docs/reference/lists.md has the syntax of filters.

One of them is the key by which limits tell customers apart. The queued steps of a run have it as their fairness key.
"""

import enum
import hashlib
import json
import math
import re
import uuid
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, TypeAlias

from .._errors import UsageError
from .._wire import schema as pb
from .._wire.names import KEY_ATTRIBUTE, SCHEDULED_TIME_ATTRIBUTE
from . import plain

Attributes: TypeAlias = Mapping[str, str | float | bool | uuid.UUID | enum.Enum | Sequence[str | uuid.UUID | enum.Enum]]
# The server and the SDK set these. A start could set some, but filters would ignore its values.
_RESERVED = re.compile(
    r"Raftoral|Temporal|((Parent|Root)?(Workflow|Run)Id|WorkflowType|TaskQueue|(Start|Execution|Close)Time|"
    r"Execution(Status|Duration)|History(Length|SizeBytes)|StateTransitionCount|BuildIds|BinaryChecksums)\Z"
)
# UTF-8 has none, and the server would take different ones for the same character.
_SURROGATE = re.compile("[\ud800-\udfff]")
_ESCAPES = str.maketrans({"\\": "\\\\", "'": "''", "\0": "\\0"})
# The most that a fairness key may have. A longer key is replaced by its SHA-256, as in the other SDK.
KEY_BYTE_COUNT_MAX = 64

Key = str | int | uuid.UUID | enum.Enum


def key_text(key: object, function_name: str) -> str:
    key = key.value if isinstance(key, enum.Enum) else key
    if isinstance(key, bool) or not isinstance(key, str | int | uuid.UUID):
        raise UsageError(f"the key of {function_name} is of the type {type(key).__name__}: return a str, an int or a UUID")
    data = _SURROGATE.sub("\ufffd", str(key)).encode()
    return data.decode() if len(data) <= KEY_BYTE_COUNT_MAX and 0 not in data else hashlib.sha256(data).hexdigest()


def key_attribute(key: str | None) -> dict[str, pb.Payload]:
    return {} if key is None else {KEY_ATTRIBUTE: plain.pack(key).payloads[0]}


def scheduled_time(attributes: pb.SearchAttributes) -> datetime | None:
    """Any client can set the attribute, so it may hold no time."""
    if SCHEDULED_TIME_ATTRIBUTE not in attributes.indexed_fields:
        return None
    try:
        return datetime.fromisoformat(json.loads(attributes.indexed_fields[SCHEDULED_TIME_ATTRIBUTE].data)).astimezone(UTC)
    except (TypeError, ValueError, OverflowError):
        return None


def stored_key(attributes: pb.SearchAttributes) -> str | None:
    """Any client can set the attribute, so it may hold no key."""
    if KEY_ATTRIBUTE not in attributes.indexed_fields:
        return None
    try:
        return key_text(plain.from_json(attributes.indexed_fields[KEY_ATTRIBUTE].data), "a run")
    except (UsageError, ValueError):
        return None


def _is_text(value: object) -> bool:
    return isinstance(value, str) and not _SURROGATE.search(value)


def _is_value(value: object) -> bool:
    if isinstance(value, list | tuple):
        return all(map(_is_text, value))
    if isinstance(value, int):
        return -(2**63) <= value < 2**63
    return math.isfinite(value) if isinstance(value, float) else _is_text(value)


def _plain(name: str, value: object) -> object:
    """The form in which a run stores the value."""
    if isinstance(value, list | tuple):
        return [_plain(name, one) for one in value]
    if name == KEY_ATTRIBUTE:
        try:
            return key_text(value, "a run")
        except UsageError:
            raise UsageError(f"the attribute {name!r} is {value!r:.100}: give a key as the function's `key` returns it") from None
    value = value.value if isinstance(value, enum.Enum) else value
    return str(value) if isinstance(value, uuid.UUID) else value


def _checked(attributes: Attributes) -> dict[str, object]:
    if not isinstance(attributes, Mapping) or not all(name and _is_text(name) for name in attributes):
        raise UsageError(f"the attributes are {attributes!r:.100}: give names with values, such as {{'Customer': 'ada'}}")
    plain = {name: _plain(name, value) for name, value in attributes.items()}
    for name, value in plain.items():
        if not _is_value(value):
            raise UsageError(f"the attribute {name!r} is {value!r:.100}: give a string, a 64-bit number, a bool or a list of strings")
    return plain


def reserved_refusal(names: Iterable[str]) -> str | None:
    reserved = next(filter(_RESERVED.match, names), None)
    return reserved and f"the attribute {reserved!r} has a reserved name: choose another one"


def pack_attributes(attributes: Attributes) -> dict[str, pb.Payload]:
    plain = _checked(attributes)
    if refusal := reserved_refusal(plain):
        raise UsageError(refusal)
    return {
        name: pb.Payload(metadata={"encoding": b"json/plain"}, data=json.dumps(value, ensure_ascii=False).encode())
        for name, value in plain.items()
    }


def unpack_attributes(stored: pb.SearchAttributes) -> dict[str, Any]:
    """Only the user's own."""
    if not (fields := stored.indexed_fields):
        return {}
    found = {name: json.loads(fields[name].data or b"null") for name in sorted(fields) if not _RESERVED.match(name)}
    return {name: value for name, value in found.items() if value is not None}


def _literal(value: object) -> str:
    return "'" + value.translate(_ESCAPES) + "'" if isinstance(value, str) else json.dumps(value)


def conditions(attributes: Attributes) -> list[str]:
    """One for each name. A list matches any of its values, so an empty one matches no run."""
    found = []
    for name, value in sorted(_checked(attributes).items()):
        quoted = "`" + name.replace("`", "``") + "`"
        if isinstance(value, list | tuple):
            found.append(f"{quoted} IN ({', '.join(map(_literal, value))})" if value else "WorkflowId = ''")
        else:
            found.append(f"{quoted} = {_literal(value)}")
    return found
