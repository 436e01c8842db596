"""Workers that outlive a restore or a recovery use nothing that they have cached of the lost time.

`--with=collector=COMMAND` names a worker of another SDK. It gets an address, and implements `Collect` on the queue `q`.
"""

import asyncio
import shutil
import sys

import pytest
from temporalio.api.workflowservice.v1 import ResetStickyTaskQueueRequest
from temporalio.client import Client

from backups import collector
from backups.collector import seen
from support import run_options
from support.nodes import Program, leader_and_followers, wait_for_voters


async def spread(client, run, known, values):
    """Each signal may go to any worker, so that several cache the run."""
    for count, value in enumerate(values, 1):
        await run.signal("add", value)
        assert await seen(run) == known + values[:count]
        request = ResetStickyTaskQueueRequest(namespace="default", execution={"workflow_id": run.id})
        if count < len(values):
            await client.workflow_service.reset_sticky_task_queue(request)


@pytest.mark.parametrize("way", ["restore", "recover"])
def test_results_and_queries_follow_from_the_history(processes, tmp_path, way):
    def command(*flags):
        code, out, err = processes.run(*flags)
        assert code == 0, out + err

    node = processes.node("--bootstrap", "--data-dir", "old").wait_until_running()
    worker = (run_options.value("collector") or "").split() or [sys.executable, collector.__file__]
    processes.started += [Program([*worker, node.address], tmp_path) for _ in range(3)]

    def keep_state():
        if way == "restore":
            command("backup", "--out", "backup.sqlite", "--address", node.address)
            return node
        node.end()
        shutil.copytree(tmp_path / "old", tmp_path / "new")
        return processes.node("--data-dir", "old", port=node.port).wait_until_running()

    def rewind():
        verb = ["restore", "--from", "backup.sqlite"] if way == "restore" else ["cluster", "recover", "--yes"]
        command(*verb, "--data-dir", "new", "--address", node.address)
        first = processes.node("--data-dir", "new", port=node.port).wait_until_running()
        if way == "restore":
            # The workers reach a leader that has its state from an image, through a follower.
            second = processes.node("--peers", first.address).wait_until_running()
            wait_for_voters(first, 2)
            command("cluster", "transfer-leader", str(second.status().node_id), "--address", first.address)
            assert leader_and_followers([first, second])[0] is second

    async def main():
        client = await Client.connect(node.address)
        runs = [await client.start_workflow("Collect", id=f"w{number}", task_queue="q") for number in range(4)]
        await asyncio.gather(*(spread(client, run, [], ["kept"]) for run in runs))
        old = keep_state()
        await asyncio.gather(*(spread(client, run, ["kept"], ["lost"] * 6) for run in runs))
        old.end()
        rewind()
        for run in runs[:2]:
            assert await seen(run) == ["kept"]
        await asyncio.gather(*(spread(client, run, ["kept"], ["new"] * 10) for run in runs))
        for run in runs:
            await run.signal("add", "end")
            assert await run.result() == ["kept", *["new"] * 10, "end"]
            assert not any(event.HasField("workflow_task_failed_event_attributes") for event in (await run.fetch_history()).events)

    asyncio.run(asyncio.wait_for(main(), 400))
