"""The programs of docs/swift/embedding.md and docs/swift/workflows.md."""

import os
import re
import subprocess

import pytest

from support.nodes import Program, free_port, wait_for


def test_greeter(program, tmp_path):
    example = program.parent / "greeter"
    expected = (
        r"node 1 of cluster (\w+) serves at 127\.0\.0\.1:\d+\n"
        r"Hello, Ada!\n"
        r"Guten Tag, Grace!\n"
        r"  step 0: translate\n  step 1: count\n  step 2: sleep\n"
    )
    clusters = set()
    for _ in range(2):
        done = subprocess.run([example], cwd=tmp_path, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stderr
        match = re.fullmatch(expected, done.stdout)
        assert match, done.stdout
        clusters.add(match[1])
    # The second run resumed the first one's node.
    assert len(clusters) == 1


def run_example(path, *addresses, **variables):
    environment = os.environ | {"RAFTORAL_ADDRESS": ",".join(addresses)} | variables
    return subprocess.run([path], env=environment, capture_output=True, text=True, timeout=300)


def test_caller(program, processes):
    nodes = processes.cluster(3)
    nodes[2].process.kill()
    nodes[2].wait()
    addresses = [node.address for node in nodes]
    for peers in (addresses, addresses[:1], addresses[2:] + addresses[1:2]):
        done = run_example(program.parent / "caller", *peers)
        assert (done.returncode, done.stdout) == (0, "fibonacci(20) = 6765\n"), done.stderr
    done = run_example(program.parent / "caller", addresses[0], RAFTORAL_NAMESPACE="nowhere", SWIFT_BACKTRACE="enable=no")
    assert done.returncode != 0 and "nowhere" in done.stderr


def test_accounts(program, processes):
    [node] = processes.cluster(1)
    for _ in range(2):
        done = run_example(program.parent / "accounts", node.address)
        assert (done.returncode, sorted(done.stdout.splitlines())) == (0, ["ada 300", "bob 200"]), done.stderr


@pytest.mark.parametrize(("name", "has_node"), [("greeter", True), ("caller", False), ("welcome-worker", False)])
def test_only_a_program_with_a_node_links_its_modules_and_libraries(program, name, has_node):
    def listed(*command):
        return subprocess.run([*command, program.parent / name], capture_output=True, text=True, check=True, timeout=300).stdout

    libraries, symbols = listed("readelf", "--dynamic"), listed("nm", "--no-sort")
    found = {library: library in libraries for library in ("libsqlite3", "libzstd", "libexpat")}
    # A mangled name has the length of its module's name before it.
    modules = [f"Raftoral{module}" for module in ("Raft", "Storage", "Cluster", "Engine")]
    found |= {module: f"$s{len(module)}{module}" in symbols for module in modules}
    assert found == dict.fromkeys(found, has_node)


def test_heartbeat(program, processes):
    asked = processes.cluster(3)[1:]
    command = [program.parent / "heartbeat", *(node.address for node in asked)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [
        *(f"node {node.status().node_id} answers at {node.address}" for node in asked),
        "the next node gets the id 4",
        "group 7: heartbeat of term 5 from member 1",
    ]


def test_orders(program, tmp_path):
    done = subprocess.run([program.parent / "orders"], cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    approved, expensive, cancelled = re.split(r"One that is .*:\n", done.stdout)
    assert approved.endswith(
        '  reserved tea and tea\n  charged 500 cents\n  ["parcel with tea", "parcel with tea"]\n'), done.stdout
    assert expensive == "  reserved tea house\n  released tea house\n  the card is declined\n"
    # It may have come to the charge or not.
    assert cancelled.count("charged") == cancelled.count("refunded") and cancelled.count("reserved") == cancelled.count("released")
    assert cancelled.endswith("  cancelled: the customer changed her mind\n")


def test_payroll(program, processes, tmp_path):
    voter = processes.node("--bootstrap").wait_until_running()
    processes.started.append(host := Program([program.parent / "payroll", f"127.0.0.1:{free_port()}", voter.address], tmp_path))

    def run(*words):
        return processes.run(*words, "--address", voter.address)

    (tmp_path / "bank-is-down").touch()
    wait_for("the code", lambda: run("workflow", "start", "--type=Payroll", "--id", "may", "--input", '{"Ada":500,"Grace":700}')[0] == 0)
    wait_for("the outage", lambda: "Unavailable" in run("status")[1])
    (tmp_path / "bank-is-down").unlink()
    assert run("workflow", "result", "may")[0] == 0
    assert sorted(path.read_text() for path in tmp_path.glob("payments/*")) == ["Ada 500\n", "Grace 700\n"]
    host.process.terminate()
    assert host.wait() == 0
