"""A command without an address. Each test has a network of its own, so the default ports are never those of the machine."""

import json
import os
import subprocess
import sys

import pytest

from support.nodes import PATIENCE, Program, wait_for

UNAVAILABLE = 4
NOTICE = "Using 'raftoral dev' at 127.0.0.1:7233, because nothing listens at 127.0.0.1:5001.\n"
OTHER_SERVER = """
import concurrent.futures, grpc
class Recorder(grpc.GenericRpcHandler):
    def service(self, call):
        print(call.method, call.invocation_metadata, flush=True)
server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), [Recorder()])
server.add_insecure_port("127.0.0.1:7233")
server.start()
print("Press Ctrl+C", flush=True)
server.wait_for_termination()
"""


class Network:
    def __init__(self, processes):
        self.processes, self.prefix = processes, []
        holder = self.start("unshare", "--net", "sh", "-ec", "ip link set lo up; echo Press Ctrl+C; exec sleep 600")
        self.prefix = ["nsenter", f"--net=/proc/{holder.process.pid}/ns/net"]

    def start(self, *words):
        started = Program([*self.prefix, *words], self.processes.directory)
        self.processes.started.append(started)
        wait_for("the start", lambda: "Press Ctrl+C" in started.out.text or not started.is_running)
        assert started.is_running, started.err.text
        return started

    def run(self, *words, **variables):
        done = subprocess.run(
            [*self.prefix, self.processes.program, *words], env=os.environ | variables, capture_output=True, text=True,
            timeout=PATIENCE, check=False)
        return done.returncode, done.stdout, done.stderr


@pytest.fixture
def network(processes):
    if subprocess.run(["unshare", "--net", "ip", "link"], capture_output=True, check=False).returncode:
        pytest.skip("this user cannot make a network namespace")
    return Network(processes)


def test_the_development_server_is_used_only_in_place_of_the_default(network, program):
    network.start(program, "dev")
    code, out, err = network.run("namespace", "list", "-o", "json")
    assert (code, err) == (0, NOTICE) and json.loads(out)["namespaces"][0]["name"] == "default"
    assert network.run("ui", RAFTORAL_TOKEN="s" * 40) == (0, "http://127.0.0.1:7233/\n", NOTICE)
    for flags, variables in ((["-a", "127.0.0.1:5001"], {}), (["--tls"], {}), ([], {"TEMPORAL_ADDRESS": "127.0.0.1:5001"})):
        code, _, err = network.run("namespace", "list", *flags, **variables)
        assert code == UNAVAILABLE and NOTICE not in err
    network.start(program, "--address", "127.0.0.1:5001", "--bootstrap", "--in-memory")
    assert network.run("ui") == (0, "http://127.0.0.1:5001/\n", "")


def test_a_development_cluster_is_found(network, program):
    network.start(program, "dev", "--nodes", "2", "--data-dir", "data")
    assert network.run("variable", "put", "a", "b")[::2] == (0, NOTICE)


def test_an_ordinary_node_is_not_used(network, program):
    network.start(program, "--address", "127.0.0.1:7233", "--bootstrap", "--in-memory")
    code, _, err = network.run("variable", "put", "a", "b")
    assert code == UNAVAILABLE and "127.0.0.1:5001" in err and NOTICE not in err


def test_another_server_gets_neither_the_command_nor_the_token(network):
    server = network.start(sys.executable, "-c", OTHER_SERVER)
    assert network.run("namespace", "create", "shop", RAFTORAL_TOKEN="s" * 40)[0] == UNAVAILABLE
    [call] = wait_for("the question", lambda: server.out.text.splitlines()[1:])
    assert call.startswith("/raftoral.ClusterService/") and "authorization" not in call
