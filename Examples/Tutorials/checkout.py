"""The caller: a worker in the namespace shop."""

import asyncio
from contextlib import suppress
from datetime import timedelta

from payments import Bill, Payments
from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import Worker


@workflow.defn
class Checkout:
    @workflow.run
    async def run(self, cents: int) -> str:
        payments = workflow.create_nexus_client(service=Payments, endpoint="payments")
        bill = Bill(workflow.info().workflow_id, cents)
        bill.cents += await payments.execute_operation(Payments.fee, bill, schedule_to_close_timeout=timedelta(hours=1))
        return await payments.execute_operation(Payments.collect, bill, schedule_to_close_timeout=timedelta(days=14))


async def main() -> None:
    client = await Client.connect("127.0.0.1:7233", namespace="shop")
    async with Worker(client, task_queue="checkout", workflows=[Checkout]):
        print("The worker is running. Press Ctrl+C to stop it.", flush=True)
        await asyncio.Future()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main())
