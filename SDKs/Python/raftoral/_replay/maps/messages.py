"""What a map and its batches exchange. A bundle is a head of JSON and payloads in one value, so a codec or a store sees it once."""

import contextlib
import dataclasses
import hashlib
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from google.protobuf.message import DecodeError

from ... import _values as values
from ..._errors import UsageError
from ..._wire import schema as pb

MAP_FORMAT = 1
# An item knows its batch by the id of its parent, also after continue-as-new.
BATCH_ID = re.compile(r"map-[0-9a-f-]{36}-from-\d+")
Start = pb.StartChildWorkflowExecutionCommandAttributes


def bundle(head: dict[str, Any], payloads: Iterable[pb.Payload] = ()) -> bytes:
    packed = values.pack(head)
    packed.payloads.extend(payloads)
    return packed.SerializeToString()


def unbundle(data: bytes) -> tuple[dict[str, Any], list[pb.Payload]]:
    head, *payloads = pb.Payloads.FromString(data).payloads
    return values.take(head), payloads


def fitting_count(byte_counts: Sequence[int], byte_count_max: int) -> int:
    """How many values the next bundle takes. A larger value travels alone."""
    for index, byte_count in enumerate(byte_counts):
        byte_count_max -= byte_count
        if byte_count_max < 0:
            return max(index, 1)
    return len(byte_counts)


def item_digest(name: str, data: bytes) -> bytes:
    """It omits the notes and the defaults of further parameters, which a deploy may change."""
    return hashlib.sha256(b"%b\0%b" % (name.encode(), data)).digest()[:16]


@dataclasses.dataclass
class MapState:
    """What the maps of a run share. A reset repeats signals, so each holds an absolute number, and a batch names its run."""

    # How often each item has occurred, by its digest.
    occurrences: dict[bytes, int] = dataclasses.field(default_factory=dict)
    # Of the batches that begin no further item: how many they have begun, and how many of those still run.
    reports: dict[str, tuple[int, int]] = dataclasses.field(default_factory=dict)
    results: dict[str, dict[int, pb.Payload]] = dataclasses.field(default_factory=dict)
    # In a batch: the most items that its map has let it run at a time.
    slot_count: int = 0
    listeners: list[Callable[[], None]] = dataclasses.field(default_factory=list)

    def add_results(self, head: dict[str, Any], payloads: list[pb.Payload]) -> None:
        self.results.setdefault(head["run"], {}).update(enumerate(payloads, head["first"]))

    def receive(self, signal: pb.Payloads) -> None:
        # Any client can send a signal of this name.
        with contextlib.suppress(DecodeError, LookupError, OverflowError, TypeError, UsageError, ValueError):
            head, payloads = unbundle(values.unpack(signal))
            if "slots" in head:
                self.slot_count = max(self.slot_count, int(head["slots"]))
            elif "running" in head:
                self.reports[head["run"]] = max(int(head["begun"]), 1), int(head["running"])
            else:
                self.add_results(head, payloads)
        for listener in list(self.listeners):
            listener()
