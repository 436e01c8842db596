"""An ordinary Temporal worker: an order is approved by a signal, then paid.

TEMPORAL_ADDRESS names the cluster, as for all official SDKs: TEMPORAL_ADDRESS=127.0.0.1:5001 python worker.py
"""

import asyncio
import os
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.envconfig import ClientConfig
from temporalio.service import DnsLoadBalancingConfig, KeepAliveConfig
from temporalio.worker import Worker

TASK_QUEUE = "orders"
REMINDER_COUNT_MAX = 3


@dataclass
class Order:
    item: str
    cents: int
    approval_seconds: float
    """How long the order waits for an approval before each reminder."""


@activity.defn
def pay(order: Order) -> str:
    """An activity may run more than once: the worker may end after the payment and before it reports it.
    The run and the activity's id are the same for each attempt, so the provider recognizes a repetition by them."""
    info = activity.info()
    return charge(f"{info.workflow_run_id}/{info.activity_id}", order.cents)


def charge(idempotency_key: str, cents: int) -> str:
    """Stands for a payment provider: charges once for each key."""
    with closing(sqlite3.connect(os.environ.get("PAYMENTS", "payments.sqlite"))) as payments, payments:
        payments.execute("CREATE TABLE IF NOT EXISTS payments (key TEXT PRIMARY KEY, cents INTEGER)")
        payments.execute("INSERT OR IGNORE INTO payments VALUES (?, ?)", (idempotency_key, cents))
    return f"{cents / 100:.2f} paid"


@activity.defn
def remind(item: str) -> None:
    activity.logger.info("somebody should approve the order: %s", item)


@workflow.defn(name="order")
class OrderWorkflow:
    def __init__(self) -> None:
        self.approver = ""
        self.reminder_count = 0

    @workflow.run
    async def run(self, order: Order) -> str:
        while not self.approver:
            try:
                # A durable timer: it continues on any node and any worker.
                await workflow.wait_condition(lambda: self.approver != "", timeout=order.approval_seconds)
            except TimeoutError:
                if self.reminder_count == REMINDER_COUNT_MAX:
                    return f"{order.item}: nobody approved the order"
                await workflow.execute_activity(remind, order.item, start_to_close_timeout=timedelta(seconds=10))
                self.reminder_count += 1
        payment = await workflow.execute_activity(pay, order, start_to_close_timeout=timedelta(seconds=10))
        return f"{order.item}: approved by {self.approver}, {payment}"

    @workflow.signal
    def approve(self, name: str) -> None:
        self.approver = name

    @workflow.query
    def reminders(self) -> int:
        return self.reminder_count


async def connect() -> Client:
    options = ClientConfig.load_client_connect_config()
    options.setdefault("target_host", "127.0.0.1:5001")
    # Use all nodes of a DNS name, and leave one that answers no ping.
    pings = KeepAliveConfig(interval_millis=10_000, timeout_millis=5_000)
    return await Client.connect(**options, dns_load_balancing_config=DnsLoadBalancingConfig(), keep_alive_config=pings)


async def main() -> None:
    worker = Worker(
        await connect(),
        task_queue=TASK_QUEUE,
        workflows=[OrderWorkflow],
        activities=[pay, remind],
        activity_executor=ThreadPoolExecutor(10),
    )
    print(f"waiting for tasks in the queue {TASK_QUEUE}", flush=True)
    await worker.run()


if __name__ == "__main__":
    asyncio.run(main())
