"""An entry that stops every node, and the way back of docs/operating/recovery.md."""

import contextlib
import re
import sqlite3
import struct

from storage.checksums import PAGE, crc32c
from storage.data_files import data, stop
from storage.packed_rows import unpack_rows, varint
from support.nodes import wait_for
from support.temporal_player import Player

# `ExecutionState.external_payload_count`
COUNT_FIELD = 161
EXTERNAL = {"payloads": [{"external_payloads": [{"size_bytes": 1}]}]}


def plant_bug(store):
    """Stands in for a bug of the engine: the count of the workflow's external payloads overflows with the next one."""
    with contextlib.closing(sqlite3.connect(store)) as database, database:
        unpack_rows(database)
        ((run, state),) = database.execute("SELECT run, state FROM run_states WHERE workflow_id = 'fatal'").fetchall()
        database.execute("UPDATE run_states SET state = ? WHERE run = ?", (state + varint(COUNT_FIELD << 3) + varint(2**63 - 1), run))
    content = bytearray(store.read_bytes())
    for start in range(0, len(content), PAGE):
        end = start + PAGE - 8
        struct.pack_into("<Q", content, end, crc32c(struct.pack("<Q", start) + content[start:end]))
    store.write_bytes(content)


def restart(processes, nodes, *flags):
    for node in nodes:
        node.end()
    return [processes.node(*flags, port=node.port) for node in nodes]


def last_words(nodes):
    stopped = wait_for("a node stops", lambda: next((node for node in nodes if not node.is_running), None))
    assert stopped.wait() < 0
    return stopped.err.text


def test_the_nodes_name_a_fatal_entry_and_continue_without_it(processes, monkeypatch):
    # Swift's backtracer outlives a node that is killed while it crashes, and keeps its pipes open.
    monkeypatch.setenv("SWIFT_BACKTRACE", "enable=no")
    nodes = processes.cluster(3)
    run_id = Player(nodes[0].channel, "fatal").run().run_id
    Player(nodes[0].channel, "other").run()
    for node in nodes:
        Player(node.channel, "count").call("CountWorkflowExecutions")
    for node in nodes:
        stop(node)
        plant_bug(processes.directory / data(node) / "state/1.state")

    nodes = [node.wait_until_running() for node in restart(processes, nodes)]
    Player(nodes[0].channel, "other", first_request=100).signal()
    fatal = Player(nodes[0].channel, "fatal", first_request=100)
    fatal.attempt("SignalWorkflowExecution", workflow_execution=fatal.execution, signal_name="go", input=EXTERNAL)
    words = last_words(nodes)
    found = re.search(rf'at log entry (\d+) of group 1: command signal, workflow "fatal", run {run_id}, namespace default\.', words)
    assert found, words
    entry = re.search(rf"--skip-entry (1:{found[1]}:\d+), which drops the command and terminates the workflow", words)[1]

    # The same index with another time is an entry of another cluster.
    nodes = restart(processes, nodes, "--skip-entry", f"1:{found[1]}:1")
    assert f"--skip-entry {entry}," in last_words(nodes)

    nodes = [node.wait_until_running() for node in restart(processes, nodes, "--skip-entry", entry)]
    fatal, other = (Player(nodes[0].channel, name, first_request=200) for name in ("fatal", "other"))
    end = fatal.history().history.events[-1].workflow_execution_terminated_event_attributes
    assert f"skipped log entry {found[1]}" in end.reason
    assert any(event.HasField("workflow_execution_signaled_event_attributes") for event in other.history().history.events)
    other.signal()
    assert processes.run("cluster", "verify", "--address", nodes[0].address)[0] == 0

    for node in nodes:
        stop(node)
    nodes = [node.wait_until_running() for node in restart(processes, nodes)]
    Player(nodes[0].channel, "other", first_request=300).signal()


def test_a_malformed_entry_is_refused(processes):
    code, _, err = processes.run("--address", "127.0.0.1:0", "--bootstrap", "--skip-entry", "17")
    assert code != 0 and "GROUP:INDEX:TIME" in err
