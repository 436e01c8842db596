"""Workers and runs for the tests of the page: one run for each usual cause of being stuck, two that wait normally, two that end.

    page_workload.py ADDRESS        prints "ready", and works until it is killed
"""

import asyncio
import logging
import sys
from contextlib import suppress
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client, WorkflowFailureError
from temporalio.common import RetryPolicy
from temporalio.exceptions import ApplicationError
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

STEP = timedelta(seconds=120)


@activity.defn
async def reserve(item: str) -> str:
    return f"{item} reserved"


@activity.defn
async def charge(cents: int) -> str:
    activity.heartbeat("calling the bank")
    raise ApplicationError("the bank answers 503", type="BankDown")


@workflow.defn
class Shipment:
    @workflow.run
    async def run(self, item: str) -> str:
        await workflow.sleep(0.3, summary="packing")
        return f"{item} shipped"


@workflow.defn
class Order:
    @workflow.run
    async def run(self, item: str) -> str:
        await workflow.execute_activity(reserve, item, start_to_close_timeout=STEP)
        if item == "unicorn":
            raise ApplicationError("nobody sells unicorns", type="UnknownItem")
        return await workflow.execute_child_workflow(Shipment.run, item, id=f"ship-{workflow.info().workflow_id}")


@workflow.defn
class Approval:
    def __init__(self):
        self.answer = None

    @workflow.run
    async def run(self) -> list:
        await workflow.execute_activity(reserve, "desk", start_to_close_timeout=STEP)
        await workflow.wait_condition(lambda: self.answer is not None)
        return self.answer

    @workflow.signal
    def approve(self, name: str, number: int = 0):
        self.answer = [name, number]

    @workflow.query
    def state(self) -> str:
        return "nobody has approved"

    @workflow.update
    def remind(self, name: str) -> str:
        return f"{name} is reminded"


@workflow.defn
class Payment:
    @workflow.run
    async def run(self, name: str, queue: str):
        retries = RetryPolicy(maximum_interval=timedelta(seconds=5))
        await workflow.execute_activity(name, 1_200, task_queue=queue, start_to_close_timeout=STEP, retry_policy=retries)


@workflow.defn
class Renewal:
    @workflow.run
    async def run(self):
        await workflow.sleep(timedelta(days=30), summary="until the next period")


@workflow.defn
class Invoice:
    # Stands for changed code: the first step becomes a timer.
    is_deployed = False

    @workflow.run
    async def run(self):
        if Invoice.is_deployed:
            await workflow.sleep(1)
        await workflow.execute_activity(reserve, "number", start_to_close_timeout=STEP)
        await workflow.sleep(timedelta(days=1))


async def main(address):
    logging.disable()  # The workflows fail on purpose.
    client = await Client.connect(address, runtime=Runtime(telemetry=TelemetryConfig(logging=None)))

    def worker(queue, workflows, cached_count):
        return Worker(
            client, task_queue=queue, workflows=workflows, activities=[reserve, charge], identity=f"{queue}-worker",
            workflow_runner=UnsandboxedWorkflowRunner(), max_cached_workflows=cached_count,
        )

    async def start(kind, name, *arguments, queue="orders"):
        return await client.start_workflow(kind, args=arguments, id=name, task_queue=queue, memo={"customer": "Ada"})

    async with worker("orders", [Order, Shipment, Approval, Payment, Renewal], 100), worker("invoices", [Invoice], 0):
        await start("Order", "no-worker", "tea", queue="exports")
        await start("Order", "misspelt-queue", "tea", queue="ordres")
        await start("Ordr", "misspelt-type", "tea")
        await start("Payment", "failing-activity", "charge", "orders")
        await start("Payment", "misspelt-activity", "chrage", "orders")
        await start("Payment", "no-activity-worker", "charge", "payments")
        await start("Approval", "waits-for-signal")
        await start("Renewal", "long-timer")
        invoice = await start("Invoice", "changed-code", queue="invoices")
        async for event in invoice.fetch_history_events(wait_new_event=True):
            if event.HasField("timer_started_event_attributes"):
                break
        Invoice.is_deployed = True
        await invoice.signal("wake")
        await (await start("Order", "completed", "tea")).result()
        with suppress(WorkflowFailureError):
            await (await start("Order", "failed", "unicorn")).result()
        print("ready", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
