"""The workers that test_workflow_commands.py starts besides those of page_workload.py. Their bank works.

    on_call_workers.py ADDRESS NAMESPACE QUEUE...
"""

import asyncio
import logging
import pathlib
import sys

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import RetryPolicy
from temporalio.exceptions import ApplicationError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from web_ui.page_workload import STEP, Approval, Order, Shipment, reserve

TWICE = RetryPolicy(maximum_attempts=2, initial_interval=STEP / 1000)


@activity.defn
async def charge(cents: int) -> str:
    return f"{cents} charged"


@activity.defn
async def record(step: str) -> None:
    """Fails while a file with the name of the step exists."""
    if pathlib.Path(step).exists():
        raise ApplicationError("the card is declined", type="Declined")
    log = pathlib.Path(f"{activity.info().workflow_id}.steps")
    log.touch()
    log.write_text(f"{log.read_text()}{step}\n")


@workflow.defn
class Checkout:
    @workflow.run
    async def run(self) -> str:
        for step in ("pack", "pay"):
            await workflow.execute_activity(record, step, start_to_close_timeout=STEP, retry_policy=TWICE)
        return "paid"


async def main(address, namespace, *queues):
    logging.disable()
    client = await Client.connect(address, namespace=namespace)
    code = {"workflows": [Approval, Checkout, Order, Shipment], "activities": [reserve, charge, record]}
    await asyncio.gather(*(Worker(client, task_queue=name, workflow_runner=UnsandboxedWorkflowRunner(), **code).run() for name in queues))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
