"""The status, readiness and metrics agree with what replication and forwarding can do."""

import json
import signal
import socket

import raftoral_pb2 as pb

from access.sign_in_servers import nginx
from operating.admin_listener import admin_node, ask, wait_until_ready
from support.http_client import metric
from support.nodes import PATIENCE, failure, free_port, leader_and_followers, wait_for, wait_for_voters
from support.temporal_player import LONG, Player, command


def await_status(processes, node, text):
    """Returns the exit code and the output."""

    def shown():
        code, out, _ = processes.run("status", "--address", node.address)
        return text in out and (code, out)

    return wait_for(text, shown)


def test_a_node_that_does_not_hear_its_leader_adds_no_tolerance(processes, tmp_path):
    first, _ = processes.cluster(2, "--in-memory")
    port, cut = free_port(), tmp_path / "cut"
    passing = f"grpc_pass 127.0.0.1:{port};"
    server = f"client_max_body_size 0; location / {{ {passing} }} location ~ StreamMessages {{ if (-f {cut}) {{ return 503; }} {passing} }}"
    with nginx(tmp_path, server, "http2") as front:
        flags = ["--peers", first.address, "--data-dir", "data", "--advertise-address", f"127.0.0.1:{front}"]
        third = processes.node(*flags, port=port).wait_until_running()
        await_status(processes, first, "tolerates the loss of one node")
        cut.touch()
        third.end()
        third = processes.node(*flags, port=port).wait_until_running()
        for asked in first, third:
            code, out = await_status(processes, asked, "Node 3 runs, but does not follow")
            assert code == 1 and "3 of 3 nodes answer. The cluster stops if" in out and "recover" not in out, out
        cut.unlink()
        assert await_status(processes, first, "✓ 3 of 3")[0] == 0


def test_followers_that_do_not_reach_each_other_add_no_tolerance(processes, tmp_path):
    leader, (follower,) = leader_and_followers(processes.cluster(2, "--in-memory"))
    port = free_port()
    refusal = f"if ($http_raftoral_node = {follower.status().node_id}) {{ return 503; }}"
    with nginx(tmp_path, f"client_max_body_size 0; location / {{ {refusal} grpc_pass 127.0.0.1:{port}; }}", "http2") as front:
        processes.node("--peers", leader.address, "--in-memory", "--advertise-address", f"127.0.0.1:{front}", port=port)
        code, out = await_status(processes, leader, "do not reach each other")
        assert code == 1 and "3 of 3 nodes answer. The cluster stops if" in out, out


