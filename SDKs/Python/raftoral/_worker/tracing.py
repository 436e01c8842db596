"""OpenTelemetry: each attempt is a span below the span that has started its run."""

from collections.abc import Awaitable, Callable
from typing import Any

from opentelemetry import propagate, trace
from opentelemetry.context import Context

from .. import _values as values
from .._wire.codec import TRACE_HEADER
from .execution import Attempt


async def trace_attempt(attempt: Attempt, call_next: Callable[[], Awaitable[Any]]) -> Any:
    payload = attempt._execution.task.header.fields.get(TRACE_HEADER)
    carrier = values.take(payload) if payload and payload.metadata.get("encoding") == b"json/plain" else None
    parent = propagate.extract(carrier, Context()) if isinstance(carrier, dict) else Context()
    facts: dict[str, str | int] = {"raftoral.workflow_id": attempt.workflow_id, "raftoral.attempt": attempt.number}
    with trace.get_tracer("raftoral").start_as_current_span(attempt.name, parent, attributes=facts):
        return await call_next()
