"""How long the node's page takes to open a history of 50,000 events, in headless Chromium."""

from __future__ import annotations

import asyncio
import pathlib
import shutil
import statistics
import tempfile
import time
from datetime import timedelta

from harness.measure import PROGRAMS, print_circumstances, table
from harness.nodes import Node
from playwright.async_api import async_playwright
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

EVENT_COUNT = 50_000
ROUND_COUNT = 5


@activity.defn
async def resize(number: int) -> str:
    return f"picture-{number}.png"


@workflow.defn
class Album:
    @workflow.run
    async def run(self, event_count: int) -> None:
        while workflow.info().get_current_history_length() < event_count:
            limit = timedelta(minutes=10)
            await asyncio.gather(*(workflow.execute_activity(resize, n, start_to_close_timeout=limit) for n in range(100)))


async def open_history(address: str, event_count: int = EVENT_COUNT) -> tuple[float, float]:
    """Median seconds from entering the address of a run until its first steps are painted, and until all are."""
    client = await Client.connect(address)
    async with Worker(client, task_queue="albums", workflows=[Album], activities=[resize], workflow_runner=UnsandboxedWorkflowRunner()):
        await client.execute_workflow(Album.run, event_count, id="album", task_queue="albums", task_timeout=timedelta(minutes=2))
    seconds: dict[str, list[float]] = {".step": [], ".step [title=completed]": []}
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--disable-background-networking"])
        for _ in range(ROUND_COUNT):
            page = await browser.new_page()
            began = time.monotonic()
            await page.goto(f"http://{address}/#/run?id=album", wait_until="commit")
            for selector, times in seconds.items():
                await page.wait_for_function("(selector) => document.querySelector(selector)", arg=selector, timeout=120_000)
                times.append(time.monotonic() - began)
            await page.close()
        await browser.close()
    first, whole = map(statistics.median, seconds.values())
    return first, whole


def main() -> None:
    print_circumstances(f"the page of a run with {EVENT_COUNT:,} events")
    with tempfile.TemporaryDirectory() as folder, Node(PROGRAMS / "raftoral", pathlib.Path(folder, "data"), "--bootstrap") as node:
        first, whole = asyncio.run(open_history(node.address))
    table(["shown", "seconds"], [["the first steps", f"{first:.2f}"], ["all steps", f"{whole:.2f}"]])


if __name__ == "__main__":
    main()
