"""Starts and lists workflows that no worker takes."""

import asyncio

from temporalio.client import Client


def start(node, namespace, *ids):
    async def start_all():
        client = await Client.connect(node.address, namespace=namespace)
        for name in ids:
            await client.start_workflow("Waiting", id=name, task_queue="nobody")

    asyncio.run(start_all())


def workflows(node, namespace):
    async def list_all():
        client = await Client.connect(node.address, namespace=namespace)
        return sorted([run.id async for run in client.list_workflows()])

    return asyncio.run(list_all())
