"""Workflows of an official worker in many states: one version of the program starts them, and a later one finishes them."""

import asyncio
import sys
from datetime import timedelta
from unittest import mock

import pytest
from temporalio import activity, workflow
from temporalio.api.workflowservice.v1 import ResetWorkflowExecutionRequest, SignalWorkflowExecutionRequest
from temporalio.client import Client, WorkflowUpdateStage
from temporalio.common import SearchAttributeKey, SearchAttributePair, TypedSearchAttributes, WorkflowIDReusePolicy
from temporalio.exceptions import ApplicationError, WorkflowAlreadyStartedError
from temporalio.worker import Worker

from compatibility.releases import differences

DECADES = timedelta(days=36500)
tokens: list[str] = []


@activity.defn
async def double(n: int) -> int:
    return 2 * n


@activity.defn
async def outside() -> str:
    tokens.append(activity.info().task_token.hex())
    activity.raise_complete_async()


@workflow.defn(sandboxed=False)
class Stored:
    def __init__(self) -> None:
        self.ticks, self.is_released = 0, False

    @workflow.run
    async def run(self, kind: str) -> str:
        value: object = await workflow.execute_activity(double, 21, start_to_close_timeout=DECADES)
        if kind == "failed":
            raise ApplicationError("on purpose")
        if kind == "continued":
            workflow.continue_as_new("waits")
        if kind == "parent":
            value = await workflow.execute_child_workflow(Stored.run, "waits", id="child")
        if kind == "token":
            value = await workflow.execute_activity(outside, start_to_close_timeout=DECADES)
        if kind == "backlog":
            value = await workflow.execute_activity(double, 4, task_queue="later", start_to_close_timeout=DECADES)
        if kind == "waits":
            await workflow.wait_condition(lambda: self.is_released, timeout=DECADES)
            await workflow.wait_condition(workflow.all_handlers_finished)
        return f"{value}/{self.ticks}"

    @workflow.signal
    def tick(self) -> None:
        self.ticks += 1

    @workflow.signal
    def release(self) -> None:
        self.is_released = True

    @workflow.update
    async def slow(self) -> str:
        await workflow.wait_condition(lambda: self.is_released)
        return "updated"


def worker(client: Client, queue: str) -> Worker:
    return Worker(client, task_queue=queue, workflows=[Stored], activities=[double, outside])


def command(processes, node, *words):
    code, out, err = processes.run(*words, "--address", node.address)
    assert code == 0, out + err
    return out


async def tick(client, request_id):
    await client.workflow_service.signal_workflow_execution(SignalWorkflowExecutionRequest(
        namespace="default", workflow_execution={"workflow_id": "waits"}, signal_name="tick", request_id=request_id))


async def histories(client):
    found = {}
    async for run in client.list_workflows():
        history = await client.get_workflow_handle(run.id, run_id=run.run_id).fetch_history()
        found[f"{run.id} {run.run_id}"] = history.to_json_dict()["events"]
    return found


async def settle(client):
    """Waits until the worker of the queue `stored` has nothing left to do."""

    async def is_busy(name):
        found = (await client.get_workflow_handle(name).describe()).raw_description
        info = found.workflow_execution_info
        has_work = any(pending.activity_type.name == "double" and name != "backlog" for pending in found.pending_activities)
        # Event 11 is what a run asks for after its first activity.
        return info.status == 1 and (found.HasField("pending_workflow_task") or has_work or info.history_length < 11)

    while True:
        names = [run.id async for run in client.list_workflows("TaskQueue = 'stored'")]
        if tokens and "child" in names and not any([await is_busy(name) for name in names]):
            return
        await asyncio.sleep(0.05)


async def start_all(processes, node):
    """Returns what `finish_all` expects."""
    tokens.clear()
    client = await Client.connect(node.address, identity="compat")
    customer = TypedSearchAttributes([SearchAttributePair(SearchAttributeKey.for_keyword("Customer"), "Müller")])
    # Stored failures get no names of files.
    with mock.patch.object(sys, "tracebacklimit", 0, create=True):
        async with worker(client, "stored"):
            for kind in ("completed", "failed", "continued", "parent", "token", "backlog", "waits"):
                await client.start_workflow(
                    Stored.run, kind, id=kind, task_queue="stored", memo={"kind": kind}, search_attributes=customer)
            updated, reset, terminated = [
                await client.start_workflow(Stored.run, "waits", id=name, task_queue="stored")
                for name in ("updated", "reset", "terminated")]
            await client.start_workflow(Stored.run, "completed", id="unstarted", task_queue="later")
            await client.start_workflow(Stored.run, "completed", id="cron", task_queue="nobody", cron_schedule="0 0 29 2 *")
            await settle(client)
            await tick(client, "tick-1")
            await tick(client, "tick-2")
            await updated.start_update(Stored.slow, id="update-1", wait_for_stage=WorkflowUpdateStage.ACCEPTED)
            await terminated.terminate()
            await reset.signal(Stored.tick)
            await client.workflow_service.reset_workflow_execution(ResetWorkflowExecutionRequest(
                namespace="default", workflow_execution={"workflow_id": "reset"}, workflow_task_finish_event_id=4,
                request_id="reset-1"))
            await settle(client)
    order = '{"orderID":"1","items":["chair"],"amountCents":100,"waitMilliseconds":3153600000000}'
    command(processes, node, "workflow", "start", "--type", "process_order", "--id", "swift-waits", "--input", order)
    command(processes, node, "workflow", "start", "--type", "fibonacci", "--id", "swift-ended", "--input", '{"n":30}', "--wait")
    command(processes, node, "variable", "put", "color", "blue")
    return {"token": tokens[0], "histories": await histories(client)}


async def finish_all(processes, node, expected):
    client = await Client.connect(node.address)
    handle = client.get_workflow_handle
    found = await histories(client)
    for run, events in expected["histories"].items():
        # A run that goes on adds events.
        assert not list(differences(found[run][:len(events)], events)), run
    listed = {run.id async for run in client.list_workflows("Customer STARTS_WITH 'M'")}
    assert listed >= {"completed", "waits", "continued"}
    assert await (await handle("waits").describe()).memo_value("kind") == "waits"
    assert "blue" in command(processes, node, "variable", "get", "color")
    assert "832040" in command(processes, node, "workflow", "result", "swift-ended")
    assert (await handle("swift-waits").describe()).status.name == "RUNNING"
    with pytest.raises(WorkflowAlreadyStartedError):
        await client.start_workflow(
            Stored.run, "completed", id="completed", task_queue="stored", id_reuse_policy=WorkflowIDReusePolicy.REJECT_DUPLICATE)
    async with worker(client, "stored"), worker(client, "later"):
        await tick(client, "tick-2")
        await client.get_async_activity_handle(task_token=bytes.fromhex(expected["token"])).complete("by token")
        for name in ("waits", "continued", "child", "updated", "reset"):
            await handle(name).signal(Stored.release)
        results = {
            "completed": "42/0", "waits": "42/2", "continued": "42/0", "parent": "42/0/0", "updated": "42/0", "reset": "42/1",
            "token": "by token/0", "backlog": "8/0", "unstarted": "42/0",
        }
        assert {name: await handle(name).result() for name in results} == results
        assert await handle("updated").get_update_handle("update-1").result() == "updated"
