"""What waits makes progress, seen through a follower by the official SDK and by a worker that is played by hand."""

import asyncio
import uuid
from datetime import timedelta

import grpc
import pytest
from temporalio import activity, workflow
from temporalio.client import Client, WorkflowFailureError, WorkflowQueryFailedError
from temporalio.exceptions import TerminatedError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from support.nodes import PATIENCE, free_port
from support.temporal_player import Player, Refusal, command, payloads


@activity.defn
async def nap() -> None:
    await asyncio.sleep(0.5)


@workflow.defn
class Busy:
    """Always has a workflow task: its local activities last longer than a task may."""

    @workflow.run
    async def run(self) -> None:
        while True:
            await workflow.execute_local_activity(nap, start_to_close_timeout=timedelta(minutes=1))

    @workflow.query
    def echo(self, text: str) -> str:
        return text

    @workflow.query
    def fail(self, text: str) -> None:
        raise ValueError(text)


@workflow.defn
class Oversized:
    @workflow.run
    async def run(self) -> None:
        minute = timedelta(minutes=1)
        await asyncio.gather(*(workflow.execute_activity("pack", "x" * 1_600_000, start_to_close_timeout=minute) for _ in range(3)))


def with_worker(node, definition, body):
    async def main():
        client, name = await Client.connect(node.address), str(uuid.uuid4())
        runner = UnsandboxedWorkflowRunner()
        async with Worker(client, task_queue=name, workflows=[definition], activities=[nap], workflow_runner=runner):
            handle = await client.start_workflow(definition.run, id=name, task_queue=name, task_timeout=timedelta(seconds=5))
            await asyncio.wait_for(body(handle), PATIENCE)

    asyncio.run(main())


@pytest.fixture
def player(cluster, request):
    with grpc.insecure_channel(cluster[2].address) as channel:
        yield Player(channel, request.node.name)


def until_backlog(player, count, kind="WORKFLOW"):
    """The leader counts, and may apply an entry later than the follower that has answered the call."""
    request = {"task_queue": player.queue, "task_queue_type": f"TASK_QUEUE_TYPE_{kind}", "report_stats": True}
    player.until(lambda queue: queue.stats.approximate_backlog_count == count, "DescribeTaskQueue", **request)


def test_a_busy_workflow_answers_many_queries_and_reports_their_failures(cluster):
    async def body(handle):
        texts = [str(number) for number in range(40)]
        assert await asyncio.gather(*(handle.query(Busy.echo, text) for text in texts)) == texts
        with pytest.raises(WorkflowQueryFailedError, match="record 'a.b'"):
            await handle.query(Busy.fail, "record 'a\0b'")
        await handle.terminate()

    with_worker(cluster[2], Busy, body)


def test_a_workflow_whose_commands_fit_no_request_is_terminated_with_the_reason(cluster):
    async def body(handle):
        with pytest.raises(WorkflowFailureError) as failure:
            await handle.result()
        assert isinstance(failure.value.cause, TerminatedError) and "TooLarge" in failure.value.cause.message

    with_worker(cluster[2], Oversized, body)


def test_a_query_that_nobody_waits_for_leaves_its_queue(player):
    player.run()
    query = player.begin("QueryWorkflow", execution=player.execution, query={"query_type": "state"})
    until_backlog(player, 1)
    query.future.cancel()
    until_backlog(player, 0)


def test_activities_that_are_cancelled_paused_or_left_behind_leave_their_queue(player):
    player.run(*(player.schedule(name) for name in "abc"))
    until_backlog(player, 3, "ACTIVITY")
    player.signal()
    player.complete(player.task(), command("request_cancel_activity_task", scheduled_event_id=5))
    until_backlog(player, 2, "ACTIVITY")
    player.call("PauseActivity", execution=player.execution, id="b")
    until_backlog(player, 1, "ACTIVITY")
    player.terminate()
    until_backlog(player, 0, "ACTIVITY")
    until_backlog(player, 0)


def test_a_worker_that_shuts_down_has_its_polls_ended_and_gets_no_further_task(player):
    assert player.call("DescribeNamespace").namespace_info.capabilities.worker_poll_complete_on_shutdown

    def poll(key):
        return player.begin("PollWorkflowTaskQueue", task_queue=player.queue, worker_instance_key=key, identity=key)

    leaving, staying = poll("leaving"), poll("staying")
    player.until(lambda queue: len(queue.pollers) == 2, "DescribeTaskQueue", task_queue=player.queue)
    player.call("ShutdownWorker", task_queue=player.name, worker_instance_key="leaving", identity="leaving")
    player.start()
    assert not leaving.response().task_token and staying.response().task_token
    player.start(workflow_id="next")
    assert not poll("leaving").response().task_token, "a poll that was on its way"
    versioned = {"task_queue": player.queue, "deployment_options": {"worker_versioning_mode": "WORKER_VERSIONING_MODE_VERSIONED"}}
    assert isinstance(player.attempt("PollActivityTaskQueue", worker_instance_key="staying", **versioned), Refusal)
    assert not player.call("PollActivityTaskQueue", worker_instance_key="leaving", **versioned).task_token


def test_a_restored_cluster_takes_the_tokens_from_before_its_backup_and_no_later_ones(processes):
    def report(player, task):
        return player.attempt("RespondActivityTaskCompleted", task_token=task.task_token, result=payloads(1))

    old = processes.node("--bootstrap").wait_until_running()
    with grpc.insecure_channel(old.address) as channel:
        player = Player(channel, "order")
        player.run(player.schedule("a"), player.schedule("b"))
        before = player.activity_task()
        assert processes.run("backup", "--out", "backup.sqlite", "--address", old.address)[0] == 0
        lost = player.activity_task()
    port = free_port()
    assert processes.run("restore", "--from", "backup.sqlite", "--data-dir", "new", "--address", f"127.0.0.1:{port}")[0] == 0
    new = processes.node("--data-dir", "new", port=port).wait_until_running()
    with grpc.insecure_channel(new.address) as channel:
        player = Player(channel, "order")
        again = player.activity_task()
        assert again.activity_id == lost.activity_id
        assert report(player, lost).code == grpc.StatusCode.NOT_FOUND
        assert not any(isinstance(report(player, task), Refusal) for task in (before, again))
