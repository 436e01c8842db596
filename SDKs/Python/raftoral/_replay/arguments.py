"""A short digest of what a step is called with. It covers only what is cheap to read, and the same in each process."""

import contextlib
import dataclasses
import functools
import hashlib
from collections.abc import Callable, Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from itertools import islice
from pathlib import PosixPath, PurePosixPath, WindowsPath
from types import FunctionType, MethodType, NoneType
from typing import Any, cast
from uuid import UUID

from .._values import record_of

# The values that a digest covers: in all, and of one collection or model.
VALUE_COUNT_MAX = 128
MEMBER_COUNT_MAX = 32
# A larger dictionary counts only by its place, because sorting its keys would be slow.
KEY_COUNT_MAX = 1_000
# The characters or bytes at each end of a longer text.
END_LENGTH_MAX = 256
# If a deploy changes the arguments of 10,000 steps, a collision stalls fewer than one such run in a million.
DIGEST_BYTE_COUNT = 6
_INTEGER_MASK = (1 << 256) - 1
_PRINTED = {NoneType, bool, float, UUID, Decimal, date, datetime, time, timedelta, PosixPath, PurePosixPath, WindowsPath}
_SCALARS = {*_PRINTED, str, bytes, int}
_COLLECTIONS = list, dict, set


def _form(value: Any) -> object:
    kind = type(value)
    if kind is str or kind is bytes:
        return value if len(value) <= 2 * END_LENGTH_MAX else (len(value), value[:END_LENGTH_MAX], value[-END_LENGTH_MAX:])
    return value & _INTEGER_MASK if kind is int else str(value)[:END_LENGTH_MAX]


def _held(names: Iterable[str], value: object) -> dict[str, Any]:
    """A property, a proxy or a lazy column could do I/O, so this reads only what the object holds."""
    try:
        held = object.__getattribute__(value, "__dict__")
    except AttributeError:
        slots = getattr(type(value), "__slots__", ())
        return {name: object.__getattribute__(value, name) for name in names if name in slots}
    return {name: held.get(name) for name in names}


def _attributes(names: Iterable[str], value: object) -> Iterable[object]:
    return _held(names, value).values()


def _of_set(value: set[object]) -> Iterable[object]:
    return sorted(ascii(_form(one)) for one in value if type(one) in _SCALARS) if len(value) <= MEMBER_COUNT_MAX else ()


def _rank(key: Any) -> str:
    if isinstance(key, str):
        return key
    if isinstance(key, tuple):
        return " ".join(map(_rank, key))
    return key._name_ if isinstance(key, Enum) else str(_form(key)) if type(key) in _SCALARS else ""


def _sorted_items(value: dict[Any, object]) -> list[tuple[Any, object]]:
    return sorted(dict.items(value), key=lambda item: _rank(item[0])) if dict.__len__(value) <= KEY_COUNT_MAX else []


def _set_fields(defaults: dict[str, object], value: object) -> Iterable[object]:
    """A deploy may add a field with a default. Only pydantic knows which fields were given, and a collection may be filled later."""
    given = object.__getattribute__(value, "__pydantic_fields_set__") if hasattr(type(value), "__pydantic_fields_set__") else defaults
    for name, item in _held(defaults, value).items():
        if isinstance(item, _COLLECTIONS):
            is_set = len(item) > 0
        else:
            default = defaults[name]
            is_set = name in given and not (item is default or type(item) is type(default) and type(item) in _SCALARS and item == default)
        if is_set:
            yield name, item


@functools.lru_cache(maxsize=1_000)
def _reader(kind: Any, is_lenient: bool) -> Callable[[Any], Iterable[object]]:
    """Gives the members of a value of this type."""
    if issubclass(kind, Enum):
        return lambda value: (value._name_,)
    if issubclass(kind, str):
        return lambda value: (str.__str__(value),)
    if issubclass(kind, dict):
        return _sorted_items if is_lenient else dict.items
    if issubclass(kind, list | tuple):
        return list.__iter__ if issubclass(kind, list) else tuple.__iter__
    if kind is set or kind is frozenset:
        return _of_set
    declared = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else getattr(kind, "__attrs_attrs__", ())
    fields = {one.name: one for one in declared} or getattr(kind, "model_fields", {})
    # A field that is hidden from `repr` may be a secret.
    defaults = {name: getattr(one, "default", None) for name, one in fields.items() if one.repr}
    if hasattr(kind, "__struct_fields__") and is_lenient and (record := record_of(kind)):
        fields = defaults = {name: field.default for name, field in record.fields.items()}
    if fields and is_lenient:
        return functools.partial(_set_fields, defaults)
    return functools.partial(_attributes, list(defaults) if fields else ["id"])


def _constant(value: Any) -> object:
    """A body may change its object or what it has captured, which a replay does not repeat."""
    kind = type(value)
    is_frozen = getattr(getattr(kind, "__dataclass_params__", None), "frozen", False) or getattr(kind, "model_config", {}).get("frozen")
    return value if is_frozen or kind in _SCALARS or issubclass(kind, tuple | Enum) else tuple(_attributes(["id"], value))


def _carried(body: Any, has_arguments: bool) -> list[object]:
    found: list[object] = []
    if type(body) is FunctionType and not (body.__defaults__ or body.__closure__):
        return found
    if type(body) is functools.partial:
        found, body = [body.args, body.keywords], body.func
    # A cell or a slot may be empty.
    with contextlib.suppress(Exception):
        if type(body) is MethodType:
            found.append(_constant(body.__self__))
        elif type(body) is FunctionType and not (has_arguments or found):
            found += map(_constant, body.__defaults__ or ())
            found += (_constant(cell.cell_contents) for cell in body.__closure__ or ())
    return found


def qualified_name(body: Any) -> str:
    """A method has the name of its object's class, which may have inherited it. The SDK's own bodies have none, so that it can rename them."""
    body = body.func if isinstance(body, functools.partial) else body
    if type(body) is MethodType:
        named = body.__self__ if isinstance(body.__self__, type) else type(body.__self__)
        method = f".{getattr(body, '__name__', '')}"
    else:
        named = body if isinstance(getattr(body, "__qualname__", None), str) else type(body)
        method = ""
    return "" if str(getattr(named, "__module__", "")).partition(".")[0] == "raftoral" else named.__qualname__ + method


def digest_of(salt: str, body: object, args: tuple[object, ...], kwargs: dict[str, object], is_lenient: bool) -> bytes:
    """With `is_lenient`, neither the order of keys counts, nor a default that nothing has set."""
    values: list[Any] = list(args[:MEMBER_COUNT_MAX])
    if kwargs:
        values += islice(_sorted_items(kwargs) if is_lenient else kwargs.items(), MEMBER_COUNT_MAX)
    if type(body) is not FunctionType or not values:
        values += _carried(body, bool(values))[:MEMBER_COUNT_MAX]
    forms: list[object] = [salt]
    # The list grows breadth first, so that a large argument does not hide the next one.
    for value in values:
        try:
            if (kind := type(value)) is str and len(value) <= END_LENGTH_MAX:
                forms.append(value)
            elif kind in _SCALARS:
                forms.append(_form(value))
            elif room := VALUE_COUNT_MAX - len(values):
                count = min(MEMBER_COUNT_MAX, room)
                values += value[:count] if kind is tuple else islice(_reader(cast(Any, kind), is_lenient)(value), count)
                forms.append([len(values)])
        except Exception:  # noqa: BLE001
            # A step takes any object, also one that cannot be read.
            forms.append(None)
    return hashlib.blake2s(ascii(forms).encode(), digest_size=DIGEST_BYTE_COUNT).digest()
