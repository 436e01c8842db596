"""The worker of import_kills.py: its task queue, then `source ADDRESS`, `target ADDRESS`, or `replay FOLDER` with a history in each file.

It prints the workflow id and the step whenever it executes an activity.
"""

import asyncio
import itertools
import logging
import pathlib
import signal
import sys
from datetime import timedelta

from temporalio import activity, exceptions, workflow
from temporalio.api.history.v1 import History
from temporalio.client import Client, WorkflowHistory
from temporalio.common import RetryPolicy
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.worker import Replayer, Worker

QUEUE, ROLE, PLACE = sys.argv[1:]
TIMEOUT = {"start_to_close_timeout": timedelta(seconds=20)}


def record(workflow_id, step):
    print(f"{workflow_id} {step}\n", end="", flush=True)


@activity.defn
async def act_once(step):
    record(activity.info().workflow_id, step)
    return ROLE


@activity.defn
async def retried():
    info = activity.info()
    record(info.workflow_id, f"retried-{info.attempt}")
    if ROLE == "source":
        activity.heartbeat("half")
        raise exceptions.ApplicationError("only the target can do this")
    return "".join(info.heartbeat_details)


async def once(step, queue):
    """The only attempt is lost if its node dies while it hands it out. Another activity then takes its place."""
    for number in itertools.count(1):
        try:
            return await workflow.execute_activity(
                act_once, f"{step}-{number}", task_queue=queue, retry_policy=RetryPolicy(maximum_attempts=1), **TIMEOUT
            )
        except exceptions.ActivityError as error:
            if not isinstance(error.cause, exceptions.TimeoutError):
                raise


@workflow.defn(sandboxed=False)
class Moved:
    def __init__(self):
        self.signals, self.may_finish = [], False

    @workflow.run
    async def run(self, kind, seconds, policy):
        name, duration, value, child = workflow.info().workflow_id, timedelta(seconds=seconds), None, None
        if not workflow.unsafe.is_replaying() and kind in ("timer", "queued", "waits"):
            record(name, "began")
        if kind == "timer":
            began = workflow.now()
            await workflow.sleep(duration)
            value = workflow.now() - began >= duration
        elif kind == "retry":
            value = await workflow.execute_activity(retried, retry_policy=RetryPolicy(duration, 1.0), **TIMEOUT)
        elif kind in ("done", "queued"):
            value = await once("first", QUEUE if kind == "done" else f"{QUEUE}-target")
        elif kind == "parent":
            child = await workflow.start_child_workflow(
                "Moved", args=["waits", 0, 0], id=f"{name}-child", parent_close_policy=workflow.ParentClosePolicy(policy)
            )
        await workflow.wait_condition(lambda: self.may_finish)
        if child:
            await child.signal("finish")
            value = await child
        return [value, await once("last", QUEUE), self.signals]

    @workflow.signal
    def add(self, number):
        self.signals.append(number)

    @workflow.signal
    def finish(self):
        self.may_finish = True


async def replay():
    async def histories():
        for file in pathlib.Path(PLACE).iterdir():
            yield WorkflowHistory(file.name, History.FromString(file.read_bytes()).events)

    async with Replayer(workflows=[Moved]).workflow_replay_iterator(histories()) as results:
        async for result in results:
            record(result.history.workflow_id, result.replay_failure or "replayed")


async def work():
    logging.disable(logging.WARNING)
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
    client = await Client.connect(PLACE, runtime=Runtime(telemetry=TelemetryConfig(logging=None)))
    options = {"activities": [act_once, retried], "graceful_shutdown_timeout": timedelta(minutes=1)}
    async with (
        Worker(client, task_queue=QUEUE, workflows=[Moved], **options),
        Worker(client, task_queue=f"{QUEUE}-{ROLE}", **options),
    ):
        await stopped.wait()


asyncio.run(replay() if ROLE == "replay" else work())
