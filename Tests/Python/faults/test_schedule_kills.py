"""Schedules that act each second, while nodes are killed."""

import collections
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from support import run_options
from support.nodes import PATIENCE, leader_and_followers, wait_for
from support.overlaps import most_at_once
from support.public_api import Caller

SCHEDULES = run_options.size(10, full=200)
SECONDS = run_options.size(12, full=300)
KILLS = run_options.size(3, full=20)
LIMIT = max(2, SCHEDULES // 10)
COMPLETE = {"command_type": "COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION", "complete_workflow_execution_command_attributes": {}}


def count(call, query=""):
    try:
        return call("CountWorkflowExecutions", query=query).count
    except grpc.RpcError as error:
        if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
            raise
        return -1


def complete_runs(nodes, number, done):
    while not done.is_set():
        call = Caller(nodes[number % len(nodes)])
        try:
            if token := call.poll("q").task_token:
                call("RespondWorkflowTaskCompleted", task_token=token, commands=[COMPLETE])
        except (grpc.RpcError, ValueError):  # ValueError: the channel of a killed node is closed.
            time.sleep(0.05)


@pytest.fixture
def nodes(processes):
    """Three nodes, and workers that complete every run."""
    nodes, done = processes.cluster(3), threading.Event()
    for number in range(6):
        threading.Thread(target=complete_runs, args=(nodes, number, done), daemon=True).start()
    yield nodes
    done.set()


def test_every_nominal_time_has_exactly_one_run_within_the_limit(processes, nodes):
    seed = run_options.seed()
    print(f"--seed={seed}")
    chance = random.Random(seed)
    code, out, err = processes.run("limit", "set", LIMIT, "--type", "T", "--address", nodes[0].address)
    assert code == 0, out + err
    call = Caller(nodes[0])
    expected = []
    for name in (f"s{number}" for number in range(SCHEDULES)):
        action = {"workflow_id": name, "workflow_type": {"name": "T"}, "task_queue": {"name": "q"}}
        action["workflow_task_timeout"] = {"seconds": 2}
        schedule = {
            "spec": {"interval": [{"interval": {"seconds": 1}}]},
            "action": {"start_workflow": action},
            "policies": {"overlap_policy": "SCHEDULE_OVERLAP_POLICY_ALLOW_ALL"},
            "state": {"limited_actions": True, "remaining_actions": SECONDS},
        }
        call("CreateSchedule", schedule_id=name, schedule=schedule)
        created = call("DescribeSchedule", schedule_id=name).info.create_time.seconds
        expected += [f"{name}-{time.strftime('%FT%TZ', time.gmtime(created + 1 + later))}" for later in range(SECONDS)]

    for kill in range(KILLS):
        goal = len(expected) * (kill + 1) // (KILLS + 2)
        wait_for(f"{goal} runs", lambda goal=goal: count(Caller(nodes[0])) >= goal, PATIENCE + SECONDS)
        leader, followers = leader_and_followers(nodes)
        victim = leader if kill % 4 < 3 else chance.choice(followers)
        # The actions of a second are under way just after its start.
        time.sleep(-time.time() % 1 + chance.uniform(0, 0.1))
        victim.end()
        nodes[nodes.index(victim)] = processes.node("--peers", followers[0].address, port=victim.port).wait_until_running()

    call = Caller(nodes[0])
    wait_for("all runs", lambda: count(call, "ExecutionStatus = 'Completed'") >= len(expected), PATIENCE + 2 * SECONDS)
    found, token = [], b""
    while token or not found:
        page = call("ListWorkflowExecutions", next_page_token=token)
        found += [run.execution.workflow_id for run in page.executions]
        token = page.next_page_token
    assert collections.Counter(found) == collections.Counter(expected)

    def span(name):
        """From the first task to the end."""
        events = call.events(name)
        return events[1].event_time.ToMilliseconds(), events[-1].event_time.ToMilliseconds()

    with ThreadPoolExecutor(4) as pool:
        assert most_at_once(pool.map(span, found)) == LIMIT
    for node in nodes:
        for number in range(SCHEDULES):
            info = Caller(node)("DescribeSchedule", schedule_id=f"s{number}").info
            # A second action for a time would find its id taken, and count as skipped.
            assert (info.action_count, info.overlap_skipped, info.missed_catchup_window, info.buffer_dropped) == (SECONDS, 0, 0, 0)
