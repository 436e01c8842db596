"""Builds durations and commands."""

from datetime import timedelta
from typing import Any, TypeAlias

from . import schema as pb

# Seconds, or a span.
Duration: TypeAlias = float | timedelta


def seconds(span: Duration) -> float:
    return span.total_seconds() if isinstance(span, timedelta) else span


def duration(span: Duration) -> dict[str, int]:
    """The fields of a `google.protobuf.Duration`. Servers refuse much more than a century."""
    whole, nanos = divmod(round(min(seconds(span), 100 * 365 * 86_400) * 1e9), 10**9)
    return {"seconds": whole, "nanos": nanos}


def command(kind: str, /, **attributes: object) -> pb.Command:
    """A command such as `start_timer`."""
    fields: dict[str, Any] = {f"{kind}_command_attributes": attributes}
    return pb.Command(command_type=getattr(pb, f"COMMAND_TYPE_{kind.upper()}"), **fields)
