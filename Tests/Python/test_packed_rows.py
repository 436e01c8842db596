"""What a state store keeps of repeated payloads, and that backups and restored clusters have all of them."""

import random
import sqlite3
from contextlib import closing

from nodes import wait_for
from packed_rows import unpack_rows
from store_checks import back_up, histories
from temporal_player import Player
from test_damage import data, stop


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
    stop(node)

    with closing(sqlite3.connect(processes.directory / data(node) / "state/1.state")) as store:
        size = "SELECT sum(length(events)) + (SELECT length(state) FROM run_states) FROM run_events"
        assert store.execute(size).fetchone()[0] < len(secret) + 2_000
        unpack_rows(store)
        with closing(sqlite3.connect(f"file:{backup}?immutable=1", uri=True)) as plain:
            assert [events.count(secret) for events in histories(plain).values()] == [4]
            assert histories(store) == histories(plain)
            states = [file.execute("SELECT state FROM run_states").fetchone()[0] for file in (store, plain)]
            assert states[0] == states[1] and secret in states[0]

    code, out, err = processes.run("restore", "--from", backup, "--data-dir", "new", "--address", node.address)
    assert code == 0, out + err
    player.channel = processes.node("--data-dir", "new", port=node.port).wait_until_running().channel
    assert player.history() == history
