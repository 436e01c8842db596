"""Workers of the SDKs keep running while their token expires and the provider replaces its key."""

import asyncio
import contextlib
import time
from datetime import timedelta

import pytest
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import Worker

from access.jwt_issuer import Issuer, Key, code, outcome
from support import run_options
from support.http_client import handled
from support.nodes import PATIENCE, Program, wait_for
from support.public_api import PATHS


@activity.defn
async def twice(number: int) -> int:
    return 2 * number


@workflow.defn(sandboxed=False)
class Doubles:
    @workflow.run
    async def run(self, number: int) -> int:
        return await workflow.execute_activity(twice, number, start_to_close_timeout=timedelta(seconds=10))


@contextlib.asynccontextmanager
async def python_worker(node, token, _):
    client = await Client.connect(node.address, api_key=token, tls=False)
    async with Worker(client, task_queue="doubles", workflows=[Doubles], activities=[twice]):
        yield lambda token: setattr(client, "api_key", token)


@contextlib.asynccontextmanager
async def go_worker(node, token, folder):
    def renew(token):
        (folder / "next").write_text(token)
        (folder / "next").rename(folder / "token")

    renew(token)
    worker = Program([run_options.value("go-worker"), node.address, "token"], folder)
    try:
        yield renew
        assert worker.is_running, worker.err.text
    finally:
        worker.end()


NEEDS_GO = pytest.mark.skipif(not run_options.value("go-worker"), reason="make release-check PARTS=jwt builds the worker")


@pytest.mark.parametrize("worker", [python_worker, pytest.param(go_worker, marks=NEEDS_GO)])
def test_a_worker_runs_across_the_expiry_of_its_token_and_a_rotation(processes, tmp_path, worker):
    def refusal_count():
        return sum(handled(node, PATHS[method], "UNAUTHENTICATED") for method in ("PollWorkflowTaskQueue", "RespondWorkflowTaskCompleted"))

    async def until(what, condition):
        await asyncio.to_thread(wait_for, what, condition)

    async def story():
        client = await Client.connect(node.address, api_key=issuer.token(), tls=False)

        async def run(number):
            options = {"id": str(number), "task_queue": "doubles", "task_timeout": timedelta(seconds=2)}
            assert await client.execute_workflow("Doubles", number, **options) == 2 * number

        # The worker connects with a key that the node has not seen.
        issuer.keys.append(Key("RS256"))
        async with worker(node, issuer.token(), tmp_path) as renew:
            await run(1)
            short = issuer.token(exp=time.time() + 1)
            renew(short)
            await until("the token expires", lambda: "expired" in outcome(node, short)[1])
            late = asyncio.create_task(run(2))
            await until("the worker is refused", refusal_count)
            renew(old := issuer.token())
            await late

            issuer.keys = [Key()]
            renew(issuer.token(groups=[f"{number:036}" for number in range(100)]))
            client.api_key = issuer.token()
            await run(3)
            await until("the old key is withdrawn", lambda: code(node, old) == "UNAUTHENTICATED")
            await run(4)

    with Issuer() as issuer:
        node = processes.node("--bootstrap", *issuer.flags).wait_until_running()
        wait_for("the keys", lambda: code(node, issuer.token()) == "OK")
        asyncio.run(asyncio.wait_for(story(), PATIENCE))
