"""A copy of what validators have accepted. They may read the clock, and so refuse the same data later."""

import contextlib
from typing import Any

from ..values import from_json, to_json
from .comparison import compare
from .hints import Hint
from .reader import Reader
from .shapes import Problem
from .writer import Writer

# A larger copy is not kept, because it counts toward the size of a payload.
COPY_BYTE_COUNT_MAX = 65_536


def copy_of(value: object, text: bytes, hint: Hint, is_strict: bool) -> dict[str, Any] | None:
    """The shapes of the value that `text` has become, and its data if that differs."""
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
