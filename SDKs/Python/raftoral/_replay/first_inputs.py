"""A node cannot compare two requests under one id if a codec has encoded them. So it gives the later caller the first input."""

import itertools
import json
from decimal import Decimal

from .._wire import schema as pb
from .._wire.names import FIRST_INPUT_PREFIX


def _number(text: str) -> tuple[Decimal]:
    """The tuple keeps 1 apart from true."""
    return (Decimal(text),)


def _comparable(payload: pb.Payload) -> object:
    """As on the node, neither the spelling of JSON nor the notes count. So no deploy changes the verdict."""
    encoding = payload.metadata.get("encoding", b"")
    if encoding == b"binary/null":
        return None
    return json.loads(payload.data, parse_int=_number, parse_float=_number) if encoding.startswith(b"json/") else (encoding, payload.data)


def is_other_request(header: pb.Header, own: pb.Payloads) -> bool:
    """`header` is that of the event which says that the child or the call has started."""
    names = itertools.takewhile(header.fields.__contains__, (f"{FIRST_INPUT_PREFIX}{index}" for index in itertools.count()))
    first = [_comparable(header.fields[name]) for name in names]
    return bool(first) and first != [_comparable(payload) for payload in own.payloads]
