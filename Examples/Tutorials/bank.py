"""The handler: a worker in the namespace bank."""

import asyncio
from contextlib import suppress

from nexusrpc.handler import StartOperationContext, service_handler, sync_operation
from payments import Bill, Payments
from temporalio import nexus, workflow
from temporalio.client import Client
from temporalio.worker import Worker


@workflow.defn
class Collect:
    def __init__(self) -> None:
        self.is_paid = False

    @workflow.run
    async def run(self, bill: Bill) -> str:
        await workflow.wait_condition(lambda: self.is_paid)
        return f"collected {bill.cents} cents"

    @workflow.signal
    def paid(self) -> None:
        self.is_paid = True


@service_handler(service=Payments)
class PaymentsHandler:
    @sync_operation
    async def fee(self, context: StartOperationContext, bill: Bill) -> int:
        return bill.cents * 2 // 100

    @nexus.workflow_run_operation
    async def collect(self, context: nexus.WorkflowRunOperationContext, bill: Bill) -> nexus.WorkflowHandle[str]:
        # The id depends only on the input, so a retried request finds the same workflow.
        return await context.start_workflow(Collect.run, bill, id=f"collect-{bill.order}")


async def main() -> None:
    client = await Client.connect("127.0.0.1:7233", namespace="bank")
    async with Worker(client, task_queue="payments", workflows=[Collect], nexus_service_handlers=[PaymentsHandler()]):
        print("The worker is running. Press Ctrl+C to stop it.", flush=True)
        await asyncio.Future()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main())
