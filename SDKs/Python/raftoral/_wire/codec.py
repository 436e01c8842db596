"""Passes the payloads of a message through the user's codec."""

import inspect
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal, Protocol

from google.protobuf.message import Message

from .._errors import UsageError
from . import schema as pb
from .names import KEYS_HEADER, NOTES_KEY, PIN_MARKER, RESERVED_PREFIX, SEALED_NOTES_KEY, SIGNALS_HEADER, STATE_NAME
from .references import REFERENCE_ENCODING

if TYPE_CHECKING:

    class Payload:
        """A stored value, in the form of Temporal's `Payload` message."""

        metadata: dict[str, bytes]
        data: bytes

        def __init__(self, *, metadata: dict[str, bytes] = ..., data: bytes = ...) -> None: ...
        def SerializeToString(self) -> bytes: ...
        @classmethod
        def FromString(cls, data: bytes) -> "Payload": ...

else:
    Payload = pb.Payload

TRACE_HEADER = "_tracer-data"
# The metadata of a ticket that holds a payload: the digest of the step's arguments, against which guesses could be tested.
ARGUMENTS_KEY = "arguments"
# The server or other SDKs read these.
_PLAIN = {"SearchAttributes", "Memo", "UserMetadata"}
_JSON = {"encoding": b"json/plain"}
Boxes = list[tuple[Any, Message]]


class Codec(Protocol):
    """Encrypts or compresses payloads, returning one per input. Temporal's `PayloadCodec` works. The methods may be async."""

    def encode(self, payloads: Sequence[Any], /) -> Sequence[Any] | Awaitable[Sequence[Any]]: ...
    def decode(self, payloads: Sequence[Any], /) -> Sequence[Any] | Awaitable[Sequence[Any]]: ...


def payloads_of(message: Message, boxes: Boxes, which: Literal["values", "movable", "references"] = "values") -> Iterator[pb.Payload]:
    """Yields the payloads. Adds each `Any` and each ticket with a digest to `boxes`, with its unpacked content.

    All values can move to a store, except the inputs of activities: Temporal's SDKs cannot read a reference. The state of an
    object stays, too, because it outlives the files of a store.
    """
    name = message.DESCRIPTOR.name
    if isinstance(message, pb.Payload):
        if which == "references":
            if message.metadata.get("encoding") == REFERENCE_ENCODING:
                yield message
        elif not message.metadata.get("encoding", b"").startswith(RESERVED_PREFIX.encode()):
            yield message
        elif ARGUMENTS_KEY in message.metadata:
            boxes.append((message, digest := pb.Payload.FromString(message.metadata[ARGUMENTS_KEY])))
            yield digest
    elif isinstance(message, pb.Header):
        for key, payload in message.fields.items():
            if key in (SIGNALS_HEADER, KEYS_HEADER):
                yield from payloads_of(payload, boxes, which)
    elif isinstance(message, pb.RecordMarkerCommandAttributes | pb.MarkerRecordedEventAttributes):
        # No other marker holds a value of the user.
        if message.marker_name == PIN_MARKER:
            yield from payloads_of(message.details["value"], boxes, which)
        elif message.marker_name == STATE_NAME and which != "movable":
            yield from payloads_of(message.details["state"], boxes, which)
    elif name == "Any":
        box: Any = message
        if kind := box.type_url.partition("/temporal.api.update.v1.")[2]:
            boxes.append((box, getattr(pb, kind).FromString(box.value)))
            yield from payloads_of(boxes[-1][1], boxes, which)
    elif name not in _PLAIN and not (which == "movable" and name == "ScheduleActivityTaskCommandAttributes"):
        for field, value in message.ListFields():
            if field.message_type:
                parts = [value] if hasattr(value, "ListFields") else value.values() if hasattr(value, "items") else value
                for part in parts:
                    if hasattr(part, "ListFields"):
                        yield from payloads_of(part, boxes, which)


def _apart(payload: pb.Payload) -> list[pb.Payload]:
    """The notes pass the codec as a payload of their own, because a codec need not keep or encrypt metadata."""
    metadata = dict(payload.metadata)
    sealed, notes = metadata.pop(SEALED_NOTES_KEY, None), metadata.pop(NOTES_KEY, None)
    if not sealed and not notes:
        return [payload]
    second = pb.Payload.FromString(sealed) if sealed else pb.Payload(metadata=_JSON, data=notes or b"")
    return [pb.Payload(metadata=metadata, data=payload.data), second]


async def convert(message: Message, change: Callable[[Sequence[Any]], Any]) -> None:
    """Changes the message in place."""
    boxes: Boxes = []
    if payloads := list(payloads_of(message, boxes)):
        await change_all(payloads, change)
        repack(boxes)


async def change_all(payloads: Sequence[pb.Payload], change: Callable[[Sequence[Any]], Any]) -> None:
    groups = [_apart(payload) for payload in payloads]
    changed = change([part for group in groups for part in group])
    encoded = [payload.SerializeToString() for payload in (await changed if inspect.isawaitable(changed) else changed)]
    if len(encoded) != (count := sum(map(len, groups))):
        raise UsageError(f"the codec has made {len(encoded)} payloads of {count}: return one for each")
    parts = iter(encoded)
    for payload, group in zip(payloads, groups, strict=True):
        was_sealed = SEALED_NOTES_KEY in payload.metadata
        payload.ParseFromString(next(parts))
        if len(group) > 1:
            notes = pb.Payload.FromString(sealed := next(parts))
            if was_sealed or dict(notes.metadata) == _JSON:
                payload.metadata[NOTES_KEY] = notes.data
            else:
                payload.metadata[SEALED_NOTES_KEY] = sealed


def repack(boxes: Boxes) -> None:
    for box, content in boxes:
        if isinstance(box, pb.Payload):
            box.metadata[ARGUMENTS_KEY] = content.SerializeToString()
        else:
            box.value = content.SerializeToString()
