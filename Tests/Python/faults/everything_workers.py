"""The workflows and workers of test_everything.py."""

import asyncio
import collections
import contextlib
from datetime import timedelta

import nexusrpc.handler
from temporalio import activity, common, nexus, workflow
from temporalio.client import Client
from temporalio.exceptions import ActivityError
from temporalio.runtime import LoggingConfig, Runtime, TelemetryConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker, WorkerDeploymentConfig

from support.nodes import PATIENCE

CUSTOMER = common.SearchAttributeKey.for_keyword("Customer")
BRIEF = {
    "start_to_close_timeout": timedelta(seconds=8),
    "retry_policy": common.RetryPolicy(maximum_interval=timedelta(seconds=1)),
}


def activities(build, on_single_attempt):
    @activity.defn(name="double")
    async def double(number: int) -> int:
        await asyncio.sleep(0.05)
        return 2 * number

    @activity.defn(name="once")
    async def once() -> None:
        on_single_attempt(activity.info())

    @activity.defn(name="build")
    async def name() -> str:
        return build

    @activity.defn(name="large")
    async def large() -> str:
        return "x" * 140_000

    return [double, once, name, large]


@workflow.defn
class Handler:
    """Behind the Nexus endpoint, in another namespace."""

    @workflow.run
    async def run(self, job: dict) -> int:
        if not job.get("continued"):
            workflow.continue_as_new({**job, "continued": True})
        await workflow.sleep(job["seconds"])
        return await workflow.execute_activity("double", job["number"], **BRIEF)


@nexusrpc.handler.service_handler
class Service:
    @nexus.workflow_run_operation
    async def double(self, context: nexus.WorkflowRunOperationContext, job: dict) -> nexus.WorkflowHandle[int]:
        return await context.start_workflow(Handler.run, job, id="handler-" + context.request_id)


async def far_double(number, seconds=0.1):
    return await workflow.create_nexus_client(service="Service", endpoint="far").execute_operation(
        "double", {"number": number, "seconds": seconds}
    )


@workflow.defn
class Limited:
    """At most 12 run at once, and 5 for each customer."""

    @workflow.run
    async def run(self, number: int) -> int:
        with contextlib.suppress(ActivityError):
            await workflow.execute_activity(
                "once", start_to_close_timeout=timedelta(seconds=5), retry_policy=common.RetryPolicy(maximum_attempts=1)
            )
        return await far_double(await workflow.execute_activity("double", number, task_queue="narrow", **BRIEF))


@workflow.defn
class Family:
    """Collects numbers from signals and updates, continues as new, and has children and an operation work on them."""

    def __init__(self):
        self.numbers, self.is_released = [], False

    @workflow.run
    async def run(self, plan: dict) -> list:
        if plan.get("large"):
            await workflow.execute_activity("large", **BRIEF)
        attributes = lambda n: common.TypedSearchAttributes([common.SearchAttributePair(CUSTOMER, "abc"[n % 3])])
        work = [asyncio.ensure_future(far_double(plan["far"], 3))] if plan.get("far") else []
        for number in plan.get("children", []):
            work.append(
                await workflow.start_child_workflow(
                    Limited.run, number, id=f"{workflow.info().workflow_id}-{number}", search_attributes=attributes(number)
                )
            )
        await workflow.wait_condition(lambda: self.is_released)
        results = sorted(plan.get("before", []) + [await part for part in work] + self.numbers)
        if plan.get("continues"):
            workflow.continue_as_new({"before": results, "is_last": True})
        return results

    @workflow.signal
    def add(self, number: int):
        self.numbers.append(number)

    @workflow.signal
    def release(self, _: int):
        self.is_released = True

    @workflow.update
    def put(self, number: int) -> int:
        self.numbers.append(number)
        return -number


@workflow.defn
class Tick:
    @workflow.run
    async def run(self) -> int:
        return await workflow.execute_child_workflow(Limited.run, 1)


@workflow.defn
class Pinned:
    @workflow.run
    async def run(self, builds: list) -> list:
        builds.append(await workflow.execute_activity("build", **BRIEF))
        await workflow.sleep(1)
        if len(builds) == 1:
            builds += await workflow.execute_child_workflow(Pinned.run, ["", "", ""])
            workflow.continue_as_new(builds)
        return [build for build in builds if build]


class Workers:
    """Each worker knows one node, and waits while that is away."""

    def __init__(self, cluster):
        self.cluster, self.workers, self.tasks = cluster, [], []
        self.runtime = Runtime(telemetry=TelemetryConfig(logging=LoggingConfig(filter="off")))
        # How often each activity with one attempt has run. A restore may repeat it once.
        self.single_attempts = collections.Counter()

    def count(self, info):
        self.single_attempts[info.workflow_run_id, info.activity_id, self.cluster.restore_count] += 1

    async def add(self, node, namespace, queue, build="", **options):
        if build:
            version = common.WorkerDeploymentVersion("d", build)
            options["deployment_config"] = WorkerDeploymentConfig(version, True, common.VersioningBehavior.PINNED)
        client = await Client.connect(node.address, namespace=namespace, runtime=self.runtime)
        worker = Worker(
            client,
            task_queue=queue,
            activities=activities(build, self.count),
            workflow_runner=UnsandboxedWorkflowRunner(),
            debug_mode=True,
            sticky_queue_schedule_to_start_timeout=timedelta(seconds=2),
            **options,
        )
        self.workers.append(worker)
        self.tasks.append(asyncio.create_task(worker.run()))

    async def start(self):
        nodes = self.cluster.nodes
        for node in nodes[:2]:
            await self.add(node, "default", "main", workflows=[Family, Limited, Tick])
        for node in nodes[1:]:
            await self.add(node, "far", "main", workflows=[Handler], nexus_service_handlers=[Service()])
        await self.add(nodes[2], "default", "narrow")
        for node, build in zip(nodes[::2], "12"):
            await self.add(node, "default", "versioned", build, workflows=[Pinned])

    async def stop(self):
        await asyncio.wait_for(asyncio.gather(*(worker.shutdown() for worker in self.workers)), PATIENCE)
