"""An order workflow, its activities, and the worker that runs them."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.exceptions import ApplicationError
from temporalio.worker import Worker

CARRIERS = {"US": "UPS", "DE": "DHL"}
TIMEOUT = timedelta(seconds=10)


@dataclass
class Parcel:
    country: str
    kilos: int


def record(action: str) -> None:
    """Stands in for a payment provider and a mail server."""
    with open("shop.log", "a") as log:
        print(activity.info().workflow_id, action, file=log)


@activity.defn
async def charge() -> None:
    record("charged")


@activity.defn
async def refund() -> None:
    record("refunded")


@activity.defn
async def send_receipt() -> None:
    record("receipt sent")


@activity.defn
async def ship(parcel: Parcel) -> str:
    if parcel.kilos > 30:
        raise ApplicationError("no carrier takes over 30 kg", type="TooHeavy", non_retryable=True)
    return f"shipped by {CARRIERS[parcel.country]}"


@workflow.defn
class Order:
    def __init__(self) -> None:
        self.is_packed = False

    @workflow.run
    async def run(self, parcel: Parcel) -> str:
        await workflow.execute_activity(charge, start_to_close_timeout=TIMEOUT)
        try:
            await workflow.wait_condition(lambda: self.is_packed, timeout=timedelta(days=30))
        except TimeoutError:
            await workflow.execute_activity(refund, start_to_close_timeout=TIMEOUT)
            return "refunded"
        return await workflow.execute_activity(ship, parcel, start_to_close_timeout=TIMEOUT)

    @workflow.signal
    def packed(self) -> None:
        self.is_packed = True

    @workflow.query
    def stage(self) -> str:
        return "packed" if self.is_packed else "not packed yet"


def shop_worker(client: Client) -> Worker:
    return Worker(client, task_queue="shop", workflows=[Order], activities=[charge, refund, send_receipt, ship])


async def main() -> None:
    async with shop_worker(await Client.connect("127.0.0.1:7233")):
        print("The worker is running. Press Ctrl+C to stop it.", flush=True)
        await asyncio.Future()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main())
