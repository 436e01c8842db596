"""What moves workers away from a bad node: the port for clients, the watchdog, and the end of polls at a shutdown."""

import signal
import socket
import uuid

import grpc
import pytest
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc
from temporalio.api.workflowservice import v1 as temporal

from access.certificates import make_certificates, server_flags
from access.write_probe import put
from support.nodes import PATIENCE, failure, free_port, wait_for, wait_for_voters


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_the_port_is_closed_while_the_node_has_no_majority(processes):
    port = free_port()
    node = processes.node("--bootstrap", "--in-memory", "--client-address", f"127.0.0.1:{port}").wait_until_running()
    other = processes.node("--peers", node.address, "--in-memory").wait_until_running()
    wait_for_voters(node, 2)
    assert processes.run("variable", "put", "k", "v", "--address", f"127.0.0.1:{port}")[0] == 0
    other.send(signal.SIGSTOP)
    wait_for("the port closes", lambda: not accepts(port))
    assert node.status().node_id == 1
    with socket.create_server(("127.0.0.1", port)):
        other.send(signal.SIGCONT)
        wait_for("the node misses its port", lambda: "cannot listen on --client-address" in node.err.text)
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        assert put(channel, wait_for_ready=True).revision > 1


def test_the_port_has_the_tls_and_access_rules_and_serves_no_nodes(processes, tmp_path):
    address, certs = f"127.0.0.1:{free_port()}", make_certificates(tmp_path / "certs")
    (tmp_path / "access").write_text("anyone reader\n")
    (tmp_path / "secret").write_text("s" * 32)
    flags = [*server_flags(certs), "--access-file", "access", "--cluster-token-file", "secret"]
    processes.node("--bootstrap", "--in-memory", "--client-address", address, *flags).wait_until_running()
    with grpc.insecure_channel(address) as channel:
        assert failure(lambda: put(channel)).code() == grpc.StatusCode.UNAVAILABLE
    with grpc.secure_channel(address, grpc.ssl_channel_credentials((certs / "ca.pem").read_bytes())) as channel:
        assert not rpc.VariableServiceStub(channel).Get(pb.GetRequest(key="k"), timeout=PATIENCE).found
        assert failure(lambda: put(channel)).code() == grpc.StatusCode.UNAUTHENTICATED
        for method in ("RaftService/SendMessage", "RaftService/StreamMessages", "RaftService/Forward", "ClusterService/Join"):
            call = channel.unary_unary(f"/raftoral.{method}").future(
                b"", timeout=PATIENCE, metadata=[("authorization", "Bearer " + "s" * 32)])
            assert call.code() == grpc.StatusCode.UNIMPLEMENTED and "this port is for clients" in call.details()


def test_a_port_that_is_taken_ends_the_start(processes):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        node = processes.node("--bootstrap", "--client-address", f"127.0.0.1:{taken.getsockname()[1]}")
        assert node.wait() == 1 and "choose another --client-address" in node.err.text


@pytest.mark.parametrize("is_abstract", [False, True])
def test_the_watchdog_is_fed_during_a_long_start_and_after_it(processes, tmp_path_factory, is_abstract):
    name = f"@{uuid.uuid4()}" if is_abstract else str(tmp_path_factory.mktemp("n") / "s")
    peer, port = free_port(), free_port()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
        supervisor.bind(name.replace("@", "\0"))
        supervisor.settimeout(PATIENCE)
        node = processes.node(
            "--peers", f"127.0.0.1:{peer}", "--discovery-timeout", 300, "--in-memory", "--client-address", f"127.0.0.1:{port}",
            prefix=["env", f"NOTIFY_SOCKET={name}", "WATCHDOG_USEC=400000"])
        assert [supervisor.recv(99) for _ in range(3)] == [b"WATCHDOG=1"] * 3
        wait_for("it looks for its peer", lambda: "Discovering" in node.out.text)
        assert not accepts(port)
        processes.node("--bootstrap", "--in-memory", port=peer)
        wait_for("it is ready", lambda: supervisor.recv(99) == b"READY=1")
        assert accepts(port) and [supervisor.recv(99) for _ in range(5)] == [b"WATCHDOG=1"] * 5


def test_a_shutdown_answers_idle_polls_instead_of_cutting_them(processes):
    follower = processes.cluster(2, "--in-memory")[1]
    stub, queue = temporal.WorkflowServiceStub(follower.channel), {"namespace": "default", "task_queue": {"name": "q"}}
    poll = stub.PollWorkflowTaskQueue.future(temporal.PollWorkflowTaskQueueRequest(identity="w", **queue), timeout=PATIENCE)
    describe = temporal.DescribeTaskQueueRequest(task_queue_type=1, **queue)
    wait_for("the poll waits", lambda: stub.DescribeTaskQueue(describe, timeout=PATIENCE).pollers)
    follower.send(signal.SIGTERM)
    assert poll.code() == grpc.StatusCode.OK and poll.result() == temporal.PollWorkflowTaskQueueResponse()
    assert follower.wait() == 0


def test_only_http_1_1_needs_a_host(processes):
    node = processes.node("--bootstrap", "--in-memory").wait_until_running()
    for rest, status in (("1.0", 200), ("1.1", 400), ("1.0\r\nHost: localhost\r\nHost: localhost", 400)):
        with socket.create_connection(("127.0.0.1", node.port), PATIENCE) as connection:
            connection.sendall(f"GET /api/v1/system-info HTTP/{rest}\r\n\r\n".encode())
            assert int(connection.makefile("rb").readline().split()[1]) == status
