"""Passes all that the user's code has put into a message through the codec: values, progress, and the texts of failures."""

import contextlib
import copy
import functools
import inspect
import json
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal, Protocol

from google.protobuf.message import Message

from .._errors import CallError, UsageError
from . import schema as pb
from .names import (
    FIRST_INPUT_PREFIX,
    KEYS_HEADER,
    NOTES_KEY,
    PIN_MARKER,
    PROGRESS_MEMO,
    RESERVED_PREFIX,
    SEALED_NOTES_KEY,
    SIGNALS_HEADER,
    STATE_NAME,
)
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
# The header of a start with a random text, without which readers of the history could derive the run's keys and drawn values.
SALT_HEADER = "raftoral-salt"
# What Temporal's SDKs leave of a message that they have moved into `encoded_attributes`.
ENCODED_MESSAGE = "Encoded failure"
# Progress has another name after the codec, so that no reader meets a value that it cannot decode.
_ENCODED_PROGRESS_MEMO = f"Encoded{PROGRESS_MEMO}"
# The metadata that marks a decoded payload whose writer lacked the codec.
UNENCODED_KEY = "raftoral-unencoded"
# The server or other SDKs read these.
_PLAIN = {"SearchAttributes", "UserMetadata"}
# The message of such a failure only names the step or the child.
_WRAPPERS = "activity_failure_info", "child_workflow_execution_failure_info"
_JSON = {"encoding": b"json/plain"}
# What must follow a change of the payloads.
Boxes = list[Callable[[], object]]
Change = Callable[[Sequence[Any]], Any]


class Codec(Protocol):
    """Encrypts or compresses payloads, returning one per input. Temporal's `PayloadCodec` works. The methods may be async.

    A worker refuses values that have not passed its codec, unless that has the attribute `accepts_unencoded = True`.
    """

    def encode(self, payloads: Sequence[Any], /) -> Sequence[Any] | Awaitable[Sequence[Any]]: ...
    def decode(self, payloads: Sequence[Any], /) -> Sequence[Any] | Awaitable[Sequence[Any]]: ...


def readable_text(error: BaseException) -> str:
    """What the cluster may read of an error in spite of a codec: only the SDK's own words."""
    if isinstance(error, UsageError):
        return error._readable or str(error)
    return str(error) if isinstance(error, CallError) else ENCODED_MESSAGE


def move_texts(failure: pb.Failure, readable: str = ENCODED_MESSAGE) -> pb.Failure:
    """Moves its message and its stack into a payload, in the form that Temporal's SDKs and web UIs read."""
    data = json.dumps({"message": failure.message, "stack_trace": failure.stack_trace}, ensure_ascii=False).encode()
    failure.encoded_attributes.CopyFrom(pb.Payload(metadata=_JSON, data=data))
    failure.message, failure.stack_trace = readable.encode(errors="backslashreplace").decode()[:2_000], ""
    return failure


def _restore_texts(failure: pb.Failure) -> None:
    """Also after a codec has chosen to leave them as they are."""
    if failure.encoded_attributes.metadata.get("encoding") == _JSON["encoding"]:
        with contextlib.suppress(ValueError, TypeError, KeyError):
            texts = json.loads(failure.encoded_attributes.data)
            failure.message, failure.stack_trace = texts["message"], texts.get("stack_trace", "")
            failure.ClearField("encoded_attributes")


def _rename(memo: pb.Memo, former: str, name: str) -> None:
    memo.fields[name].CopyFrom(memo.fields[former])
    del memo.fields[former]


