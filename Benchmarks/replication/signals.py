"""`make bench NAME=signals`: a workflow sends 500 signals to another one, in one group and across two shards of three nodes each.

Exits with 1 if the shards take more than twice as long."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import pathlib
import statistics
import sys
import tempfile
import time

from harness.measure import ROOT, isolate, print_circumstances, table
from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from replication.scale import start

SIGNAL_COUNT = 500
ROUND_COUNT = 9
RATIO_MAX = 2


@workflow.defn
class Receiver:
    def __init__(self) -> None:
        self.numbers: list[int] = []

    @workflow.signal
    def take(self, number: int) -> None:
        self.numbers.append(number)

    @workflow.run
    async def run(self) -> list[int]:
        await workflow.wait_condition(lambda: len(self.numbers) >= SIGNAL_COUNT)
        return self.numbers


@workflow.defn
class Sender:
    @workflow.run
    async def run(self, receiver: str) -> None:
        handle = workflow.get_external_workflow_handle(receiver)
        await asyncio.gather(*[handle.signal("take", number) for number in range(SIGNAL_COUNT)])


def half_of(workflow_id: str) -> int:
    """The top bit of `StableHash.workflow` in the namespace `shop`: FNV-1a, then SplitMix64."""
    value, mask = 0xCBF29CE484222325, (1 << 64) - 1
    for byte in f"shop\0{workflow_id}".encode():
        value = (value ^ byte) * 0x100000001B3 & mask
    value = value + 0x9E3779B97F4A7C15 & mask
    for shift, factor in (30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB):
        value = (value ^ value >> shift) * factor & mask
    return value >> 63


async def send(address: str, namespace: str) -> float:
    client = await Client.connect(address, namespace=namespace)
    ids = [next(f"w{number}" for number in itertools.count() if half_of(f"w{number}") == half) for half in (0, 1)]
    async with Worker(client, task_queue="q", workflows=[Sender, Receiver], workflow_runner=UnsandboxedWorkflowRunner()):
        receiver = await client.start_workflow(Receiver.run, id=ids[1], task_queue="q")
        await asyncio.sleep(0.5)
        began = time.monotonic()
        await client.execute_workflow(Sender.run, ids[1], id=ids[0], task_queue="q")
        if await receiver.result() != list(range(SIGNAL_COUNT)):
            sys.exit(f"the signals in {namespace} have not arrived once and in order")
        return time.monotonic() - began


def main() -> int:
    isolate()
    print_circumstances("Signals")
    (ROOT / ".build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="signals-", dir=ROOT / ".build") as folder, contextlib.ExitStack() as stack:
        address = start(pathlib.Path(folder), 2, stack)[0].address
        rounds = [[asyncio.run(send(address, namespace)) for namespace in ("default", "shop")] for _ in range(ROUND_COUNT)]
    one, two = (statistics.median(times) for times in zip(*rounds))
    table(["one group, ms", "two shards, ms", "ratio"], [[f"{one * 1e3:.0f}", f"{two * 1e3:.0f}", f"{two / one:.2f}"]])
    return int(two / one > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
