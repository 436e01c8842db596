"""What a state store keeps of repeated payloads, and that backups and restored clusters have all of them."""

import random
import sqlite3
import subprocess
from contextlib import closing

from storage.data_files import data, stop
from storage.packed_rows import unpack_rows
from storage.store_checks import back_up, histories
from support.nodes import PATIENCE, wait_for
from support.temporal_player import Player


def content(path, packed_size_max=None):
    with closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as file, closing(sqlite3.connect(":memory:")) as copy:
        assert file.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        file.backup(copy)
        if packed_size_max:
            size = "SELECT sum(length(events)) + (SELECT length(state) FROM run_states) FROM run_events"
            assert copy.execute(size).fetchone()[0] < packed_size_max
            unpack_rows(copy)
        return [*histories(copy).values(), *copy.execute("SELECT state FROM run_states").fetchone()]


def test_a_payload_is_stored_once_and_a_backup_has_each_copy(processes):
    node = processes.node("--bootstrap").wait_until_running()
    wait_for("the cluster has its level", lambda: node.status().protocol_level >= 8)
    player, secret = Player(node.channel, "order"), random.Random(1).randbytes(300_000)
    value = {"payloads": [{"metadata": {"encoding": b"binary/encrypted"}, "data": secret}]}
    player.start(input=value, retry_policy={"maximum_attempts": 2})
    for _ in range(3):
        player.signal(input=value)
        # A count ends the batch.
        player.call("CountWorkflowExecutions")
    history, backup = player.history(), back_up(processes, node)
    streamed = processes.directory / "streamed.sqlite"
    command = [processes.program, "backup", "--address", node.address, "--out", "-"]
    streamed.write_bytes(subprocess.check_output(command, timeout=PATIENCE))
    stop(node)
    stored = content(processes.directory / data(node) / "state/1.state", len(secret) + 2_000)
    assert [part.count(secret) for part in stored] == [4, 1]
    assert content(backup) == content(streamed) == stored

    code, out, err = processes.run("restore", "--from", backup, "--data-dir", "new", "--address", node.address)
    assert code == 0, out + err
    (restored,) = (processes.directory / "new").glob("state*/1.state")
    assert content(restored, len(secret) + 2_000) == stored
    player.channel = processes.node("--data-dir", "new", port=node.port).wait_until_running().channel
    assert player.history() == history
