"""Shapes: what JSON loses of a value. Histories hold them, so a kind never changes its meaning.

The shapes of one value form a table, and refer to each other by index. Each is a kind with its details:

| kind | details |
|---|---|
| json | none. It has index 0: the data is the value |
| custom | none. The serializer of a field has written it, so only the field's validator can read it |
| a key of `SCALARS` | for a time, its zone and fold; for bytes, their encoding |
| a key of `SEQUENCES` | the shapes of the items; for a deque, its bound |
| a key of `MAPPINGS` | the shapes of the items and of the keys; for a defaultdict, its factory |
| key | the shape of a key that is no string; its JSON, unless that is the key's text |
| inexact | the shape of a part that has lost its zone or factory, which a validator may restore |
| normalized | the shape of a field; the JSON and the shape of what the validation of its class makes of it |
| class | its `lineage` |
| record, root | its class, the shapes of its entries, the positions of the unset ones, and names that its class cannot know |
| serialized | the name of its serializer, the shape of what that has dumped, and its class unless that is the registered one |
| object | its class, the shape of its data, and its `labels_of` |

A list of shapes has only one entry if all are equal.
"""

import base64
import collections
import math
import pathlib
import uuid
import zoneinfo
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, TypeVar

from .hints import hint_of

Shape = Sequence[Any]
T = TypeVar("T")
PLAIN = 0
SEQUENCES: dict[str, Any] = {cls.__name__: cls for cls in (list, tuple, set, frozenset, collections.deque, Iterator)}
MAPPINGS: dict[str, Any] = {
    cls.__name__: cls for cls in (dict, collections.OrderedDict, collections.Counter, collections.defaultdict)
}
FACTORIES: dict[str, Any] = {cls.__name__: cls for cls in (int, float, str, bool, list, dict, set, Decimal)}
# Bytes that are no text become an object, which no reader can take for text.
BINARY = "binary"
ENCODINGS: dict[str, Callable[[Any], bytes]] = {
    "text": str.encode,
    "base64": lambda text: base64.b64decode(text.replace("-", "+").replace("_", "/") + "=" * (-len(text) % 4)),
    "hex": bytes.fromhex,
    BINARY: lambda data: base64.b64decode(data["base64"]),
}


def _zoned(parse: Callable[[str], Any]) -> Callable[..., Any]:
    def read(text: str, zone: str = "", fold: int = 0) -> Any:
        value = parse(text).replace(fold=fold) if fold else parse(text)
        return value.replace(tzinfo=zoneinfo.ZoneInfo(zone)) if zone else value

    return read


SCALARS: dict[str, tuple[type, Callable[..., Any]]] = {
    "float": (float, float),
    "Decimal": (Decimal, lambda data: Decimal(str(data))),
    "UUID": (uuid.UUID, uuid.UUID),
    "date": (date, date.fromisoformat),
    "datetime": (datetime, _zoned(datetime.fromisoformat)),
    "time": (time, _zoned(time.fromisoformat)),
    "timedelta": (timedelta, lambda data: hint_of(timedelta).adapter.validate_python(data)),
    "Path": (type(pathlib.Path()), pathlib.Path),
    "bytes": (bytes, lambda data, encoding: ENCODINGS[encoding](data)),
    "bytearray": (bytearray, lambda data, encoding: bytearray(ENCODINGS[encoding](data))),
}
SCALAR_KINDS = {cls: kind for kind, (cls, _) in SCALARS.items()}
ATOMS = frozenset({str, int, bool, type(None)})
# By kind: the details that refer to other shapes, in the order in which `Writer` makes these.
LINKS: dict[str, tuple[int, ...]] = {
    **dict.fromkeys((*SEQUENCES, "key", "inexact"), (1,)),
    **dict.fromkeys((*MAPPINGS, "record", "root", "object"), (2, 1)),
    "normalized": (1, 3),
    "serialized": (2, 3),
}


def folded(shapes: Iterable[int]) -> tuple[int, ...]:
    each = tuple(shapes)
    return each if len(set(each)) > 1 else each[:1]


def spread(shapes: Sequence[T], count: int) -> Sequence[T]:
    return [shapes[0]] * count if len(shapes) == 1 else shapes


def has_zone_rules(value: datetime | time) -> bool:
    """Whether its zone is more than a fixed offset."""
    return value.tzinfo is not None and value.tzinfo.utcoffset(None) is None


def unboxed(value: Any) -> Any:
    """The number, bool or string within a scalar of an array library, such as NumPy. Any other value stays."""
    is_scalar = hasattr(type(value), "ndim") and value.ndim == 0 and hasattr(value, "item")
    # The item of a time can be a bare count of nanoseconds.
    return value.item() if is_scalar and getattr(getattr(value, "dtype", None), "kind", "i") in "biufU" else value


def is_plain(value: Any) -> bool:
    """Whether a value consists of exactly JSON's types."""
    waiting, seen = [value], set()
    for item in waiting:
        if (cls := type(item)) in ATOMS or cls is float and math.isfinite(item) or id(item) in seen:
            continue
        seen.add(id(item))
        if cls is list:
            waiting += item
        elif cls is dict and set(map(type, item)) <= {str}:
            waiting += item.values()
        else:
            return False
    return True


class DictKey:
    """In the path of a `Problem`: the key itself, not the item under it."""

    def __init__(self, key: object) -> None:
        self.key = key


class Problem(Exception):
    """Something is wrong with a part of a value. Each container adds to the path. It quotes no value, because logs show it."""

    # Pydantic must not try the data instead, because it could take another member of a union.
    forbids_guess = False
    remedy = "Make it fit its type hint, or leave that part out"

    def __init__(self, reason: str, *path: object) -> None:
        self.reason, self.path = reason, path

    def within(self, key: object) -> "Problem":
        self.path = (key, *self.path)
        return self

    def __str__(self) -> str:
        subject = "value"
        for depth, step in enumerate(self.path, 1):
            if isinstance(step, DictKey):
                return f"{'a part of ' if depth < len(self.path) else ''}the key {step.key!r} of {subject} {self.reason}"
            subject += f".{step}" if isinstance(step, str) and step.isidentifier() else f"[{step!r}]"
        return f"{subject} {self.reason}"


class TooDeep(Problem):
    remedy = "Replace the reference with an id, or flatten the value"


class ValidatorBug(Problem):
    """A validator has raised something else than a refusal. The value may be right, so no signal is set aside for it."""


class NotStored(Problem):
    """An instance holds more than its stored fields, so no hint helps."""

    remedy = "Copy what you need into the fields of a plain dataclass or model"


class Unequal(Problem):
    remedy = "Let the serializer dump and load all of the value, or give it a function `equal`"


class SerializerFailed(Problem):
    remedy = "Let the serializer dump and load this value, or convert the value first"


class NoSerializer(Problem):
    remedy = "Give that class a serializer with app.serializer, or convert the value and change its type hint"


class Foreign(Problem):
    """Another language has stored what Python cannot hold under any hint."""


class OtherType(Problem):
    remedy = "Name its exact class in the type hint, or leave that part out"


class OtherClass(OtherType):
    """The hint lacks the stored class."""

    forbids_guess = True
