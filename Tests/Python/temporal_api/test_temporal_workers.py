"""Workers of the official SDK report themselves, and any node lists them."""

import asyncio
from datetime import timedelta

import pytest
from temporalio import activity
from temporalio.api.enums.v1 import WorkerStatus
from temporalio.api.workflowservice.v1 import (
    CountWorkersRequest,
    DescribeWorkerRequest,
    ListWorkersRequest,
    ShutdownWorkerRequest,
)
from temporalio.client import Client
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.service import RPCError
from temporalio.worker import Worker

from support.nodes import PATIENCE, leader_and_followers


@activity.defn
async def nothing():
    pass


def test_workers_are_listed_until_they_have_shut_down(processes):
    _, (one, other) = leader_and_followers(processes.cluster(3))
    runtime = Runtime(telemetry=TelemetryConfig(), worker_heartbeat_interval=timedelta(seconds=1))

    async def body():
        service = (await Client.connect(other.address)).workflow_service

        async def listed(**request):
            return await service.list_workers(ListWorkersRequest(namespace="default", **request))

        async def worker(queue):
            client = await Client.connect(one.address, runtime=runtime)
            return Worker(client, task_queue=queue, activities=[nothing], identity=f"of {queue}")

        async with await worker("a"), await worker("b"):
            while len((await listed()).workers) < 2:
                await asyncio.sleep(0.1)
            assert (await service.count_workers(CountWorkersRequest(namespace="default"))).count == 2
            first = await listed(page_size=1)
            second = await listed(page_size=1, next_page_token=first.next_page_token)
            assert sorted(found.task_queue for found in [*first.workers, *second.workers]) == ["a", "b"]
            assert not second.next_page_token
            (found,) = (await listed(query="TaskQueue = 'b' AND StartTime > '2020-01-01T00:00:00Z'")).workers
            assert found.worker_identity == "of b"
            request = DescribeWorkerRequest(namespace="default", worker_instance_key=found.worker_instance_key)
            assert (await service.describe_worker(request)).worker_info.worker_heartbeat.HasField("activity_task_slots_info")
        last = (await service.describe_worker(request)).worker_info.worker_heartbeat
        assert last.status == WorkerStatus.WORKER_STATUS_SHUTTING_DOWN
        last.status = WorkerStatus.WORKER_STATUS_SHUTDOWN
        await service.shutdown_worker(ShutdownWorkerRequest(namespace="default", worker_heartbeat=last))
        with pytest.raises(RPCError, match="has sent no heartbeat lately"):
            await service.describe_worker(request)

    asyncio.run(asyncio.wait_for(body(), PATIENCE))
