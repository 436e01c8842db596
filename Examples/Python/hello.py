"""A worker and a client in one program. The workflow sleeps for 10 s: time enough to kill the leader."""

import asyncio

from temporalio import workflow
from temporalio.client import Client
from temporalio.envconfig import ClientConfig
from temporalio.worker import Worker


@workflow.defn
class Hello:
    @workflow.run
    async def run(self, name: str) -> str:
        await asyncio.sleep(10)  # a durable timer
        return f"Hello, {name}!"


async def main() -> None:
    client = await Client.connect(**ClientConfig.load_client_connect_config())
    async with Worker(client, task_queue="hello", workflows=[Hello]):
        run = await client.start_workflow(Hello.run, "Ada", id="hello", task_queue="hello")
        print("started", flush=True)
        print(await run.result())


if __name__ == "__main__":
    asyncio.run(main())
