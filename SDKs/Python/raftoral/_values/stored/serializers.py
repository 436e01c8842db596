"""The user's serializers. Hints and values do not know their app, so one table serves the process."""

from collections.abc import Callable
from typing import Any, NamedTuple

from ..._errors import UsageError

# TypeScript notes these types as it notes those of a serializer.
RESERVED_NAMES = "Date", "Map", "Set"


class MissingSerializer(UsageError):
    """It is no `Unfit`, because the value is right, and another worker can read it."""


class Serializer(NamedTuple):
    name: str
    cls: type
    dump: Callable[[Any], object]
    load: Callable[[Any, Any], object]
    equal: Callable[[Any, Any], object] | None


BY_CLASS: dict[type, Serializer] = {}


def serializer_of(cls: type) -> Serializer | None:
    """The serializer of the nearest base class."""
    return next(filter(None, map(BY_CLASS.get, cls.__mro__)), None) if BY_CLASS else None


def serializer_named(name: str) -> Serializer:
    for serializer in BY_CLASS.values():
        if serializer.name == name:
            return serializer
    raise MissingSerializer(f"a value was stored with the serializer {name!r:.200}, which this process lacks: register it with app.serializer")
