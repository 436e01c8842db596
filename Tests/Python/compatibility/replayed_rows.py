"""The replicated state that a log leads to, byte for byte: Tests/Releases/README.md."""

import contextlib
import hashlib
import shutil
import signal
import sqlite3
import tempfile

import grpc
from temporalio.api.history.v1 import History

from compatibility.releases import unpack
from storage.packed_rows import unpack_rows
from storage.store_checks import histories
from support.nodes import wait_for
from support.wire_fields import decode

# Nodes delete the rows of a deleted namespace at any time. The high bits of the column are the kind of the run.
LIVE = "namespace & 1073741823 NOT IN (SELECT number FROM namespaces WHERE record IS NULL)"
# The tables that only serve searches are left out: a version may fill them in another way.
TABLES = [
    "engine", "namespaces WHERE record NOT NULL", "variables", "nexus_endpoints", "batch_jobs", "deployments", "version_counts",
    "schedules", "schedule_definitions", "schedule_outcomes", "time_zones", f"slot_counts WHERE {LIVE}",
]
# A store gets these tables with their first rows.
OPTIONAL_TABLES = ["fence", "message_answers"]


def digest(value):
    return hashlib.sha256(value).hexdigest()[:8] if isinstance(value, bytes) else value


def rows_of(store):
    """For each run and table, a line for each of its parts."""
    rows, encoded = {}, histories(store)
    for run, name, state in store.execute(f"SELECT run, workflow_id, state FROM run_states WHERE {LIVE}"):
        events = zip(History.FromString(encoded[run]).events, decode(encoded[run])[1])
        rows[f"run {run} '{name}'"] = [
            *(f"state field {number}: {[digest(value) for value in values]}" for number, values in decode(state).items()),
            *(f"event {event.event_id} of type {event.event_type}: {digest(data)}" for event, data in events),
        ]
    present = {name for (name,) in store.execute("SELECT name FROM sqlite_master")}
    for table in TABLES + [name for name in OPTIONAL_TABLES if name in present]:
        rows[table.split()[0]] = [str([digest(value) for value in row]) for row in store.execute(f"SELECT * FROM {table}")]
    return rows


def replay(processes, folder):
    """The node is one of two voters. Alone it applies its log, and can add nothing, so the protocol level stays."""
    unpack(folder / "minority.tar.xz", processes.directory / "minority")
    return wait_for("the store has the whole log", lambda: run_once(processes))


def run_once(processes):
    """None if the node has stopped before it has stored all entries."""
    node = processes.node("--data-dir", "minority/data")

    def last_index():
        assert node.is_running, node.err.text
        with contextlib.suppress(grpc.RpcError):
            group = node.group()
            return len(group.replicas) == 2 and group.applied_index == group.commit_index and group.applied_index

    index = wait_for("the log is applied", last_index)
    node.send(signal.SIGTERM)
    assert node.wait() == 0, node.err.text
    # SQLite may write to the files that it opens.
    with tempfile.TemporaryDirectory() as copy:
        shutil.copytree(processes.directory / "minority/data/state", copy, dirs_exist_ok=True)
        with contextlib.closing(sqlite3.connect(f"{copy}/1.state")) as store:
            unpack_rows(store)
            return rows_of(store) if store.execute("SELECT applied_index FROM head").fetchone() == (index,) else None


def changed_rows(new, old):
    for name in sorted(new.keys() | old.keys()):
        now, before = new.get(name, []), old.get(name, [])
        if changed := set(now) ^ set(before):
            lost, gained = ([line for line in lines if line in changed][:6] for lines in (before, now))
            yield f"{name} had {lost!s:.300}, and has {gained!s:.300}"