def payloads_of(message: Message, boxes: Boxes, which: Literal["all", "values", "movable", "references"] = "values") -> Iterator[pb.Payload]:
    """Yields the payloads, and adds to `boxes` what puts them back. `all` first makes payloads of progress and of the texts of failures.

    All values can move to a store, except the inputs of activities: Temporal's SDKs cannot read a reference. The state of an
    object stays, too, because it outlives the files of a store.
    """
    name = message.DESCRIPTOR.name
    if isinstance(message, pb.Failure) and which in ("all", "values"):
        if which == "all" and not message.HasField("encoded_attributes") and message.WhichOneof("failure_info") not in _WRAPPERS:
            move_texts(message)
        boxes.append(functools.partial(_restore_texts, message))
    if isinstance(message, pb.Payload):
        if which == "references":
            if message.metadata.get("encoding") == REFERENCE_ENCODING:
                yield message
        elif not message.metadata.get("encoding", b"").startswith(RESERVED_PREFIX.encode()):
            yield message
        elif ARGUMENTS_KEY in message.metadata:
            digest = pb.Payload.FromString(message.metadata[ARGUMENTS_KEY])
            boxes.append(lambda: message.metadata.update({ARGUMENTS_KEY: digest.SerializeToString()}))
            yield digest
    elif isinstance(message, pb.Memo):
        if which == "all" and PROGRESS_MEMO in message.fields:
            _rename(message, PROGRESS_MEMO, _ENCODED_PROGRESS_MEMO)
            yield message.fields[_ENCODED_PROGRESS_MEMO]
        elif which == "values" and _ENCODED_PROGRESS_MEMO in message.fields:
            boxes.append(lambda: _rename(message, _ENCODED_PROGRESS_MEMO, PROGRESS_MEMO))
            yield message.fields[_ENCODED_PROGRESS_MEMO]
    elif isinstance(message, pb.Header):
        for key, payload in message.fields.items():
            if key in (SIGNALS_HEADER, KEYS_HEADER, SALT_HEADER) or key.startswith(FIRST_INPUT_PREFIX):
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
            content = getattr(pb, kind).FromString(box.value)
            yield from payloads_of(content, boxes, which)
            boxes.append(lambda: setattr(box, "value", content.SerializeToString()))
    elif name not in _PLAIN and not (which == "movable" and name == "ScheduleActivityTaskCommandAttributes"):
        for field, value in message.ListFields():
            if field.message_type:
                parts = [value] if hasattr(value, "ListFields") else value.values() if hasattr(value, "items") else value
                for part in parts:
                    if hasattr(part, "ListFields"):
                        yield from payloads_of(part, boxes, which)


def _apart(payload: pb.Payload) -> list[pb.Payload]:
    """The notes pass the codec as a payload of their own, because a codec need not keep or encrypt metadata."""
    payload.metadata.pop(UNENCODED_KEY, None)
    metadata = dict(payload.metadata)
    sealed, notes = metadata.pop(SEALED_NOTES_KEY, None), metadata.pop(NOTES_KEY, None)
    if not sealed and not notes:
        return [payload]
    second = pb.Payload.FromString(sealed) if sealed else pb.Payload(metadata=_JSON, data=notes or b"")
    return [pb.Payload(metadata=metadata, data=payload.data), second]


async def _changed(change: Change, payloads: Sequence[pb.Payload]) -> list[pb.Payload]:
    changed = change(payloads)
    copies = [pb.Payload.FromString(one.SerializeToString()) for one in (await changed if inspect.isawaitable(changed) else changed)]
    if len(copies) != len(payloads):
        raise UsageError(f"the codec has made {len(copies)} payloads of {len(payloads)}: return one for each")
    return copies


def decoder(codec: Codec) -> Change:
    """Also marks the payloads that have not passed the codec: `decode` leaves them as they are, but `encode` would not."""

    async def decode(stored: Sequence[pb.Payload]) -> list[pb.Payload]:
        decoded = await _changed(codec.decode, copy.deepcopy(stored))
        if kept := [one for one, former in zip(decoded, stored, strict=True) if one == former and one.data not in (b"", b"null")]:
            # A codec that cannot encode vouches for none of them.
            with contextlib.suppress(Exception):
                kept = [one for one, again in zip(kept, await _changed(codec.encode, copy.deepcopy(kept)), strict=True) if one != again]
        for one in kept:
            one.metadata[UNENCODED_KEY] = b"1"
        return decoded

    return decode


async def convert(message: Message, change: Change, which: Literal["all", "values"] = "values") -> None:
    """Changes the message in place."""
    boxes: Boxes = []
    if payloads := list(payloads_of(message, boxes, which)):
        await change_all(payloads, change)
        repack(boxes)


async def change_all(payloads: Sequence[pb.Payload], change: Change) -> None:
    groups = [_apart(payload) for payload in payloads]
    parts = iter(await _changed(change, [part for group in groups for part in group]))
    for payload, group in zip(payloads, groups, strict=True):
        was_sealed = SEALED_NOTES_KEY in payload.metadata
        payload.CopyFrom(next(parts))
        if len(group) > 1:
            (notes := next(parts)).metadata.pop(UNENCODED_KEY, None)
            if was_sealed or dict(notes.metadata) == _JSON:
                payload.metadata[NOTES_KEY] = notes.data
            else:
                payload.metadata[SEALED_NOTES_KEY] = notes.SerializeToString()


def repack(boxes: Boxes) -> None:
    for put_back in boxes:
        put_back()
