"""Commands of `temporal` that wait for workflows on three nodes, for longer than a long poll of 20 s, while the leader is killed."""

import pytest

from support.nodes import Processes, leader_and_followers
from support.temporal_program import launch, output, worker

SECONDS = 70
# The leader is killed after so many seconds: every command has got an empty page by then.
SECONDS_TO_KILL = 25


def sleeper(name, seconds):
    return "--workflow-id", name, "--type", "Sleeper", "--task-queue", "commands", "--input", seconds


def run(processes):
    """The commands by name, after their end."""
    nodes = processes.cluster(3)
    leader, followers = leader_and_followers(nodes)
    balancer = worker(processes, leader.address, *(node.address for node in followers))

    def workflow(address, *arguments):
        return launch(processes, "workflow", *arguments, "--address", address)

    at_nodes = {node: workflow(node.address, "execute", *sleeper(f"at-{node.port}", SECONDS)) for node in nodes}
    commands = {"execute through a balancer": workflow(balancer, "execute", *sleeper("balanced", SECONDS))}
    output(workflow(balancer, "start", *sleeper("watched", SECONDS)))
    commands["result"] = workflow(balancer, "result", "--workflow-id", "watched")
    commands["show --follow"] = workflow(balancer, "show", "--follow", "--workflow-id", "watched")
    output(workflow(balancer, "execute", *sleeper("clock", SECONDS_TO_KILL)))
    # On a busy machine another node may lead by now.
    leader, followers = leader_and_followers(nodes)
    leader.end()
    commands["execute at a follower"], commands["execute at the other follower"] = (at_nodes[node] for node in followers)
    for command in commands.values():
        command.wait()
    return commands


@pytest.fixture(scope="module")
def commands(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("long-waits"))
    try:
        return run(processes)
    finally:
        processes.end_all()


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["execute at a follower", "execute at the other follower", "execute through a balancer", "result", "show --follow"]
)
def test_a_command_waits_for_a_long_workflow_while_the_leader_is_killed(commands, name):
    printed = output(commands[name])
    assert "COMPLETED" in printed
    assert f'"slept/{SECONDS}"' in printed
