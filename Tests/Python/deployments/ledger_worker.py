"""ledger_worker.py ADDRESSES FOLDER: starts a durable function and a Temporal workflow twice a second, until FOLDER/stop exists.

Each acknowledged start must complete with its result and both effects. The first run of each kind waits for a signal that comes
after the stop, so it spans all that happens meanwhile. FOLDER/progress counts the runs that have had their last effect.
"""

import asyncio
import collections
import itertools
import json
import os
import sys
import time
import uuid
from datetime import timedelta
from pathlib import Path

import raftoral
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.exceptions import WorkflowAlreadyStartedError
from temporalio.service import DnsLoadBalancingConfig, KeepAliveConfig, TLSConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

RUN_COUNT_MAX = 5000
RESULT_SECONDS_MAX = 300
ADDRESSES, FOLDER = sys.argv[1], Path(sys.argv[2])
# No worker gets the tasks of an earlier one, whose start may have been unacknowledged.
QUEUE = f"ledger-{uuid.uuid4().hex[:8]}"
app, effects, times = raftoral.App(QUEUE), collections.Counter(), collections.defaultdict(list)


@activity.defn
async def book(entry: str) -> str:
    effects[entry] += 1
    times[entry.split("-")[0]].append(time.monotonic())
    return entry


@app.function
async def order(ctx: raftoral.Context, name: str) -> str:
    await ctx.step(book, f"{name}/a")
    await (ctx.receive("finish", bool) if name.endswith("-first") else ctx.sleep(2))
    return await ctx.step(book, f"{name}/b")


@workflow.defn
class Order:
    may_finish = False

    @workflow.signal
    def finish(self, value: bool) -> None:
        self.may_finish = value

    @workflow.run
    async def run(self, name: str) -> str:
        await workflow.execute_activity(book, f"{name}/a", start_to_close_timeout=timedelta(seconds=10))
        await (workflow.wait_condition(lambda: self.may_finish) if name.endswith("-first") else asyncio.sleep(2))
        return await workflow.execute_activity(book, f"{name}/b", start_to_close_timeout=timedelta(seconds=10))


async def drive(kind, start):
    """Prints a summary, and returns the mistakes."""
    first = f"{kind}-{QUEUE}-first"
    runs, errors, mistakes = {first: await start(first)}, collections.Counter(), []
    while not effects[f"{first}/a"]:
        await asyncio.sleep(0.1)
    for number in range(RUN_COUNT_MAX):
        if (FOLDER / "stop").exists():
            break
        name = f"{kind}-{QUEUE}-{number}"
        try:
            runs[name] = await start(name)
        except WorkflowAlreadyStartedError:
            mistakes.append(f"{name}: its own start is reported as a duplicate")
        except Exception as error:  # noqa: BLE001 - Any start may fail during a fault.
            errors[str(error)[:90]] += 1
        await asyncio.sleep(0.5)
    pause = max(later - earlier for earlier, later in itertools.pairwise(times[kind]))
    await runs[first].signal("finish", True)
    async with asyncio.timeout(RESULT_SECONDS_MAX):
        for name, run in runs.items():
            result = await run.result()
            if result != f"{name}/b" or not effects[f"{name}/a"] or not effects[result]:
                mistakes.append(f"{name}: the result is {result!r}, after {effects[f'{name}/a']} and {effects[f'{name}/b']} effects")
    repeated = sum(count > 1 for entry, count in effects.items() if entry.startswith(kind))
    print(f"ledger: {kind}: {len(runs)} acknowledged, {len(mistakes)} wrong, {repeated} attempts repeated, "
          f"longest pause {pause:.1f} s, failed starts {dict(errors)}", *mistakes, sep="\n", flush=True)
    return mistakes


async def report_progress():
    while not (FOLDER / "abort").exists():
        counts = {kind: sum(entry.startswith(kind) and entry.endswith("/b") for entry in effects) for kind in ("function", "temporal")}
        (FOLDER / "next").write_text(json.dumps(counts))
        (FOLDER / "next").replace(FOLDER / "progress")
        await asyncio.sleep(0.5)
    os._exit(1)


async def main():
    reporting = asyncio.create_task(report_progress())
    ca, token = os.environ.get("RAFTORAL_TLS_CA"), os.environ.get("RAFTORAL_TOKEN_FILE")
    client = await Client.connect(
        ADDRESSES.split(",")[0], tls=TLSConfig(server_root_ca_cert=Path(ca).read_bytes()) if ca else False,
        api_key=token and Path(token).read_text().strip(),
        dns_load_balancing_config=DnsLoadBalancingConfig(), keep_alive_config=KeepAliveConfig(10_000, 5_000))
    worker = Worker(client, task_queue=f"{QUEUE}-orders", workflows=[Order], activities=[book], workflow_runner=UnsandboxedWorkflowRunner())
    async with app.serve(ADDRESSES, token_file=token), worker:
        mistakes = await asyncio.gather(
            drive("function", lambda name: order.options(id=name).start(name)),
            drive("temporal", lambda name: client.start_workflow(Order.run, name, id=name, task_queue=worker.task_queue)))
        reporting.cancel()
        # An orderly stop would wait for polls on connections to nodes that are gone.
        os._exit(any(mistakes))


asyncio.run(main())
