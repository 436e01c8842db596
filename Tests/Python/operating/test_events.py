"""What a node says in its log of events when something happens to the cluster: one line each, at level info."""

import json
import signal

import raftoral_pb2 as pb

from support.nodes import PATIENCE, json_payload, leader_and_followers, wait_for


def lines(node, *words):
    return [line for line in node.err.text.splitlines() if all(word in line for word in words)]


def logged(node, *words, count=1):
    """So many lines of level warning with all these words."""
    return wait_for(f"{words} in the log of {node.address}", lambda: len(found := lines(node, " warning ", *words)) >= count and found)


def test_lost_and_returned_nodes_and_leaders_are_told(processes):
    nodes = processes.cluster(3)
    leader, followers = leader_and_followers(nodes)
    wait_for("one leads both groups", lambda: {g.leader_node_id for g in leader.status().groups} == {leader.status().node_id})
    silent, other = followers
    number = silent.status().node_id

    silent.send(signal.SIGSTOP)
    logged(leader, "a node does not answer", f"node={number}", f"address={silent.address}")
    silent.send(signal.SIGCONT)
    logged(leader, "a node answers again", f"node={number}", f"address={silent.address}")

    former = leader.status().node_id
    leader.end()
    logged(other, "a group has another leader", f"former={former}", "address=127.0.0.1:", " term=", count=2)
    # The majority is lost with the second one.
    silent.end()
    logged(other, "a group has no leader", silent.address, leader.address, count=2)
    processes.node(port=silent.port).wait_until_running()
    logged(other, "a group has a leader again", "node=", count=2)


def test_a_failed_workflow_is_told_once(processes):
    nodes = processes.cluster(2)
    start = pb.StartWorkflowRequest(
        workflow_id="doomed", workflow_type="ping_pong", input=json_payload('{"message":"no\\u001b[2J"}')
    )
    nodes[1].workflows.StartWorkflow(start, timeout=PATIENCE)
    found = logged(nodes[1], "a workflow has failed", "workflow=doomed", "type=ping_pong", "expected the message")
    assert len(found) == 1
    assert "\x1b" not in nodes[1].err.text and not lines(nodes[0], "a workflow has failed")


def test_fatal_errors_are_json_among_json(processes):
    node = processes.node("--log-format", "json")
    assert node.wait() == 64
    events = [json.loads(line) for line in node.err.text.splitlines()]
    assert events[-1]["level"] == "critical" and events[-1]["message"].startswith("Nothing to start from")
