"""Tests of a workflow that lasts a month. Run them with pytest; `raftoral` has to be on PATH."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

from temporalio import activity
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import Worker
from trial import Trial


@asynccontextmanager
async def environment(emails: list[str]) -> AsyncIterator[WorkflowEnvironment]:
    @activity.defn(name="send_email")
    async def record_email(text: str) -> None:
        emails.append(text)

    program = shutil.which("raftoral")
    assert program, "raftoral is not on PATH"
    async with (
        await WorkflowEnvironment.start_time_skipping(test_server_existing_path=program) as env,
        Worker(env.client, task_queue="test", workflows=[Trial], activities=[record_email]),
    ):
        yield env


def test_a_trial_expires() -> None:
    async def scenario() -> None:
        async with environment([]) as env:
            assert await env.client.execute_workflow(Trial.run, id="ada", task_queue="test") == "expired"

    asyncio.run(scenario())


def test_a_customer_subscribes_after_the_reminder() -> None:
    async def scenario() -> None:
        emails: list[str] = []
        async with environment(emails) as env:
            trial = await env.client.start_workflow(Trial.run, id="ada", task_queue="test")
            await env.sleep(timedelta(days=26))
            assert emails == []
            await env.sleep(timedelta(days=2))
            assert emails == ["3 days left"]
            await trial.signal(Trial.subscribe)
            assert await trial.result() == "subscribed"

    asyncio.run(scenario())
