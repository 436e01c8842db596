"""Limits on what runs at once, rates and priorities, as operators and ordinary workers meet them."""

import asyncio
import collections
import json
import random
import threading
import time
from datetime import timedelta

import grpc
import pytest
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import Priority, SearchAttributeKey, SearchAttributePair, TypedSearchAttributes
from temporalio.worker import Worker

from faults.node_kills import kill_nodes, persist
from support.digests import check_digests
from support.many_runs import LoadedNode
from support.nodes import wait_for
from support.overlaps import most_at_once
from support.temporal_player import Player, payload
from support.temporal_workload import Balancer

WAITING = "RaftoralWaitsFor IS NOT NULL"
RUN_COUNT = 90


@pytest.fixture
def loaded(processes):
    return LoadedNode(processes)


def limits(loaded):
    found = json.loads(loaded.command("limit", "list", "--output", "json"))["limits"]
    return [(each["limit"], each["running"], each["waiting"]) for each in found]


def test_a_new_limit_counts_the_runs_before_it_and_shows_what_waits(loaded):
    player = loaded.player

    def start(name, customer):
        player.start(workflow_id=name, search_attributes={"indexed_fields": {"Customer": payload(customer)}})

    start("old", "ada")
    assert "for each Customer: at most 1" in loaded.command("limit", "set", 1, "--type", "Order", "--per", "Customer")
    start("same", "ada")
    start("other", "bob")
    wait_for("the other customer's run begins", lambda: limits(loaded) == [(1, 2, 1)])
    loaded.restart()
    assert [run.execution.workflow_id for run in player.call("ListWorkflowExecutions", query=WAITING).executions] == ["same"]
    assert "waits for the limit of Order for Customer = ada" in loaded.command("workflow", "describe", "same")
    assert {task.workflow_execution.workflow_id for task in loaded.tasks(2)} == {"old", "other"}
    player.terminate(workflow_execution={"workflow_id": "old"})
    assert player.task().workflow_execution.workflow_id == "same"
    assert loaded.count(WAITING) == 0
    loaded.command("limit", "remove", "--type", "Order", "--per", "Customer")
    assert limits(loaded) == []


def test_swift_workflows_wait_for_a_limit(loaded):
    loaded.command("limit", "set", 0, "--type", "fibonacci")
    for name in "ab":
        loaded.command("workflow", "start", "--type", "fibonacci", "--id", name, "--input", '{"n":5}')
    loaded.restart()
    assert loaded.count(WAITING) == 2
    loaded.command("limit", "set", 1, "--type", "fibonacci")
    assert [json.loads(loaded.command("workflow", "result", name)) for name in "ab"] == [{"result": 5}] * 2


def test_the_settings_of_a_queue(loaded):
    player = loaded.player
    loaded.command("queue", "configure", "many", "--rate", 0, "--key-rate", 5, "--weight", "a=b=2")
    loaded.command("limit", "set", 1, "--queue", "many")
    player.run(player.schedule("slow", priority={"priority_key": 5}), player.schedule("urgent", priority={"priority_key": 1}))
    loaded.restart()
    shown = json.loads(loaded.command("queue", "describe", "many", "--output", "json"))
    assert (shown["rate"], shown["keyRate"], shown["weights"], shown["limit"]) == (0, 5, {"a=b": 2}, 1)
    assert (shown["backlogByPriority"], limits(loaded)) == ({"1": 1, "5": 1}, [(1, 0, 2)])
    assert not player.call("PollActivityTaskQueue", task_queue=player.queue, within=2).task_token
    loaded.command("queue", "configure", "many", "--rate", "none")
    assert player.activity_task().activity_id == "urgent"
    assert limits(loaded) == [(1, 1, 1)]


@pytest.mark.parametrize(
    "method, fields",
    [
        ("UpdateTaskQueueConfig", {"task_queue_type": 1, "update_queue_rate_limit": {"rate_limit": {"requests_per_second": 1}}}),
        ("UpdateTaskQueueConfig", {"task_queue_type": 2, "update_queue_rate_limit": {"rate_limit": {"requests_per_second": -1}}}),
        ("UpdateTaskQueueConfig", {"task_queue_type": 2, "set_fairness_weight_overrides": {"a": 0}}),
        ("UpdateTaskQueueConfig", {"task_queue_type": 2, "set_fairness_weight_overrides": {"a" * 65: 1}}),
        ("StartWorkflowExecution", {"priority": {"priority_key": -1}}),
        ("StartWorkflowExecution", {"priority": {"fairness_weight": -1}}),
    ],
)
def test_wrong_settings_are_refused(loaded, method, fields):
    player = Player(loaded.node.channel, "wrong")
    fields = player.start_request(**fields) if method.startswith("Start") else {"task_queue": "q", **fields}
    assert player.attempt(method, **fields).code == grpc.StatusCode.INVALID_ARGUMENT


# For each fairness key: when the worker has executed an attempt that had not timed out.
attempts = collections.defaultdict(list)


open_loads = []
has_filled_limit = threading.Event()


@activity.defn
async def load() -> None:
    began, info = time.time(), activity.info()
    open_loads.append(began)
    # On a slow machine, short attempts would never fill the limit.
    while len(open_loads) < 5 and not has_filled_limit.is_set() and time.time() < began + 1:
        await asyncio.sleep(0.01)
    if len(open_loads) >= 5:
        has_filled_limit.set()
    await asyncio.sleep(random.uniform(0.02, 0.1))
    open_loads.remove(began)
    if time.time() < info.started_time.timestamp() + 2:
        attempts[info.priority.fairness_key].append((began, time.time()))


@workflow.defn(sandboxed=False)
class Import:
    @workflow.run
    async def run(self) -> None:
        await asyncio.gather(*(workflow.execute_activity(load, start_to_close_timeout=timedelta(seconds=3)) for _ in range(3)))


def test_no_limit_is_exceeded_while_nodes_are_killed(processes):
    nodes = processes.cluster(3)
    for words in ("4 --type Import", "1 --type Import --per Customer", "5 --queue imports", "2 --queue imports --per-key"):
        code, out, err = processes.run("limit", "set", *words.split(), "--address", nodes[0].address)
        assert code == 0, out + err

    async def run():
        balancer = Balancer([node.address for node in nodes])
        client = await Client.connect(await balancer.start())

        async def one(number):
            customer = f"customer-{number % 6}"
            attributes = TypedSearchAttributes([SearchAttributePair(SearchAttributeKey.for_keyword("Customer"), customer)])
            options = {"task_queue": "imports", "search_attributes": attributes, "priority": Priority(fairness_key=customer)}
            handle = await persist(
                lambda: client.start_workflow(Import.run, id=f"import-{number}", task_timeout=timedelta(seconds=3), **options)
            )
            await persist(handle.result)
            return customer, (await persist(handle.fetch_history)).events

        async with Worker(client, task_queue="imports", workflows=[Import], activities=[load]):
            killer = asyncio.create_task(kill_nodes(processes, nodes, (), random.Random(2), asyncio.Event()))
            histories = await asyncio.gather(*map(one, range(RUN_COUNT)))
            await killer
        balancer.close()
        return histories

    runs = collections.defaultdict(list)
    for customer, events in asyncio.run(run()):
        runs[customer].append((events[1].event_time.ToMilliseconds(), events[-1].event_time.ToMilliseconds()))
    for spans, whole, each in ((runs, 4, 1), (attempts, 5, 2)):
        assert most_at_once([span for found in spans.values() for span in found]) == whole
        assert max(map(most_at_once, spans.values())) == each
    check_digests(nodes)
