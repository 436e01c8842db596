"""Nodes enroll workers in poller autoscaling only on request, and a task that has waited advises more polls."""

import grpc
import pytest

from support.nodes import leader_and_followers, wait_for
from support.temporal_player import Player


def capabilities(channel):
    return Player(channel, "any").call("DescribeNamespace").namespace_info.capabilities


def test_a_follower_enrolls_workers_and_passes_the_advice_on(processes):
    _, followers = leader_and_followers(processes.cluster(3, "--poller-autoscaling"))
    with grpc.insecure_channel(followers[0].address) as channel:
        wait_for("workers are enrolled", lambda: capabilities(channel).poller_autoscaling_auto_enroll)
        player = Player(channel, "advice")
        player.start()
        first = player.task()
        player.complete(first, player.schedule())
        tasks = [first, player.activity_task()]
        assert [task.poller_scaling_decision.poll_request_delta_suggestion for task in tasks] == [1, 1]


@pytest.mark.parametrize("flags", [(), ("--no-poller-autoscaling",), ("--poller-autoscaling", "--no-poller-autoscaling")])
def test_without_a_request_autoscaling_is_left_to_the_workers(processes, flags):
    node = processes.node("--bootstrap", *flags).wait_until_running()
    with grpc.insecure_channel(node.address) as channel:
        found = capabilities(channel)
    assert found.poller_autoscaling and not found.poller_autoscaling_auto_enroll
