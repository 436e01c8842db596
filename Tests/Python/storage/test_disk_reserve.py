"""Workflows fill the disks of a cluster, and its operator frees them without a larger disk."""

import itertools
import os

import grpc

from storage.data_files import stop
from storage.small_disks import join, start, voters
from support.nodes import leader_and_followers, wait_for
from support.temporal_player import Player, Refusal


def test_the_reserve_keeps_lists_backups_restarts_and_deletions_working(processes, disks):
    own = [disks(40) for _ in range(3)]
    first = start(processes, own[0], "--bootstrap").wait_until_running()
    nodes = [first] + [join(processes, disk, first) for disk in own[1:]]
    voters(nodes)
    player, numbers, started = Player(first.channel, "full"), itertools.count(), []

    def starts(size):
        name = f"run-{next(numbers)}"
        request = player.start_request(workflow_id=name, input={"payloads": [{"data": os.urandom(size)}]})
        outcome = player.attempt("StartWorkflowExecution", within=3, **request)
        if not isinstance(outcome, Refusal):
            started.append(name)
        return not isinstance(outcome, Refusal)

    def is_full():
        player.channel = leader_and_followers(nodes)[0].channel
        if all(starts(150_000) for _ in range(10)):
            return False
        return sum("is full" in node.status().members[place].disk_problem for place, node in enumerate(nodes)) >= 2

    wait_for("a majority has reached its reserve", is_full)
    # A start that was forwarded just before has an unknown outcome.
    wait_for("small starts are refused", lambda: not starts(0) and player.steps[-1].outcome.code == grpc.StatusCode.RESOURCE_EXHAUSTED)

    follower = leader_and_followers(nodes)[1][0]
    place = nodes.index(follower)
    stop(follower)
    nodes[place] = follower = start(processes, own[place], port=follower.port).wait_until_running()
    player.channel = follower.channel
    count = player.until(lambda found: found.count >= len(started), "CountWorkflowExecutions").count
    code, _, err = processes.run("backup", "--out", "backup", "--address", follower.address)
    assert code == 0, err

    player.call("DeleteWorkflowExecution", workflow_execution={"workflow_id": started[0]})
    player.call("StartBatchOperation", job_id="free", reason="full", visibility_query="WorkflowType = 'Order'", deletion_operation={})
    player.until(lambda found: found.count == 0, "CountWorkflowExecutions")
    wait_for("there is space again", lambda: starts(150_000))

    code, _, err = processes.run("restore", "--from", "backup", "--data-dir", "restored", "--address", "127.0.0.1:1")
    assert code == 0, err
    player.channel = processes.node("--data-dir", "restored").wait_until_running().channel
    assert player.until(lambda _: True, "CountWorkflowExecutions").count >= count
