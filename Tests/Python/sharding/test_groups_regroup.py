"""What a process keeps when its node changes the group."""

import json
import signal
import urllib.request

import grpc
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

from sharding.groups import Groups
from support.nodes import PATIENCE, free_port, wait_for


def test_ports_metrics_and_the_audit_log_outlast_a_change_of_the_group(processes, tmp_path):
    groups, audit = Groups(processes), tmp_path / "audit.log"
    clients, admin = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
    flags = ("--client-address", clients, "--admin-address", admin, "--audit-log", audit)
    node = processes.node("--peers", groups.entry.address, "--spare", *flags).wait_until_running()

    def page(address, path):
        with urllib.request.urlopen(f"http://{address}{path}", timeout=PATIENCE) as answer:
            return answer.read().decode()

    def put(key):
        with grpc.insecure_channel(clients) as channel:
            rpc.VariableServiceStub(channel).Put(pb.PutRequest(key=key), timeout=PATIENCE)

    def replicas():
        return {line.split('group="')[1].split('"')[0] for line in page(admin, "/metrics").splitlines() if 'group="' in line}

    put("before")
    assert replicas() == {"0"}
    group = groups.split(1, "default", nodes=[node])
    wait_for("the node is ready", lambda: "raftoral_node_ready 1" in page(admin, "/metrics"))
    assert replicas() == {"0", str(group)}
    assert "<html" in page(node.address, "/")
    put("after")
    node.send(signal.SIGTERM)
    assert node.wait() == 0
    lines = [json.loads(line) for line in audit.read_text().splitlines()]
    assert [line["outcome"] for line in lines if line["method"].endswith("/Put")] == ["OK", "OK"]
