"""The row `schedules` of growth.py: what schedules that are not due cost an idle node."""

from __future__ import annotations

import os
import pathlib
import time
from typing import TYPE_CHECKING

import grpc
from harness.measure import field
from harness.nodes import Node

if TYPE_CHECKING:
    from storage.growth import Growth

CALLS_AT_ONCE = 200


def idle_percent(node: Node, seconds: int) -> float:
    """Of one core."""

    def used() -> float:
        fields = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    # A list waits until the store has all changes.
    node.call("CountSchedules")
    before = used()
    time.sleep(seconds)
    return (used() - before) / seconds * 100


def creation(number: int) -> bytes:
    name = b"schedule-%08d" % number
    spec = field(8, b"CRON_TZ=Europe/Berlin %d 6 * * MON 2099" % (number % 60))
    action = field(1, name) + field(2, field(1, b"Report")) + field(3, field(1, b"reports"))
    return field(1, b"default") + field(2, name) + field(3, field(1, spec) + field(2, field(1, action)))


def schedules(growth: Growth) -> None:
    count, seconds = growth.scaled(100_000), max(5, growth.scaled(60))
    with growth.node() as node, grpc.insecure_channel(node.address) as channel:
        percent = idle_percent(node, seconds)
        create = channel.unary_unary("/temporal.api.workflowservice.v1.WorkflowService/CreateSchedule")
        for first in range(0, count, CALLS_AT_ONCE):
            for call in [create.future(creation(number)) for number in range(first, min(count, first + CALLS_AT_ONCE))]:
                call.result()
        growth.report(f"{count:,} idle schedules: % of a core more than none", idle_percent(node, seconds) - percent, 1)
        growth.report("… peak resident MiB", node.peak_mebibytes)
        node.kill()
        began = time.monotonic()
        node.launch()
        node.call_until_answered("CountSchedules")
        growth.report("… restart to the first count (s)", time.monotonic() - began)
