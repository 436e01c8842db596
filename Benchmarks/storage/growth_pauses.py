"""The row of growth.py about paused steps."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import grpc
from harness.measure import wait_until
from harness.nodes import Failed, Node
from temporalio.api.workflowservice import v1 as api

from storage.growth_queues import QUEUE

if TYPE_CHECKING:
    from storage.growth import Growth

THREAD_COUNT = 32
LIMIT = 5


class Worker:
    def __init__(self, channel: grpc.Channel) -> None:
        self.channel, self.queue = channel, {"name": QUEUE.decode()}

    def call(self, method: str, timeout: float = 120, **fields: Any) -> Any:
        request, response = getattr(api, f"{method}Request"), getattr(api, f"{method}Response")
        path = f"/temporal.api.workflowservice.v1.WorkflowService/{method}"
        send = self.channel.unary_unary(path, request.SerializeToString, response.FromString)
        return send(request(namespace="default", **fields), timeout=timeout)

    def decide(self, kind: str, **attributes: Any) -> Any:
        command = {"command_type": f"COMMAND_TYPE_{kind.upper()}", f"{kind}_command_attributes": attributes}
        task = self.call("PollWorkflowTaskQueue", task_queue=self.queue)
        return self.call("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=[command])

    def sleep(self) -> None:
        self.decide("start_timer", timer_id="sleep", start_to_fire_timeout={"seconds": 30 * 86_400})

    def pause(self) -> None:
        policy = {"maximum_attempts": 1, "non_retryable_error_types": ["RaftoralOnMaxAttempts:pause"]}
        [task] = self.decide(
            "schedule_activity_task", activity_id="charge#1", activity_type={"name": "charge"}, task_queue=self.queue,
            start_to_close_timeout={"seconds": 3_600}, retry_policy=policy, request_eager_execution=True,
        ).activity_tasks  # fmt: skip
        failure = {"message": "the bank answers 503", "application_failure_info": {"type": "BankDown"}}
        self.call("RespondActivityTaskFailed", task_token=task.task_token, failure=failure)

    def gets_activity(self) -> bool:
        try:
            return bool(self.call("PollActivityTaskQueue", timeout=3, task_queue=self.queue).task_token)
        except grpc.RpcError:
            return False


def fill(growth: Growth, node: Node, count: int, work: Callable[[Worker], None]) -> float:
    """Returns the peak of the node's memory, in MiB."""
    growth.grow(node, "backlog", count, "-b", 0)
    with grpc.insecure_channel(node.address) as channel, ThreadPoolExecutor(THREAD_COUNT) as pool:
        list(pool.map(work, [Worker(channel)] * count))
    return node.peak_mebibytes


def pauses(growth: Growth) -> None:
    count = growth.scaled(100_000)
    with growth.node() as node:
        sleeping = fill(growth, node, count, Worker.sleep)
    with growth.node() as node:
        paused = fill(growth, node, count, Worker.pause)
        wait_until("all steps are paused", lambda: node.stuck_count == count)
        growth.report(f"{count:,} sleeping runs: peak resident MiB", sleeping)
        growth.report("… with a paused step instead ÷ that", paused / sleeping, 1)
        node.command("limit", "set", "--task-queue", QUEUE.decode(), LIMIT)
        job = ("--query", "WaitReason = 'StepInDoubt'", "--even-if-acted", "--rate", 5_000, "--reason", "r", "--job", "j", "-y")
        node.command("batch", "start", "retry-steps", *job)
        if node.command("batch", "describe", "j", "--wait")["completed"] != count:
            raise Failed("the job has not retried all steps")
        with grpc.insecure_channel(node.address) as channel, ThreadPoolExecutor(THREAD_COUNT) as pool:
            begun = sum(pool.map(Worker.gets_activity, [Worker(channel)] * THREAD_COUNT))
        growth.report(f"… attempts that begin after their retry, under a limit of {LIMIT}", begun, LIMIT, LIMIT)
