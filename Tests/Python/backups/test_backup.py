"""Backup of a running cluster, and a new cluster of another size out of it."""

import json
import os
import sqlite3
import subprocess
import threading

import grpc
import raftoral_pb2 as pb

from support.many_runs import LoadedNode
from support.nodes import fibonacci, free_port, json_payload, leader_and_followers, wait_for, wait_for_voters
from support.variables import get, put


def start(node, workflow, n, delay):
    return node.workflows.StartWorkflow(
        pb.StartWorkflowRequest(
            workflow_id=workflow,
            workflow_type="fibonacci",
            input=json_payload(f'{{"n":{n},"stepDelayMilliseconds":{delay}}}'),
            request_id=workflow,
        ),
        timeout=60,
    ).run_id


def result(node, run_id):
    ended = node.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(run_id=run_id), timeout=120)
    assert ended.status == pb.COMPLETED, ended
    return ended.result.data.decode()


class Load:
    """Puts into a few variables, one after the other, and remembers what was acknowledged."""

    def __init__(self, nodes, after=0):
        self._after = after
        self.nodes, self.acknowledged, self.tried, self._ends = nodes, {}, {}, threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        number = self._after
        while not self._ends.is_set():
            number += 1
            key = f"load-{number % 7}"
            self.tried[key] = number
            try:
                put(self.nodes[number % len(self.nodes)], key, str(number))
                self.acknowledged[key] = number
            except grpc.RpcError:
                pass

    def wait_for(self, count):
        wait_for("the load goes on", lambda: sum(n - self._after for n in list(self.acknowledged.values())) > count)

    def end(self):
        self._ends.set()
        self._thread.join(120)


def backup(processes, load, node, name):
    """Takes a backup under load; checks its rows against what was acknowledged before and tried after."""
    load.wait_for(20)
    before = dict(load.acknowledged)
    code, out, err = processes.run("backup", "--out", name, "--address", node.address)
    assert code == 0 and out.startswith(f"✓ {name}: "), err
    after = dict(load.tried)
    with sqlite3.connect(processes.directory / name) as file:
        rows = {key: int(value) for key, value in file.execute("SELECT key, value FROM variables WHERE key LIKE 'load-%'")}
    for key, number in before.items():
        assert number <= rows[key] <= after[key], (key, before, rows, after)
    return rows


def restore(processes, name):
    """A running node of a new cluster."""
    port = free_port()
    directory = f"restored-{port}"
    flags = ("--from", name, "--data-dir", directory, "--address", f"127.0.0.1:{port}")
    code, out, err = processes.run("restore", *flags)
    assert code == 0 and "of the new cluster" in out and "checking every page" in err, err
    # Never over what a node has.
    code, _, err = processes.run("restore", *flags)
    assert code == 1 and "holds node" in err
    return processes.node("--data-dir", directory, port=port).wait_until_running()


def same(node, rows):
    for key, number in rows.items():
        assert get(node, key).value == str(number).encode()


def test_three_to_one_to_five_under_load(processes):
    nodes = processes.cluster(3)
    finished = [start(nodes[0], f"done-{number}", 20, 0) for number in range(5)]
    for run in finished:
        assert f'"result":{fibonacci(20)}' in result(nodes[1], run)
    running = [start(nodes[0], f"running-{number}", 40, 250) for number in range(5)]
    revision = put(nodes[0], "fixed", "value", request="fixed-request")
    load = Load(nodes)
    _, (follower, _) = leader_and_followers(nodes)
    rows = backup(processes, load, follower, "one.sqlite")
    load.end()
    assert processes.run("backup", "--out", "one.sqlite", "--address", nodes[0].address)[0] == 1
    with sqlite3.connect(processes.directory / "one.sqlite") as file:
        counted = dict(file.execute("SELECT status, count(*) FROM workflows GROUP BY status"))
        assert counted == {"completed": 5, "running": 5}
        steps = file.execute("SELECT count(*) FROM steps WHERE workflow_id LIKE 'done-%'").fetchone()[0]
        assert steps == 100
    for node in nodes:
        node.end()

    one = restore(processes, "one.sqlite")
    status = one.status()
    assert (status.node_id, len(status.members)) == (4, 1)
    same(one, rows)
    assert get(one, "fixed").value == b"value"
    # Requests of the old cluster are recognised: the same answer, nothing happens twice.
    assert put(one, "fixed", "another", request="fixed-request") == revision
    assert get(one, "fixed").value == b"value"
    for run in finished:
        assert f'"result":{fibonacci(20)}' in result(one, run)
    for run in running:
        assert f'"result":{fibonacci(40)}' in result(one, run)

    # New numbers: a put with a number of the first load has its request id, so it would change nothing.
    load = Load([one], after=max(load.tried.values()))
    rows = backup(processes, load, one, "two.sqlite")
    load.end()
    one.end()
    first = restore(processes, "two.sqlite")
    five = [first] + [processes.node("--peers", first.address, "--discovery-timeout", 300) for _ in range(4)]
    for node in five:
        node.wait_until_running()
    wait_for_voters(first, 5)
    for node in five:
        same(node, rows)
        for run in finished + running:
            assert '"result"' in result(node, run)
    put(five[3], "after", "it")
    assert get(five[1], "after").value == b"it"


