"""The limits of a namespace, and what its server offers. Each step reads them, and the fields of a message are slow to read."""

import dataclasses
from typing import Self

from . import schema as pb


@dataclasses.dataclass(frozen=True, slots=True)
class WorkerLimits:
    """Temporal's server does not tell its limits, so the defaults are its own."""

    history_events: int = 51_200
    history_bytes: int = 50 << 20
    payload_bytes: int = 2 << 20
    takes_streams: bool = False
    pauses_steps: bool = False
    finishes_steps: bool = False
    has_objects: bool = False
    compensates_timeouts: bool = False
    delays_children: bool = False
    finds_mistakes: bool = False
    paces_stalls: bool = False
    takes_worker_waits: bool = False
    passes_signals: bool = False

    @classmethod
    def of(cls, response: pb.GetWorkerLimitsResponse) -> Self:
        return cls(*(getattr(response, field.name) for field in dataclasses.fields(cls)))
