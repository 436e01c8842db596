"""The rows of growth.py about fairness and batch jobs."""

from __future__ import annotations

import statistics
import time
from typing import TYPE_CHECKING

import grpc
from harness.measure import field
from harness.nodes import Failed, Node

if TYPE_CHECKING:
    from storage.growth import Growth

QUEUE = b"grow-queue-0"


def fairness(growth: Growth) -> None:
    count = growth.scaled(1_000_000)
    with growth.node() as node:
        growth.grow(node, "backlog", count, "-b", 0)
        for name in ("on the same leader", "after a restart"):
            prefix = name.replace(" ", "-").encode()
            for number in range(10):
                tenant = field(27, field(2, prefix))
                node.call("StartWorkflowExecution", field(2, prefix + b"%d" % number), field(3, field(1, b"t")), queue(4), tenant)
            if "restart" in name:
                node.kill()
                node.launch()
            delivery_count, left = 0, 10
            while left and delivery_count < 1_000:
                delivery_count += 1
                left -= prefix in node.call_until_answered("PollWorkflowTaskQueue", queue(2))
            growth.report(f"deliveries until 10 tasks behind {count:,} are served, {name}", delivery_count, 20)


def queue(number: int) -> bytes:
    return field(number, field(1, QUEUE))


def workflow_p99(node: Node, seconds: float) -> float:
    """Milliseconds from the start of a Swift workflow of 3 steps to its result, one after the other."""
    spans, end = [], time.monotonic() + seconds
    with grpc.insecure_channel(node.address) as channel:
        start, result = (channel.unary_unary(f"/raftoral.WorkflowService/{name}") for name in ("StartWorkflow", "GetWorkflowResult"))
        while (began := time.monotonic()) < end:
            name = field(1, b"probe-%f" % began)
            start(name + field(2, b"fibonacci") + field(4, field(1, b"json/plain") + field(2, b'{"n":3}')), timeout=60)
            result(name, timeout=60)
            spans.append(time.monotonic() - began)
            time.sleep(0.002)
    return statistics.quantiles(spans, n=100)[-1] * 1000


def batch(growth: Growth) -> None:
    count = growth.scaled(100_000)
    with growth.node() as node:
        growth.grow(node, "backlog", count, "-b", 0)
        # The job takes twice as long, at its default rate.
        seconds = count / 1_000
        before = workflow_p99(node, seconds)
        node.command("batch", "start", "terminate", "--query", "WorkflowId STARTS_WITH 'grow-'", "--reason", "r", "--job", "j", "-y")
        during = workflow_p99(node, seconds)
        if node.command("batch", "describe", "j", "--wait")["completed"] != count:
            raise Failed("the job has not terminated all runs")
        growth.report("p99 of a workflow (ms)", before)
        growth.report(f"… during a batch job over {count:,} runs ÷ that", during / before, 1.5)
