"""Orders whose step `ship` meets an outage, and pauses.

    page_outage_workload.py ADDRESS NAMESPACE FILE

The outage lasts until FILE exists. When all orders have ended, it prints the effects and the result of each, as JSON, and exits.
"""

import asyncio
import collections
import json
import logging
import os
import sys
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError, ApplicationError
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

RUN_COUNT = 5
POLICY = RetryPolicy(timedelta(milliseconds=1), maximum_attempts=2, non_retryable_error_types=["RaftoralOnMaxAttempts:pause"])
effects = collections.defaultdict(list)


def make_activity(name, is_up):
    @activity.defn(name=name)
    async def run():
        if name == "ship" and not is_up():
            raise ApplicationError("the carrier answers 503", type="CarrierDown")
        effects[activity.info().workflow_id].append(name)
        return f"{name} done"

    return run


def step(name):
    return workflow.execute_activity(name, start_to_close_timeout=timedelta(minutes=2), retry_policy=POLICY)


@workflow.defn
class Order:
    @workflow.run
    async def run(self):
        await step("charge")
        try:
            return await step("ship")
        except ActivityError as error:
            await step("refund")
            return error.cause.type


async def main(address, namespace, file):
    logging.disable()  # The activities fail on purpose.
    client = await Client.connect(address, namespace=namespace, runtime=Runtime(telemetry=TelemetryConfig(logging=None)))
    activities = [make_activity(name, lambda: os.path.exists(file)) for name in ("charge", "ship", "refund")]
    async with Worker(client, task_queue="shop", workflows=[Order], activities=activities, workflow_runner=UnsandboxedWorkflowRunner()):
        runs = [await client.start_workflow("Order", id=f"order-{number}", task_queue="shop") for number in range(RUN_COUNT)]
        results = {run.id: await run.result() for run in runs}
    print(json.dumps({name: [effects[name], result] for name, result in results.items()}), flush=True)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
