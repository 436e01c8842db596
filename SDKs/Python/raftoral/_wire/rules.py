"""How a run or a client writes and reads the user's values."""

import hashlib
from collections.abc import Sequence
from typing import Any, Protocol

from . import values
from .messages import Message, Payloads

UNKNOWN: Any = object()
PIN_MARKER = "raftoral/value"


class Pins(Protocol):
    @property
    def is_replaying(self) -> bool: ...
    def pinned(self, key: str, /) -> Message | None: ...
    def pin(self, key: str, payload: Message, /) -> None: ...


class Rules:
    def __init__(self, format: int, is_strict: bool) -> None:
        self.format, self.is_strict = format, is_strict

    def result_hint(self, function: Any, args: Sequence[Any] = (), kwargs: dict[str, Any] | None = None) -> Any:
        return values.result_hint(function)

    def put(self, value: object, payload: Message, hint: Any, what: str) -> None:
        values.put(value, payload)

    def pack(self, value: object, hint: Any, what: str) -> Message:
        self.put(value, (packed := Payloads()).payloads.add(), hint, what)
        return packed

    def pack_all(self, items: Sequence[object], what: str) -> Message:
        return values.pack(*items)

    def take(self, payload: Message, hint: Any, what: str, pins: Pins | None = None, key: str = "") -> Any:
        return values.take(payload, hint)

    def unpack(self, packed: Message, hint: Any, what: str, pins: Pins | None = None, key: str = "") -> Any:
        return values.unpack(packed, hint)

    def step_result(self, step_id: str, packed: Message, hint: Any, pins: Pins | None = None) -> Any:
        return values.step_result(step_id, packed, hint)

    def pack_arguments(self, parameters: values.Parameters, args: Sequence[object], kwargs: dict[str, Any], what: str) -> Message:
        return parameters.pack(args, kwargs)

    def unpack_arguments(
        self, parameters: values.Parameters, packed: Message, what: str, pins: Pins | None = None, key: str = ""
    ) -> list[Any]:
        return parameters.unpack(packed)


FORMAT_1, FORMAT_2, STRICT = Rules(1, False), Rules(2, False), Rules(2, True)


def has_notes(packed: Message) -> bool:
    return any(len(payload.metadata) > 1 for payload in packed.payloads)


def digest(parameters: values.Parameters, args: Sequence[object], kwargs: dict[str, Any], packed: Message) -> str:
    return hashlib.sha256(packed.SerializeToString(deterministic=True)).hexdigest()
