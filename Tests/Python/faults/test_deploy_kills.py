"""Nodes die by kill -9 while a deployment ramps to the next version and back, and its workflows call Nexus operations in another
namespace: no pinned run meets another version, every operation starts one handler, and every result arrives once.

`make stress NAME=kills-deploy` does 2,000 workflows and 20 kills.
"""

import asyncio
import collections
import contextlib
import random
from datetime import timedelta

import nexusrpc.handler
from temporalio import activity, nexus, workflow
from temporalio.api.operatorservice.v1 import CreateNexusEndpointRequest
from temporalio.api.workflowservice.v1 import (
    SetWorkerDeploymentCurrentVersionRequest,
    SetWorkerDeploymentRampingVersionRequest,
)
from temporalio.client import Client
from temporalio.common import VersioningBehavior, WorkerDeploymentVersion, WorkflowIDReusePolicy
from temporalio.exceptions import WorkflowAlreadyStartedError
from temporalio.worker import Worker, WorkerDeploymentConfig

from faults.node_kills import persist
from support import run_options
from support.digests import check_digests
from support.nodes import leader_and_followers
from support.temporal_workload import Balancer

CALLERS = run_options.size(120, full=2_000)
KILLS = run_options.size(3, full=20)
# A build, and the percentage that ramps to it. None makes it current.
ROLLOUT = [("v2", 30), ("v2", 70), ("v2", None), ("v1", 50), ("v1", None)]


@workflow.defn(sandboxed=False)
class Charge:
    @workflow.run
    async def run(self, order: str) -> str:
        # Some results overtake the answer to the start, and some come long after it.
        if order.endswith(("0", "5")):
            await asyncio.sleep(1)
        return workflow.info().run_id


@nexusrpc.handler.service_handler
class Billing:
    @nexus.workflow_run_operation
    async def charge(self, context: nexus.WorkflowRunOperationContext, order: str) -> nexus.WorkflowHandle[str]:
        # The id may be used again, so only the operation's request id keeps a repeated attempt from starting a second run.
        return await context.start_workflow(Charge.run, order, id=order)


@workflow.defn(sandboxed=False)
class Checkout:
    @workflow.run
    async def run(self, order: str) -> list[str]:
        timeout = timedelta(seconds=5)
        before = await workflow.execute_activity("build", start_to_close_timeout=timeout)
        charge = await workflow.create_nexus_client(service="Billing", endpoint="billing").execute_operation("charge", order)
        return [before, await workflow.execute_activity("build", start_to_close_timeout=timeout), charge]


def shop_worker(client, build):
    @activity.defn(name="build")
    async def name_build() -> str:
        return build

    config = WorkerDeploymentConfig(WorkerDeploymentVersion("shop", build), True, VersioningBehavior.PINNED)
    return Worker(
        client, task_queue="shop", identity=build, workflows=[Checkout], activities=[name_build], deployment_config=config
    )


async def route(client, build, percentage):
    fields = {"namespace": "default", "deployment_name": "shop", "build_id": build, "allow_no_pollers": True}
    service = client.workflow_service
    if percentage is None:
        request = SetWorkerDeploymentCurrentVersionRequest(**fields)
        await persist(lambda: service.set_worker_deployment_current_version(request))
    else:
        request = SetWorkerDeploymentRampingVersionRequest(percentage=percentage, **fields)
        await persist(lambda: service.set_worker_deployment_ramping_version(request))


async def check_out(client, order):
    options = {"id": order, "task_queue": "shop", "id_reuse_policy": WorkflowIDReusePolicy.REJECT_DUPLICATE}
    # The answer to the first try may have been lost.
    with contextlib.suppress(WorkflowAlreadyStartedError):
        await persist(lambda: client.start_workflow(Checkout.run, order, **options))
    return await persist(client.get_workflow_handle(order).result)


async def kill(processes, nodes, chance):
    """Two times of three the leader."""
    leader, followers = await asyncio.to_thread(leader_and_followers, nodes)
    place = nodes.index(chance.choice([leader, leader, followers[0]]))
    await asyncio.to_thread(nodes[place].end)
    await asyncio.sleep(chance.uniform(0, 1))
    nodes[place] = processes.node(port=nodes[place].port)
    await asyncio.to_thread(nodes[place].wait_until_running)


async def run_all(processes, nodes, client):
    """The kills and the steps of the rollout are spread evenly over the starts, and happen while workflows are under way."""
    chance, limit, checkouts, killing = random.Random(1), asyncio.Semaphore(40), {}, None
    kills = collections.Counter(CALLERS * (n + 1) // (KILLS + 1) for n in range(KILLS))
    steps = {CALLERS * (n + 1) // (len(ROLLOUT) + 1): step for n, step in enumerate(ROLLOUT)}
    for number in range(CALLERS):
        await limit.acquire()
        checkout = checkouts[f"order-{number}"] = asyncio.create_task(check_out(client, f"order-{number}"))
        checkout.add_done_callback(lambda _: limit.release())
        if number in steps:
            # A version has begun a run before the next step takes its work away.
            await checkout
            await route(client, *steps[number])
        for _ in range(kills[number]):
            await (killing or asyncio.sleep(0))
            killing = asyncio.create_task(kill(processes, nodes, chance))
    await killing
    return {order: await checkout for order, checkout in checkouts.items()}


def attributes(events, kind):
    return [getattr(event, f"{kind}_event_attributes") for event in events if event.HasField(f"{kind}_event_attributes")]


def check_history(order, events, build):
    completed = attributes(events, "workflow_task_completed")
    assert {task.deployment_version.build_id for task in completed} == {build}, order
    # Until its first task is completed, a run is not pinned.
    pinned = [event for event in events if event.event_id >= completed[0].started_event_id]
    starts = attributes(pinned, "workflow_task_started") + attributes(pinned, "activity_task_started")
    assert {start.identity for start in starts} == {build}, order
    for kind in ("scheduled", "started", "completed"):
        assert len(attributes(events, f"nexus_operation_{kind}")) == 1, (order, kind)


def test_kills_while_a_deployment_ramps_and_calls_nexus(processes):
    nodes = processes.cluster(3)
    code, out, err = processes.run("namespace", "create", "billing", "--retention", "24h", "--address", nodes[0].address)
    assert code == 0, out + err

    async def run():
        balancer = Balancer([node.address for node in nodes])
        address = await balancer.start()
        shop, billing = await Client.connect(address), await Client.connect(address, namespace="billing")
        target = {"worker": {"namespace": "billing", "task_queue": "billing"}}
        await shop.operator_service.create_nexus_endpoint(CreateNexusEndpointRequest(spec={"name": "billing", "target": target}))
        await route(shop, "v1", None)
        handler = Worker(billing, task_queue="billing", workflows=[Charge], nexus_service_handlers=[Billing()])
        async with handler, shop_worker(await Client.connect(address), "v1"), shop_worker(await Client.connect(address), "v2"):
            results = await run_all(processes, nodes, shop)

        charges = [(run.id, run.run_id) async for run in billing.list_workflows()]
        assert sorted(charges) == sorted((order, result[2]) for order, result in results.items())
        for order, (before, after, _) in results.items():
            assert before == after, order
            check_history(order, (await shop.get_workflow_handle(order).fetch_history()).events, before)
        balancer.close()
        return collections.Counter(result[0] for result in results.values())

    builds = asyncio.run(run())
    print(f"{CALLERS} workflows, {KILLS} kills: {dict(builds)}")
    assert set(builds) == {"v1", "v2"}
    check_digests(nodes)
