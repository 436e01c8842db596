"""Namespaces, schedules, limits, deployments, Nexus and jobs in many states: one version stores them, and a later one continues."""

import asyncio
from contextlib import AsyncExitStack
from datetime import timedelta

import nexusrpc.handler
from temporalio import nexus, workflow
from temporalio.api.deployment.v1 import WorkerDeploymentVersion as VersionMessage
from temporalio.api.workflowservice.v1 import (
    DescribeBatchOperationRequest,
    DescribeNamespaceRequest,
    DescribeWorkerDeploymentVersionRequest,
    ListBatchOperationsRequest,
)
from temporalio.client import Client, Schedule, ScheduleActionStartWorkflow, ScheduleSpec
from temporalio.common import Priority, VersioningBehavior, WorkerDeploymentVersion
from temporalio.worker import UnsandboxedWorkflowRunner, Worker, WorkerDeploymentConfig

from compatibility.releases import differences
from compatibility.stored_runs import DECADES, command, double, histories
from support.nodes import PATIENCE

NAMESPACES = ("shop", "bank")


@workflow.defn
class Waits:
    def __init__(self) -> None:
        self.is_released = False

    @workflow.run
    async def run(self) -> str:
        await workflow.wait_condition(lambda: self.is_released)
        version = workflow.info().get_current_deployment_version()
        return version.build_id if version and version.deployment_name else "released"

    @workflow.signal
    def release(self) -> None:
        self.is_released = True


@workflow.defn
class Limited(Waits):
    @workflow.run
    async def run(self) -> str:
        return await super().run()


@workflow.defn
class Calls:
    @workflow.run
    async def run(self, endpoint: str) -> str:
        return await workflow.create_nexus_client(service="Bank", endpoint=endpoint).execute_operation(
            "pay", f"handler-of-{endpoint}"
        )


@nexusrpc.handler.service_handler
class Bank:
    @nexus.workflow_run_operation
    async def pay(self, context: nexus.WorkflowRunOperationContext, name: str) -> nexus.WorkflowHandle[str]:
        return await context.start_workflow(Waits.run, id=name)


def worker(client: Client, queue: str, build: str = "") -> Worker:
    version = WorkerDeploymentConfig(WorkerDeploymentVersion("store", build), True, VersioningBehavior.PINNED) if build else None
    return Worker(
        client,
        task_queue=queue,
        workflows=[Waits, Limited, Calls],
        activities=[double],
        nexus_service_handlers=[Bank()],
        workflow_runner=UnsandboxedWorkflowRunner(),
        deployment_config=version,
    )


async def connect(address: str) -> list[Client]:
    return [await Client.connect(address, namespace=name, identity="compat") for name in NAMESPACES]


async def all_histories(clients: list[Client]) -> dict[str, list]:
    return {run: events for client in clients for run, events in (await histories(client)).items()}


async def until(condition):
    async with asyncio.timeout(PATIENCE):
        while not await condition():
            await asyncio.sleep(0.1)


