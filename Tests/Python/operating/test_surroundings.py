"""What the system around a node does to it: output that nobody reads, few descriptors, signals, odd names, other libraries."""

import os
import pathlib
import resource
import select
import signal
import socket
import subprocess

import grpc
import pytest
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

from support.nodes import PATIENCE, Output, Processes, free_port, many_descriptors, wait_for

GREETING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


def full_pipe():
    """A pipe that takes no more, and how much is in it."""
    reader, writer = os.pipe()
    count = 0
    while select.select([], [writer], [], 0)[1]:
        count += os.write(writer, b"." * 4096)
    return reader, writer, count


@pytest.mark.parametrize("is_read_in_the_end", [True, False])
def test_a_node_serves_and_ends_while_nobody_reads_its_output(processes, is_read_in_the_end):
    address = f"127.0.0.1:{free_port()}"
    reader, writer, count = full_pipe()
    command = [processes.program, "--address", address, "--bootstrap", "--log-level", "trace"]
    node = subprocess.Popen(command, cwd=processes.directory, stdout=writer, stderr=writer)
    os.close(writer)
    try:
        with grpc.insecure_channel(address) as channel:
            variables = rpc.VariableServiceStub(channel)
            for number in range(10):
                put = pb.PutRequest(key="k", value=b"%d" % number)
                variables.Put(put, timeout=PATIENCE, wait_for_ready=True)
        output = Output(os.fdopen(reader, "rb")) if is_read_in_the_end else None
        node.send_signal(signal.SIGTERM)
        assert node.wait(PATIENCE) == 0
        if output:
            text = output.finish()[count:]
            assert text.startswith("🚀 Starting Raftoral node...\n") and text.endswith("✓ Server stopped\n")
    finally:
        node.kill()
        node.wait()


def test_a_node_goes_on_when_the_reader_of_its_output_has_gone(processes):
    address = f"127.0.0.1:{free_port()}"
    node = subprocess.Popen(
        [processes.program, "--address", address, "--bootstrap", "--log-level", "trace"],
        cwd=processes.directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    )  # fmt: skip
    node.stdout.close()
    try:
        with grpc.insecure_channel(address) as channel:
            put = pb.PutRequest(key="k", value=b"v")
            rpc.VariableServiceStub(channel).Put(put, timeout=PATIENCE, wait_for_ready=True)
        node.send_signal(signal.SIGTERM)
        assert node.wait(PATIENCE) == 0
    finally:
        node.kill()
        node.wait()


def test_a_node_without_standard_descriptors_keeps_its_lines_out_of_its_files(processes):
    """Closed, their numbers would go to the first files that the node opens."""
    closed = ("bash", "-c", 'exec "$@" <&- >&- 2>&-', "-")
    node = processes.node("--bootstrap", "--data-dir", "data", "--log-level", "trace", prefix=closed)
    put = pb.PutRequest(key="k", value=b"v")
    node.variables.Put(put, timeout=PATIENCE, wait_for_ready=True)
    for number in range(3):
        target = os.readlink(f"/proc/{node.process.pid}/fd/{number}")
        assert target == "/dev/null", target
    node.send(signal.SIGTERM)
    assert node.wait() == 0
    code, _, err = processes.run("log", "verify", "data")
    assert code == 0, err


def test_idle_clients_leave_descriptors_for_the_node_and_for_others(program, tmp_path):
    """More clients than the process may have descriptors; then writes that need new files for the log."""
    many_descriptors(1000)
    processes = Processes(program, tmp_path)
    clients = []
    try:
        node = processes.node("--bootstrap", prefix=("prlimit", "--nofile=256:256")).wait_until_running()
        for _ in range(400):
            client = socket.create_connection(("127.0.0.1", node.port), PATIENCE)
            clients.append(client)
            try:
                client.sendall(GREETING)
            except ConnectionError:
                pass  # refused, which is one of the right answers
        for number in range(70):  # more than one file of the log
            node.variables.Put(pb.PutRequest(key=f"k{number % 5}", value=os.urandom(1 << 20)), timeout=PATIENCE)
        assert node.is_running
    finally:
        for client in clients:
            client.close()
        processes.end_all()


def test_the_soft_limit_of_descriptors_is_raised(processes):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < 2000:
        pytest.skip("this machine allows too few descriptors")
    node = processes.node("--bootstrap", prefix=("prlimit", "--nofile=1000:2000")).wait_until_running()
    limits = pathlib.Path(f"/proc/{node.process.pid}/limits").read_text()
    assert next(line for line in limits.splitlines() if "open files" in line).split()[3:5] == ["2000", "2000"]


def test_sighup_ends_no_node(processes):
    starting = processes.node("--peers", f"127.0.0.1:{free_port()}")
    wait_for("it asks", lambda: "✗ Failed to discover" in starting.out.text)
    node = processes.node("--bootstrap").wait_until_running()
    for program in (starting, node):
        program.send(signal.SIGHUP)
        wait_for("it says so", lambda program=program: "SIGHUP" in program.err.text)
        assert program.is_running
    assert node.variables.Put(pb.PutRequest(key="k", value=b"v"), timeout=PATIENCE).revision > 0


@pytest.mark.parametrize("name", ["file:data", "file:data?mode=memory", ":memory:", "with space%20"])
def test_names_of_data_directories_mean_nothing(processes, name):
    node = processes.node("--bootstrap", "--data-dir", name).wait_until_running()
    node.variables.Put(pb.PutRequest(key="kept", value=b"1"), timeout=PATIENCE)
    node.send(signal.SIGTERM)
    assert node.wait() == 0
    again = processes.node("--data-dir", name, port=node.port).wait_until_running()
    assert again.variables.Get(pb.GetRequest(key="kept"), timeout=PATIENCE).value == b"1"
    assert sorted(p.name for p in processes.directory.iterdir()) == [name]


def test_arguments_are_found_beside_a_library_that_changes_the_environment(processes):
    source, library = processes.directory / "agent.c", processes.directory / "agent.so"
    source.write_text(
        '#include <stdlib.h>\n__attribute__((constructor)) static void load(void) { setenv("AGENT", "1", 1); }\n'
    )
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
    plain = subprocess.run([processes.program, "--version"], check=False, capture_output=True, timeout=PATIENCE)
    beside = subprocess.run(
        [processes.program, "--version"], check=False, capture_output=True, timeout=PATIENCE, env={"LD_PRELOAD": str(library)}
    )
    assert plain.returncode == 0 and (beside.returncode, beside.stdout) == (0, plain.stdout), beside.stderr


def test_arguments_that_are_not_text_are_refused(processes):
    done = subprocess.run(
        [processes.program, "workflow", "start", "--type", "x", "--input", b'"\xff"'], check=False, capture_output=True, timeout=PATIENCE
    )
    assert done.returncode == 64 and b"UTF-8" in done.stderr
