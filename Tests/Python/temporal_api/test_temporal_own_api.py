"""`raftoral workflow` finds the workflows of Temporal's workers."""

import asyncio
from datetime import timedelta

import pytest
from temporalio import workflow
from temporalio.client import Client, WorkflowFailureError
from temporalio.exceptions import ApplicationError, TerminatedError
from temporalio.worker import Worker


@workflow.defn(sandboxed=False)
class Countdown:
    @workflow.run
    async def run(self, left: int) -> dict:
        if left < 0:
            raise ApplicationError("below zero")
        if left > 0:
            workflow.continue_as_new(left - 1)
        return {"lift": "off"}


@workflow.defn(sandboxed=False)
class Unattended:
    @workflow.run
    async def run(self) -> None:
        await workflow.execute_activity("pack", task_queue="nobody", start_to_close_timeout=timedelta(hours=1))


@pytest.fixture
def use(processes):
    """Runs a coroutine with a client, and a function that runs `raftoral workflow`."""
    node = processes.node("--bootstrap").wait_until_running()

    async def command(*arguments):
        code, out, err = await asyncio.to_thread(processes.run, "workflow", *arguments, "--address", node.address)
        return code, out + err

    async def connected(body):
        client = await Client.connect(node.address)
        async with Worker(client, task_queue="q", workflows=[Countdown, Unattended]):
            await body(client, command)

    return lambda body: asyncio.run(asyncio.wait_for(connected(body), 300))


def test_the_result_is_that_of_the_last_run(use):
    async def body(client, command):
        # Each run lasts at least a second.
        await client.start_workflow(Countdown.run, 3, id="rocket", task_queue="q")
        code, printed = await command("result", "rocket")
        assert code == 0 and '"lift":"off"' in printed.replace(" ", ""), printed
        await client.start_workflow(Countdown.run, -1, id="dud", task_queue="q")
        code, printed = await command("result", "dud")
        assert code != 0 and "below zero" in printed, printed
        code, printed = await command("list", "--type", "Countdown", "--status", "failed")
        assert code == 0 and "dud" in printed and "rocket" not in printed, printed

    use(body)


def test_a_workflow_is_described_and_terminated(use):
    async def body(client, command):
        handle = await client.start_workflow(Unattended.run, id="parcel", task_queue="q")
        while not (await handle.describe()).raw_description.pending_activities:
            await asyncio.sleep(0.05)
        code, printed = await command("describe", "parcel")
        assert code == 0 and all(word in printed for word in ("Unattended", "running", "pack")), printed
        code, printed = await command("terminate", "parcel", "--reason", "the shop is closed")
        assert code == 0, printed
        with pytest.raises(WorkflowFailureError) as caught:
            await handle.result()
        assert isinstance(caught.value.cause, TerminatedError) and caught.value.cause.message == "the shop is closed"
        code, printed = await command("describe", "parcel")
        assert code == 0 and "terminated" in printed and "the shop is closed" in printed, printed

    use(body)