async def start_all(processes, node):
    """Returns what `finish_all` expects."""

    def in_shop(*words):
        return command(processes, node, *words, "--namespace", "shop")

    async def have_joined():
        ask = ("deployment", "describe", "store", "--namespace", "shop", "--address", node.address)
        return all(build in processes.run(*ask)[1] for build in ("v1", "v2"))

    async def have_settled():
        found = [(await shop.get_workflow_handle(run.id).describe()).raw_description async for run in shop.list_workflows()]
        is_started = any(pending.operation_token for each in found for pending in each.pending_nexus_operations)
        return is_started and not any(each.HasField("pending_workflow_task") for each in found)

    async def has_job_ended():
        [job] = (await shop.workflow_service.list_batch_operations(ListBatchOperationsRequest(namespace="shop"))).operation_info
        return job.HasField("close_time")

    command(processes, node, "namespace", "create", "shop", "--retention", "9000d")
    command(processes, node, "namespace", "create", "bank")
    for endpoint, queue in (("open", "payments"), ("unserved", "later")):
        command(processes, node, "endpoint", "create", endpoint, "--target-namespace", "bank", "--target-task-queue", queue)
    in_shop("limit", "set", "1", "--type", "Limited")
    in_shop("queue", "configure", "later", "--rate", "77", "--weight", "ada=5")
    shop, bank = clients = await connect(node.address)
    async with worker(shop, "orders"), worker(bank, "payments"), worker(shop, "pinned", "v1"), worker(shop, "pinned", "v2"):
        await until(have_joined)
        in_shop("deployment", "set-current", "store", "--build", "v1")
        await shop.start_workflow(Waits.run, id="pinned", task_queue="pinned")
        for name in ("first", "second"):
            await shop.start_workflow(Limited.run, id=name, task_queue="orders")
        for name in ("paused", "batched"):
            await shop.start_workflow(Waits.run, id=name, task_queue="orders")
        for endpoint in ("open", "unserved"):
            await shop.start_workflow(Calls.run, endpoint, id=endpoint, task_queue="orders")
        await shop.execute_activity(double, 21, id="job-done", task_queue="orders", start_to_close_timeout=DECADES)
        await shop.start_activity(
            double,
            4,
            id="job-waits",
            task_queue="later",
            start_to_close_timeout=DECADES,
            priority=Priority(priority_key=1, fairness_key="ada"),
        )
        action = ScheduleActionStartWorkflow(Waits.run, id="leap", task_queue="orders")
        await shop.create_schedule(
            "leap", Schedule(action, ScheduleSpec(cron_expressions=["30 2 29 2 *"], time_zone_name="Europe/Berlin"))
        )
        await until(have_settled)
        in_shop("deployment", "set-current", "store", "--build", "v2")
        in_shop("workflow", "pause", "paused")
        in_shop("batch", "start", "terminate", "--query", "WorkflowId = 'batched'", "--reason", "stored job", "--yes")
        await until(has_job_ended)
    return await all_histories(clients)


async def finish_all(processes, node, expected):
    shop, bank = clients = await connect(node.address)
    handle, found = shop.get_workflow_handle, await all_histories(clients)
    for run, events in expected.items():
        assert not list(differences(found[run][: len(events)], events)), run
    described = await shop.workflow_service.describe_namespace(DescribeNamespaceRequest(namespace="shop"))
    assert described.config.workflow_execution_retention_ttl.ToTimedelta() == timedelta(days=9000), "the retention"
    assert "77" in command(processes, node, "queue", "describe", "later", "--namespace", "shop"), "the rate"
    [listed] = (await shop.workflow_service.list_batch_operations(ListBatchOperationsRequest(namespace="shop"))).operation_info
    job = await shop.workflow_service.describe_batch_operation(
        DescribeBatchOperationRequest(namespace="shop", job_id=listed.job_id)
    )
    assert (job.reason, job.complete_operation_count) == ("stored job", 1), "the batch job"
    due = (await shop.get_schedule_handle("leap").describe()).info.next_action_times[0]
    assert (due.month, due.day, due.hour, due.minute) == (2, 29, 1, 30), f"the schedule is due at {due}"
    assert [run.id async for run in shop.list_workflows("RaftoralWaitsFor IS NOT NULL")] == ["second"], "the limit"
    assert (await handle("paused").describe()).raw_description.workflow_extended_info.HasField("pause_info"), "the pause"
    old = await shop.workflow_service.describe_worker_deployment_version(
        DescribeWorkerDeploymentVersionRequest(
            namespace="shop", deployment_version=VersionMessage(deployment_name="store", build_id="v1")
        )
    )
    assert "DRAINING" in str(old.worker_deployment_version_info.drainage_info), "the drainage"
    async with AsyncExitStack() as running:
        for each in (
            (shop, "orders"),
            (shop, "later"),
            (bank, "payments"),
            (bank, "later"),
            (shop, "pinned", "v1"),
            (shop, "pinned", "v2"),
        ):
            await running.enter_async_context(worker(*each))
        command(processes, node, "workflow", "unpause", "paused", "--namespace", "shop")
        await shop.start_workflow(Waits.run, id="current", task_queue="pinned")
        for name in ("pinned", "current", "first", "second", "paused"):
            await handle(name).signal(Waits.release)
        while (await bank.count_workflows()).count < 2:
            await asyncio.sleep(0.2)
        for name in ("handler-of-open", "handler-of-unserved"):
            await bank.get_workflow_handle(name).signal(Waits.release)
        for name, result in (
            {"pinned": "v1", "current": "v2"} | dict.fromkeys(("first", "second", "paused", "open", "unserved"), "released")
        ).items():
            assert (got := await handle(name).result()) == result, f"{name} gives {got}"
        assert [await shop.get_activity_handle(name).result() for name in ("job-done", "job-waits")] == [42, 8], "the jobs"
