"""The old cluster's side of the fence, with real nodes and an archive in a folder."""

import re

import grpc
import raftoral_pb2 as pb

from support.http_client import metric
from support.nodes import PATIENCE, failure, free_port, leader_and_followers, wait_for
from support.temporal_player import Player, command
from support.url_server import URLServer

ADMIN = ("--admin-address", "127.0.0.1:0")
BOUND = ("--archive-lag-max", "4s")


def archive_in(folder):
    folder.mkdir()
    return ("--archive", folder, "--archive-plain")


def refusal(node):
    """Why the node refuses a command; empty if it does not."""
    try:
        node.variables.Put(pb.PutRequest(key="k"), timeout=PATIENCE)
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.UNAVAILABLE
        return error.details()
    return ""


def test_all_nodes_refuse_calls_while_the_archive_is_down_and_then_resume(processes, tmp_path):
    nodes = processes.cluster(3, *archive_in(tmp_path / "bucket"), *BOUND, *ADMIN)
    wait_for("all leases", lambda: not any(map(refusal, nodes)))
    (tmp_path / "bucket").rename(tmp_path / "away")
    for node in nodes:
        wait_for("the refusal", lambda node=node: "has no lease" in refusal(node))
        wait_for("the metric", lambda node=node: metric(node, "raftoral_lease_losses_total"))
        assert len(node.status().groups) == 2
    assert processes.run("backup", "--out", "backup.sqlite", "--address", nodes[1].address)[0] == 0
    (tmp_path / "away").rename(tmp_path / "bucket")
    wait_for("all leases", lambda: not any(map(refusal, nodes)))


def test_a_stop_ends_polls_and_outlasts_a_restart(processes, tmp_path):
    nodes = processes.cluster(2, *archive_in(tmp_path / "bucket"), *ADMIN)
    leader, (follower,) = leader_and_followers(nodes)
    player = Player(follower.channel, "order")
    poll = player.begin("PollWorkflowTaskQueue", task_queue=player.queue)
    player.until(lambda queue: queue.pollers, "DescribeTaskQueue", task_queue=player.queue)
    request = pb.StopClusterRequest(cluster_id=leader.status().cluster_id)
    stop = leader.cluster.StopCluster(request, timeout=PATIENCE)
    assert "has stopped" in failure(poll.future.result).details()
    wait_for("the archived stop", lambda: metric(leader, "raftoral_archive_index") >= stop.index)
    code, out, _ = processes.run("status", "--address", leader.address)
    assert code == 4 and "has stopped" in out.splitlines()[0] and "workflows is unknown" in out, out
    wait_for("the verdict", lambda: "has stopped" in processes.run("cluster", "status", "--address", leader.address)[1])
    follower.end()
    again = processes.node(*ADMIN, port=follower.port).wait_until_running()
    wait_for("the refusal", lambda: "has stopped" in refusal(again))
    assert metric(again, "raftoral_cluster_stopped") == 1
    assert again.cluster.StopCluster(request, timeout=PATIENCE).index == stop.index


def test_a_node_that_has_left_its_archive_calls_no_url_until_it_is_abandoned(processes, tmp_path):
    flags, port = ("--data-dir", "data", "--allow-url", "http://127.0.0.1:*"), free_port()
    archive = (*archive_in(tmp_path / "bucket"), "--archive-lag-max", "1h")
    node = processes.node("--bootstrap", *flags, *archive, port=port).wait_until_running()
    wait_for("the lease", lambda: not refusal(node))
    with URLServer() as server:
        callbacks = [{"nexus": {"url": server.url}}]
        Player(node.channel, "order").run(command("complete_workflow_execution"), completion_callbacks=callbacks)
        server.next()
        node.end()
        node = processes.node(*flags, port=port).wait_until_running()
        advice = wait_for("the advice", lambda: re.search(r"--abandon-archive \d+", node.out.text + node.err.text))
        node.end()
        assert len(server.seen) == 1
        node = processes.node(*flags, *advice[0].split(), port=port).wait_until_running()
        server.next().answer(204)
        assert not refusal(node)
        stop = pb.StopClusterRequest(cluster_id=node.status().cluster_id)
        assert "has no archive" in failure(lambda: node.cluster.StopCluster(stop, timeout=PATIENCE)).details()