def test_a_node_whose_question_to_its_leader_is_lost_promises_no_tolerance(processes, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port, losing = free_port(), f"location ~ GetNodeReport {{ grpc_pass 127.0.0.1:{silent.getsockname()[1]}; }}"
        with nginx(tmp_path, f"client_max_body_size 0; location / {{ grpc_pass 127.0.0.1:{port}; }} {losing}", "http2") as front:
            first = processes.node("--bootstrap", "--in-memory", "--advertise-address", f"127.0.0.1:{front}", port=port)
            followers = [processes.node("--peers", first.wait_until_running().address, "--in-memory") for _ in range(2)]
            await_status(processes, first, "tolerates the loss of one node")

            def admits():
                processes.run("cluster", "transfer-leader", 1, "--address", first.address)
                return "cannot ask its leader" in processes.run("status", "--address", followers[0].address)[1]

            wait_for("the follower does not know the tolerance", admits)


def test_nodes_with_different_tokens_say_so_and_heal_without_a_restart(processes, tmp_path):
    nodes = []
    for number in range(3):
        token = tmp_path / f"token-{number}"
        token.write_text("the-first-cluster-token")
        start = ["--peers", nodes[0].address] if nodes else ["--bootstrap"]
        nodes.append(admin_node(processes, *start, "--in-memory", "--cluster-token-file", token).wait_until_running())
        nodes[-1].token = token
    wait_for_voters(nodes[0], 3)
    leader, (follower, other) = leader_and_followers(nodes)

    def replace_token(node):
        node.token.write_text("the-second-cluster-token")
        node.send(signal.SIGHUP)

    replace_token(follower)
    wait_for("the follower is not ready", lambda: "cannot forward" in ask(follower, "/readyz")[2])
    assert metric(follower, 'raftoral_node_problems{kind="forwarding"}') == 1
    for asked in leader, follower:
        code, out = await_status(processes, asked, "refuses the cluster token")
        assert code == 1 and "recover" not in out, out
    player = Player(follower.channel, "order")
    assert player.attempt("PollWorkflowTaskQueue", task_queue=player.queue).code.name == "UNAVAILABLE"
    replace_token(leader)
    replace_token(other)
    await_status(processes, follower, "✓ 3 of 3")
    wait_until_ready(follower)
    player.start()
    assert player.task().task_token


def test_a_node_refuses_calls_that_are_meant_for_another(processes):
    node = processes.node("--bootstrap", "--in-memory").wait_until_running()
    cluster = node.status().cluster_id

    def probe(receiver):
        return node.raft.ProbeGroup(pb.ProbeGroupRequest(), metadata=[("raftoral-for", receiver)], timeout=PATIENCE)

    assert probe(cluster).cluster_id == probe(f"{cluster}/1").cluster_id == cluster
    for receiver in f"{cluster}/2", "other/1", "other":
        assert "another node" in failure(lambda receiver=receiver: probe(receiver)).details()


def test_only_a_node_that_was_refused_yields_to_a_rival(processes):
    own, other = free_port(), free_port()
    processes.node("--bootstrap", "--data-dir", "data", port=own).wait_until_running().end()
    flags = ["--data-dir", "data", "--admin-address", "127.0.0.1:0"]
    peers = ["--peers", f"127.0.0.1:{other}"]
    node = processes.node(*flags, *peers, port=own).wait_until_running()
    rival = processes.node("--bootstrap", "--in-memory", port=other).wait_until_running()
    assert await_status(processes, node, rival.status().cluster_id)[0] == 1
    assert metric(node, 'raftoral_node_problems{kind="rival"}') == 1
    Player(node.channel, "served").start()

    node.end()
    assert processes.node(*flags, *peers, port=own).wait() != 0
    rival.end()
    node = processes.node(*flags, *peers, port=own).wait_until_running()
    assert "another cluster" in Player(node.channel, "refused").attempt("ListWorkflowExecutions").message
    assert await_status(processes, node, "remove the peer from --peers")[0] != 0 and metric(node, "raftoral_node_ready") == 0
    node.end()
    node = processes.node(*flags, port=own).wait_until_running()
    wait_for("readiness", lambda: metric(node, "raftoral_node_ready"))


def test_lost_attempts_are_chosen_by_the_exact_id(processes):
    [node] = processes.cluster(1)
    twins = "caf\u00e9", "cafe\u0301"
    for name in twins:
        player = Player(node.channel, name)
        player.run(player.schedule("1"))
        player.activity_task()
    assert processes.run("backup", "--out", "backup", "--address", node.address)[0] == 0
    node.end()
    assert processes.run("restore", "--from", "backup", "--data-dir", "restored", "--address", node.address)[0] == 0
    node = processes.node("--data-dir", "restored", port=node.port).wait_until_running()
    for name in twins:
        listed = processes.run("activity", "lost", "--workflow", name, "-o", "json", "--address", node.address)[1]
        assert [attempt["workflowID"] for attempt in json.loads(listed)["attempts"]] == [name]


def test_lost_attempts_show_by_their_activity_and_as_in_doubt_once_they_pause(processes):
    [node] = processes.cluster(1)

    def run(*words):
        code, out, err = processes.run(*words, "--address", node.address)
        assert code == 0, out + err
        return out

    for name in "pay", "ship":
        player = Player(node.channel, name)
        options = {"task_queue": player.queue, "start_to_close_timeout": LONG, "retry_policy": {"maximum_attempts": 1}}
        player.run(command("schedule_activity_task", activity_id="1", activity_type={"name": name}, **options))
        player.call("PollActivityTaskQueue", task_queue=player.queue)
    run("backup", "--out", "backup")
    node.end()
    run("restore", "--from", "backup", "--data-dir", "restored")
    node = processes.node("--data-dir", "restored", port=node.port).wait_until_running()
    for name in "pay", "ship":
        await_status(processes, node, f"1  The result of an attempt of activity {name} may be lost")

    player = Player(node.channel, "pay")
    change = {"activity_options": {"start_to_close_timeout": {"seconds": 1}}, "update_mask": {"paths": ["start_to_close_timeout"]}}
    player.call("UpdateActivityOptions", execution=player.execution, id="1", **change)
    await_status(processes, node, "Step pay is paused")
    assert "pay" in run("step", "list", "--query", "WaitReason = 'StepInDoubt'")
    attempts = json.loads(run("activity", "lost", "-o", "json"))["attempts"]
    assert {one["type"]: one["outcome"] for one in attempts} == {"pay": "paused", "ship": "waits"}
