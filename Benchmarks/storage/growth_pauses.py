"""The row of growth.py about paused steps."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import grpc
from harness.measure import wait_until
from harness.nodes import Failed
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice import v1 as api

from storage.growth_queues import QUEUE

if TYPE_CHECKING:
    from storage.growth import Growth

THREAD_COUNT = 32
LIMIT = 5


def gets_activity(channel: grpc.Channel) -> bool:
    request = api.PollActivityTaskQueueRequest(namespace="default", task_queue=TaskQueue(name=QUEUE.decode()))
    try:
        return bool(api.WorkflowServiceStub(channel).PollActivityTaskQueue(request, timeout=3).task_token)
    except grpc.RpcError:
        return False


def pauses(growth: Growth) -> None:
    count = growth.scaled(100_000)
    with growth.node() as node:
        growth.grow(node, "waiting", count, "-a", 0, "-b", 0)
        sleeping = node.peak_mebibytes
    with growth.node() as node:
        growth.grow(node, "paused", count, "-b", 0)
        paused = node.peak_mebibytes
        wait_until("all steps are paused", lambda: node.stuck_count == count)
        growth.report(f"{count:,} sleeping runs: peak resident MiB", sleeping)
        growth.report("… with a paused step instead ÷ that", paused / sleeping, 1)
        node.command("limit", "set", "--task-queue", QUEUE.decode(), LIMIT)
        job = ("--query", "WaitReason = 'StepInDoubt'", "--even-if-acted", "--rate", 5_000, "--reason", "r", "--job", "j", "-y")
        node.command("batch", "start", "retry-steps", *job)
        if node.command("batch", "describe", "j", "--wait")["completed"] != count:
            raise Failed("the job has not retried all steps")
        with grpc.insecure_channel(node.address) as channel, ThreadPoolExecutor(THREAD_COUNT) as pool:
            begun = sum(pool.map(gets_activity, [channel] * THREAD_COUNT))
        growth.report(f"… attempts that begin after their retry, under a limit of {LIMIT}", begun, LIMIT, LIMIT)
