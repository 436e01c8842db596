"""What tells two calls of a method apart: the values that the caller has given, and nothing that a deploy or a process adds."""

import hashlib
import json
from collections import OrderedDict, deque
from collections.abc import Sequence
from enum import Enum
from typing import Any

from ..._wire import schema as pb
from ..._wire import sets, values
from ..._wire.stored.labels import labels_of
from ..._wire.stored.records import MISSING, Record, record_of


def _text(form: object) -> str:
    return json.dumps(form, sort_keys=True)


def _is_default(record: Record, value: Any, name: str, form: object) -> bool:
    """A drawn default counts as given, because it may be all that tells two values apart."""
    if name not in record.fields or name in record.given_names(value):
        return False
    field, item = record.fields[name], getattr(value, name, MISSING)
    if field.factory:
        return type(item) is field.factory and form in ([], {})
    return type(item) is type(field.default) and (item == field.default) is True


def _form(value: Any, data: Any) -> Any:
    """The stored data without the defaults of fields, and with sorted sets."""
    if isinstance(value, Enum):
        # `auto()` numbers the members anew when one is added.
        return data if isinstance(data, str) else labels_of(value) or data
    if not isinstance(data, dict | list):
        return data
    if record := record_of(type(value)):
        if record.is_root:
            return _form(value.root, data)
        extras = record.extras(value)
        if isinstance(data, dict) and all(key in record.name_of or key in extras for key in data):
            named = {record.name_of.get(key) or key: part for key, part in data.items()}
            forms = {name: _form(extras.get(name, getattr(value, name, None)), part) for name, part in named.items()}
            return {name: form for name, form in forms.items() if not _is_default(record, value, name, form)}
    elif isinstance(value, dict) and isinstance(data, dict) and len(value) == len(data):
        forms = {key: _form(item, part) for item, (key, part) in zip(value.values(), data.items(), strict=True)}
        return list(forms.items()) if isinstance(value, OrderedDict) else forms
    elif isinstance(value, list | tuple | deque | set | frozenset) and isinstance(data, list) and len(value) == len(data):
        items = list(map(_form, value, data))
        return sorted(items, key=_text) if isinstance(value, set | frozenset) else items
    # A serializer has chosen its structure.
    return json.loads(sets.canonical(text := values.to_json(data), value) or text)


def _argument(value: object, payload: pb.Payload) -> object:
    encoding = payload.metadata["encoding"].decode()
    return encoding, _form(value, values.from_json(payload.data)) if encoding.startswith("json/") else payload.data.hex()


def identity(parameters: values.Parameters, args: Sequence[object], kwargs: dict[str, object], packed: pb.Payloads) -> str:
    """`packed` has the arguments as they are sent, with the defaults of the parameters."""
    payloads = packed.payloads
    by_name = {one.name: payload for one, payload in zip(parameters.positional, payloads, strict=False)}
    if parameters.has_names:
        by_name.update(zip(parameters.named(args, kwargs), payloads[len(parameters.bound(args, kwargs)) :], strict=False))
    given = list(map(_argument, args, payloads)), {name: _argument(value, by_name[name]) for name, value in kwargs.items()}
    return hashlib.sha256(_text(given).encode()).hexdigest()