def test_what_cannot_be_restored(processes):
    node = processes.node("--bootstrap").wait_until_running()
    put(node, "key", "value")
    assert processes.run("backup", "--out", "b.sqlite", "--address", node.address)[0] == 0
    flags = ("--data-dir", "restored", "--address", "127.0.0.1:1")
    content = (processes.directory / "b.sqlite").read_bytes()
    assert len(content) % 4096 == 0
    code, _, err = processes.run("restore", "--from", "missing", *flags)
    assert code == 1 and "Cannot restore missing: no such file" in err and "Set --from to" in err
    assert not (processes.directory / "restored").exists()

    def refused(name, bytes_):
        (processes.directory / name).write_bytes(bytes_)
        code, out, err = processes.run("restore", "--from", name, *flags)
        assert (code, out) == (1, ""), err
        return err

    for page in range(len(content) // 4096):
        flipped = bytearray(content)
        flipped[page * 4096 + 4088] ^= 1
        assert f"Cannot restore flipped-{page}" in refused(f"flipped-{page}", flipped)
    assert "Cannot restore short" in refused("short", content[:-4096])
    assert "Cannot restore text" in refused("text", b"not a database" * 1000)
    with sqlite3.connect(processes.directory / "b.sqlite") as file:
        file.execute("UPDATE backup SET format = 2")
    file.close()
    # Whoever writes to it with another program takes the checksums off.
    assert "is damaged" in refused("changed", (processes.directory / "b.sqlite").read_bytes())
    (processes.directory / "b.sqlite").write_bytes(content)
    code, _, err = processes.run("restore", "--from", "b.sqlite", *flags)
    assert code == 0, err


def test_the_views_show_the_workflows_of_both_kinds_and_all_namespaces(processes):
    loaded = LoadedNode(processes)
    for name in ("shop", "gone"):
        loaded.command("namespace", "create", name, "--retention", "30d")
        loaded.start(1, namespace=name)
    loaded.command("namespace", "delete", "gone", "--yes")
    result(loaded.node, start(loaded.node, "swift", 3, 0))
    loaded.command("backup", "--out", "views.sqlite")
    with sqlite3.connect(processes.directory / "views.sqlite") as file:
        rows = file.execute("SELECT namespace, workflow_id, kind, type, lower(status), ended IS NULL FROM executions ORDER BY run")
        assert rows.fetchall() == [
            ("shop", "run-0", "temporal", "Order", "running", 1), ("default", "swift", "swift", "fibonacci", "completed", 0)]
        assert file.execute("SELECT count(DISTINCT run) FROM execution_events JOIN executions USING (run)").fetchone() == (2,)

    port = free_port()
    code, out, err = processes.run("restore", "--from", "views.sqlite", "--data-dir", "new", "--address", f"127.0.0.1:{port}")
    assert code == 0, out + err
    loaded.node = processes.node("--data-dir", "new", port=port).wait_until_running()
    assert "retention 30d" in loaded.command("namespace", "describe", "shop")
    assert "run-0" in loaded.command("workflow", "list", "--namespace", "shop")


def test_a_backup_streams_to_a_pipe_but_not_to_a_terminal(processes, tmp_path):
    node = processes.node("--bootstrap", "--data-dir", "old").wait_until_running()
    for number in range(15):
        put(node, f"key-{number}", "x" * 200_000, request=str(number))

    def stream(out, *flags):
        command = [processes.program, "backup", "--address", node.address, "--out", "-", *flags]
        return subprocess.run(command, cwd=tmp_path, stdout=out, stderr=subprocess.PIPE, timeout=120, check=False)

    (keyboard, terminal), (reader, writer) = os.openpty(), os.pipe()
    os.close(reader)
    for out, words in (terminal, b"is a terminal"), (writer, b"The backup is incomplete"):
        done = stream(out)
        os.close(out)
        assert done.returncode == 1 and words in done.stderr, done.stderr
    os.close(keyboard)
    done = stream(subprocess.PIPE, "--output", "json")
    progress, brace, summary = done.stderr.partition(b"{")
    assert done.returncode == 0 and b"% of" in progress and not (tmp_path / "-").exists(), done.stderr
    assert json.loads(brace + summary)["byteCount"] == len(done.stdout)
    (tmp_path / "backup").write_bytes(done.stdout)
    node.end()
    code, _, errors = processes.run("restore", "--from", "backup", "--data-dir", "new", "--address", node.address)
    assert code == 0, errors
    assert get(processes.node("--data-dir", "new", port=node.port).wait_until_running(), "key-14").value == b"x" * 200_000
