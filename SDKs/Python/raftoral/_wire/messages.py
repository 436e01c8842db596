"""Builds durations, commands and encoded fields."""

import functools
import os
from datetime import timedelta
from typing import Any, TypeAlias

from google.protobuf.message import Message

from .._errors import Unstorable, quoting
from . import schema as pb

# Seconds, or a span.
Duration: TypeAlias = float | timedelta


def seconds(span: Duration) -> float:
    return span.total_seconds() if isinstance(span, timedelta) else span


def duration(span: Duration) -> dict[str, int]:
    """The fields of a `google.protobuf.Duration`. Servers refuse much more than a century."""
    whole, nanos = divmod(round(min(seconds(span), 100 * 365 * 86_400) * 1e9), 10**9)
    return {"seconds": whole, "nanos": nanos}


def field(number: int, data: bytes) -> bytes:
    """An encoded field of bytes, text or a message ("Encoding" in protobuf's guide). Joined fields are a message."""
    return _head(number, len(data)) + data


@functools.lru_cache(maxsize=1_000)
def _head(number: int, size: int) -> bytes:
    return _varint(number << 3 | 2) + _varint(size)


@functools.lru_cache(maxsize=1_000)
def number_field(number: int, value: int) -> bytes:
    """An encoded field of an integer that is not negative."""
    return _varint(number << 3) + _varint(value)


def _varint(number: int) -> bytes:
    return b"%c" % number if number < 128 else b"%c%b" % (number & 127 | 128, _varint(number >> 7))


def check_size(message: Message, what: str, byte_count_max: int) -> None:
    if (size := message.ByteSize()) > byte_count_max:
        text = f"{what} has {size} bytes, and may have {byte_count_max}: store it elsewhere, and pass its address"
        raise quoting(Unstorable(text), text)


def random_uuid() -> str:
    """Like `str(uuid.uuid4())`, without the cost of its object (RFC 9562 §5.4)."""
    data = os.urandom(16)
    text = data.hex()
    return f"{text[:8]}-{text[8:12]}-4{text[13:16]}-{'89ab'[data[8] >> 6]}{text[17:20]}-{text[20:]}"


def command(kind: str, /, **attributes: object) -> pb.Command:
    """A command such as `start_timer`."""
    fields: dict[str, Any] = {f"{kind}_command_attributes": attributes}
    return pb.Command(command_type=getattr(pb, f"COMMAND_TYPE_{kind.upper()}"), **fields)
