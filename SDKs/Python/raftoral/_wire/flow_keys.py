"""The key by which limits tell customers apart. A run has it as a search attribute, and its queued steps as their fairness key."""

import enum
import hashlib
import re
import uuid

from .._errors import UsageError
from . import schema as pb
from . import values
from .names import KEY_ATTRIBUTE

# The most that a fairness key may have. A longer key is replaced by its SHA-256, as in the other SDK.
KEY_BYTE_COUNT_MAX = 64
_SURROGATE = re.compile("[\ud800-\udfff]")

Key = str | int | uuid.UUID | enum.Enum


def key_text(key: object, function_name: str) -> str:
    key = key.value if isinstance(key, enum.Enum) else key
    if isinstance(key, bool) or not isinstance(key, str | int | uuid.UUID):
        raise UsageError(f"the key of {function_name} is of the type {type(key).__name__}: return a str, an int or a UUID")
    data = _SURROGATE.sub("\ufffd", str(key)).encode()
    return data.decode() if len(data) <= KEY_BYTE_COUNT_MAX and 0 not in data else hashlib.sha256(data).hexdigest()


def key_attribute(key: str | None) -> dict[str, pb.Payload]:
    return {} if key is None else {KEY_ATTRIBUTE: values.pack(key).payloads[0]}


def stored_key(attributes: pb.SearchAttributes) -> str | None:
    """Any client can set the attribute, so it may hold no key."""
    if KEY_ATTRIBUTE not in attributes.indexed_fields:
        return None
    try:
        return key_text(values.from_json(attributes.indexed_fields[KEY_ATTRIBUTE].data), "a run")
    except (UsageError, ValueError):
        return None
