"""Builds the messages that many files need."""

import functools
from datetime import timedelta
from typing import Any, TypeAlias

from google.protobuf import message_factory

from . import schema as pb
from .pool import pool as pool  # noqa: PLC0414

# The classes are made at run time.
Message: TypeAlias = Any
# Seconds, or a span.
Duration: TypeAlias = float | timedelta

_SERVICES = {"GetWorkerLimits": "raftoral.WorkflowService"}


def message_type(name: str) -> Any:
    """Finds a class by a name such as `common.v1.Payload`."""
    return message_factory.GetMessageClass(
        pool.FindMessageTypeByName(name if name.startswith("raftoral") else f"temporal.api.{name}")
    )


@functools.cache
def enum_value(name: str) -> int:
    """The number of a value of Temporal's enums, by its full name."""
    file = pool.FindFileContainingSymbol(f"temporal.api.enums.v1.{name}")
    return int(next(one.values_by_name[name].number for one in file.enum_types_by_name.values() if name in one.values_by_name))


class Method:
    def __init__(self, name: str, service: str = "temporal.api.workflowservice.v1.WorkflowService") -> None:
        package = service.removeprefix("temporal.api.").rpartition(".")[0]
        self.name = name
        self.path = f"/{service}/{name}"
        self.request = message_type(f"{package}.{name}Request")
        self.response = message_type(f"{package}.{name}Response")


@functools.cache
def method(name: str) -> Method:
    return Method(name, _SERVICES[name]) if name in _SERVICES else Method(name)


def seconds(span: Duration) -> float:
    return span.total_seconds() if isinstance(span, timedelta) else span


def duration(span: Duration) -> dict[str, int]:
    """The fields of a `google.protobuf.Duration`. Servers refuse much more than a century."""
    whole, nanos = divmod(round(min(seconds(span), 100 * 365 * 86_400) * 1e9), 10**9)
    return {"seconds": whole, "nanos": nanos}


Payloads = pb.Payloads


def command(kind: str, /, **attributes: object) -> pb.Command:
    """A command such as `start_timer`."""
    fields: dict[str, Any] = {f"{kind}_command_attributes": attributes}
    return pb.Command(command_type=enum_value(f"COMMAND_TYPE_{kind.upper()}"), **fields)
