"""One byte changes in a state store: the repair from peers, `cluster verify`, and a recovery that leaves the run out."""

import json
import random
import sqlite3
import struct
from contextlib import closing

import grpc

from migration.busy_keys import Bank, assert_unavailable
from migration.export_sides import END
from storage.checksums import PAGE, crc32c
from storage.data_files import data, stop
from storage.write_load import Load
from support.commands import succeed
from support.many_runs import LoadedNode
from support.nodes import leader_and_followers, wait_for
from support.object_player import STATE, ObjectPlayer
from support.temporal_player import Player, command
from workflow_features.versioned_player import PINNED, VersionedPlayer

# Random bytes cannot be compressed, so they can be found in the file.
MARK = random.Random(1).randbytes(16_000)
MARKED = {"payloads": [{"metadata": {"encoding": b"binary/plain"}, "data": MARK}]}


def change_marked_history(processes, node, *, with_checksum=False):
    """Stops the node, once its store has the history."""
    path = processes.directory / data(node) / "state/1.state"
    Player(node.channel, "count").call("CountWorkflowExecutions")
    stop(node)
    content = bytearray(path.read_bytes())
    for start in range(0, len(content), PAGE):
        if content[start + 4 : start + PAGE - 8] in MARK:
            content[start + 100] ^= 1
            if with_checksum:
                end = start + PAGE - 8
                struct.pack_into("<Q", content, end, crc32c(struct.pack("<Q", start) + content[start:end]))
    path.write_bytes(content)


def test_a_node_replaces_its_damaged_store_and_verify_names_a_run_that_differs(processes):
    leader, (victim, other) = leader_and_followers(processes.cluster(3))
    player, number = Player(leader.channel, "order"), victim.status().node_id
    wait_for("the cluster has its level", lambda: victim.status().protocol_level >= 8)
    run = player.start(input=MARKED).run_id
    player.start(workflow_id="unharmed")
    change_marked_history(processes, victim)
    code, _, err = processes.run("log", "verify", data(victim))
    assert code == 1 and "1.state is damaged at byte" in err
    verify = ("cluster", "verify", "--address", leader.address)
    code, _, err = processes.run(*verify)
    assert code == 4 and f"node {number} was not compared" in err

    victim = processes.node(port=victim.port).wait_until_running()
    player.signal()
    wait_for("the store is replaced", lambda: "a damaged state store is replaced" in victim.err.text)
    assert victim.status().node_id == number
    assert Player(victim.channel, "order").history() == player.history()
    load = Load([leader, other])
    try:
        load.goes_on()
        code, out, err = processes.run(*verify)
        assert code == 0 and "the same on nodes 1, 2, 3: 2 runs" in out, out + err
    finally:
        load.stop()

    change_marked_history(processes, victim, with_checksum=True)
    assert processes.run("log", "verify", data(victim))[0] == 0
    processes.node(port=victim.port).wait_until_running()
    code, out, _ = processes.run(*verify, "--output", "json")
    (found,) = json.loads(out)["differences"]
    assert (code, found["workflowID"], found["runUUID"], found["part"]) == (1, "order", run, "history")
    assert [number] in found["nodeIDs"] and len(found["nodeIDs"]) == 2


def test_nothing_waits_for_the_runs_that_a_recovery_leaves_out(processes):
    node = processes.node("--bootstrap").wait_until_running()
    parent, pinned = Player(node.channel, "parent"), VersionedPlayer(node.channel, "pinned")
    child = {"workflow_type": {"name": "Child"}, "task_queue": {"name": "children"}}
    parent.run(*(command("start_child_workflow_execution", workflow_id=name, **child) for name in ("lost", "kept")))
    for name in ("lost", "kept"):
        parent.history(workflow_id=name)
    parent.signal(workflow_execution={"workflow_id": "lost"}, input=MARKED)
    pinned.join("1")
    pinned.route("1")
    for name, value in (("pinned-lost", MARKED), ("pinned-kept", None)):
        pinned.start(workflow_id=name, input=value)
        pinned.work("1", PINNED)
    for name, value in (("deleted", None), ("reused", MARKED)):
        player = Player(node.channel, name)
        player.run(command("complete_workflow_execution"))
        player.start(input=value)
    parent.call("DeleteWorkflowExecution", workflow_execution={"workflow_id": "deleted"})
    change_marked_history(processes, node)

    code, out, err = processes.run("cluster", "recover", "--data-dir", data(node), "--address", node.address, "--yes")
    assert code == 0, out + err
    path = processes.directory / data(node) / "state.1/1.state"
    with closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as store:
        assert store.execute("SELECT version, count FROM version_counts WHERE pinned = 1").fetchall() == [("pinned.1", 1)]
    parent.channel = processes.node(port=node.port).wait_until_running().channel
    parent.history(having="child_workflow_execution_terminated")
    assert [each.workflow_id for each in parent.describe().pending_children] == ["kept"]
    for name in ("deleted", "reused"):
        assert parent.attempt("DescribeWorkflowExecution", execution={"workflow_id": name}).code == grpc.StatusCode.NOT_FOUND


def test_verify_compares_a_large_state_in_parts(processes):
    loaded = LoadedNode(processes)
    loaded.start(36, 1_000_000)
    found = json.loads(loaded.command("cluster", "verify", "--output", "json"))
    assert (found["runCount"], loaded.node.group().applied_index) == (36, found["index"] + 1)


def test_a_recovery_holds_the_key_of_a_lost_state_and_keeps_joiners(processes):
    node = processes.node("--bootstrap").wait_until_running()
    bank = Bank(processes, node, "bank").create()
    described, files = bank.fill(), ObjectPlayer(node.channel, "File", "bank")
    files.send("lost", "set", 0)
    files.complete(files.task(), command("record_marker", marker_name=STATE, details={"state": MARKED}), END)
    bank.run("export", "--out", "files.jsonl", "--query", "WorkflowType = 'File'")
    change_marked_history(processes, node)
    succeed(processes, "cluster", "recover", "--data-dir", data(node), "--address", node.address, "--yes")
    bank.node = processes.node(port=node.port).wait_until_running()
    files.channel = bank.node.channel
    assert_unavailable(files, "lost")
    assert "could not read this state" in bank.run("import", "--held", "list")[0]
    bank.take("files.jsonl")
    bank.run("import", "--held", "release", "--yes")
    assert files.ask("ReadObject", key="lost").state.data == MARK
    bank.finish(described)
