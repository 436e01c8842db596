"""What must hold within a state store, and between those of replicas. `RunTables` describes the tables."""

import collections
import contextlib
import itertools
import sqlite3

from temporalio.api.history.v1 import History, HistoryEvent

from support.nodes import wait_for
from support.wire_fields import decode

# Fields of `ExecutionState` in proto/temporal/engine.proto, and of a message in its outbox.
BUFFERED, PARENT, CHILDREN, OUTBOX, SLOT, CHANGE_COUNT = 13, 21, 23, 24, 47, 53
CHILD_START, CHILD_END = 4, 7
# The kind of the rows in `run_tasks` that stay after a run's end.
NOTICE = 91


def back_up(processes, node):
    path = processes.directory / f"store-{node.port}.sqlite"
    status = node.status()
    is_divided = any(member.other_group_id for member in status.members)
    flags = ("--only-group", status.groups[-1].group_id) if is_divided else ()
    wait_for("a backup", lambda: processes.run("backup", "--out", path, "--force", *flags, "--address", node.address)[0] == 0)
    return path


def copied_store(processes, node):
    return contextlib.closing(sqlite3.connect(f"file:{back_up(processes, node)}?mode=ro&immutable=1", uri=True))


def histories(store):
    found = collections.defaultdict(bytes)
    for run, events in store.execute("SELECT run, events FROM run_events ORDER BY run, first_event"):
        found[run] += events
    return found


def contradictions(store):
    """Where the derived tables of one store disagree with its runs."""
    tasks = "FROM run_tasks WHERE namespace IN (SELECT number FROM namespaces WHERE record NOT NULL)"
    checks = {
        "run_counts differs from the runs": """SELECT * FROM (SELECT namespace, type, status, count(*) FROM run_states GROUP BY 1, 2, 3
            EXCEPT SELECT * FROM run_counts) UNION ALL SELECT * FROM (SELECT * FROM run_counts
            EXCEPT SELECT namespace, type, status, count(*) FROM run_states GROUP BY 1, 2, 3)""",
        "stored_bytes differs from the runs": """SELECT namespace, sum(count) FROM (SELECT * FROM stored_bytes WHERE namespace >= 0
            UNION ALL SELECT namespace & 1073741823, -history_bytes FROM run_states) GROUP BY 1 HAVING sum(count) != 0""",
        "wait_groups differs from run_waits": """SELECT * FROM (SELECT namespace, wait, count(*) FROM run_waits GROUP BY 1, 2
            EXCEPT SELECT namespace, wait, count FROM wait_groups) UNION ALL SELECT * FROM (SELECT namespace, wait, count FROM wait_groups
            EXCEPT SELECT namespace, wait, count(*) FROM run_waits GROUP BY 1, 2)""",
        "a running run has no wait": "SELECT run FROM run_states WHERE status = 1 EXCEPT SELECT run FROM run_waits",
        "a wait has no running run": "SELECT run FROM run_waits EXCEPT SELECT run FROM run_states WHERE status = 1",
        "events without a run": "SELECT run FROM run_events EXCEPT SELECT run FROM run_states",
        "attributes without a run": "SELECT run, closed_ms FROM run_attributes EXCEPT SELECT run, closed_ms FROM run_states",
        "a task without an active run": f"SELECT run {tasks} AND kind != {NOTICE} EXCEPT SELECT run FROM run_states WHERE status = 1 OR due_ms NOT NULL",
        "a notice without its run": f"SELECT run, due_ms {tasks} AND kind = {NOTICE} EXCEPT SELECT run, closed_ms FROM run_states",
        "a history is not whole": """SELECT run FROM run_states AS r
            WHERE history_bytes != (SELECT total(length(events)) FROM run_events WHERE run = r.run)""",
        "an id has two running runs": "SELECT namespace, workflow_id FROM run_states WHERE status = 1 GROUP BY 1, 2 HAVING count(*) > 1",
    }
    found = [f"{name}: {rows[:3]}" for name, sql in checks.items() if (rows := store.execute(sql).fetchall())]
    live = {0} | {number for (number,) in store.execute("SELECT number FROM namespaces WHERE record NOT NULL")}
    slots = collections.Counter()
    for section, state in store.execute("SELECT namespace, state FROM run_states WHERE status = 1"):
        for slot in map(decode, decode(state)[SLOT]):
            slots[section, 2 if slot[3] else 1] += 1
    stored = {
        (n, k): c for n, k, c in store.execute("SELECT namespace, kind, sum(count) FROM slot_counts WHERE kind > 0 GROUP BY 1, 2")
    }
    if {k: v for k, v in slots.items() if k[0] in live} != {k: v for k, v in stored.items() if k[0] in live}:
        found.append(f"slot_counts {stored} differs from the runs {dict(slots)}")
    return found + [
        f"run {run} waits for a child (event {event}) that will never report" for run, event in orphaned_waits(store, live)
    ]


def orphaned_waits(store, live):
    """Each open child of a running run is about to begin, runs and knows this parent, or has an end that is on its way."""

    def child_of(encoded):
        event = HistoryEvent.FromString(encoded)
        kind = event.WhichOneof("attributes")
        is_end = "child_workflow_execution" in kind and "started" not in kind
        return getattr(event, kind).initiated_event_id if is_end else None

    waits, promised = set(), set()
    for run, section, status, raw in store.execute(
        "SELECT run, namespace, status, state FROM run_states WHERE status = 1 OR due_ms NOT NULL"
    ):
        state = decode(raw)
        if status == 1 and section in live:
            waits |= {(run, decode(child)[1][0]) for child in state[CHILDREN]}
            promised |= {(parent[1][0], parent[2][0]) for parent in map(decode, state[PARENT])} | {
                (run, child_of(event)) for event in state[BUFFERED]
            }
        for message in map(decode, state[OUTBOX]):
            promised |= {(run, message[1][0]) for _ in message[CHILD_START]} | {
                (end[1][0], child_of(end[2][0])) for end in map(decode, message[CHILD_END])
            }
    return sorted(waits - promised)


def differences(one, other):
    """Runs that have changed equally often must be equal, and so must the common beginnings of histories. At the same applied index
    all else must be equal, too, except for ended runs, which nodes delete at different times."""
    found, (events, others) = [], map(histories, (one, other))
    mine, theirs = (dict(store.execute("SELECT run, state FROM run_states")) for store in (one, other))
    is_level = len({store.execute("SELECT applied_index FROM head").fetchone() for store in (one, other)}) == 1
    for run in mine.keys() & theirs.keys():
        size = min(len(events[run]), len(others[run]))
        if events[run][:size] != others[run][:size]:
            found.append(f"the histories of run {run} differ")
        if mine[run] != theirs[run]:
            a, b = decode(mine[run]), decode(theirs[run])
            if is_level or a[CHANGE_COUNT] == b[CHANGE_COUNT]:
                found.append(
                    f"the states of run {run} differ in the fields {[n for n in a.keys() | b.keys() if a.get(n) != b.get(n)]}"
                )
    if is_level:
        live = "namespace & 1073741823 IN (SELECT number FROM namespaces WHERE record NOT NULL)"
        tables = [
            "engine",
            "namespaces WHERE record NOT NULL",
            "variables",
            "origins",
            "reset_pieces",
            "nexus_endpoints",
            "nexus_key",
            "batch_jobs",
            "deployments",
            "version_counts",
            "schedules",
            "schedule_definitions",
            "schedule_outcomes",
            "schedule_attributes",
            "time_zones",
            f"run_states WHERE (status = 1 OR due_ms NOT NULL) AND {live}",
        ]
        for table in tables + [f"{name} WHERE {live}" for name in ("run_tasks", "slot_counts", "run_waits", "wait_groups")]:
            if rows := set(one.execute("SELECT * FROM " + table)) ^ set(other.execute("SELECT * FROM " + table)):
                found.append(f"{table.split()[0]} differs in {len(rows)} rows: {str(sorted(rows, key=str)[:2])[:400]}")
    return found, is_level


def check_replicas(processes, nodes):
    """Repeats the comparison until the stores are at one index."""

    def compare():
        with contextlib.ExitStack() as opened:
            stores = [opened.enter_context(copied_store(processes, node)) for node in nodes]
            compared = [differences(stores[0], store) for store in stores[1:]]
            found = [text for store in stores for text in contradictions(store)] + [
                text for texts, _ in compared for text in texts
            ]
        assert not found, "\n".join(found)
        return all(is_level for _, is_level in compared)

    wait_for("the stores are at one index", compare)


def most_at_once(stores, kind):
    """Of the ended runs of a type, from the first task of each to its end: by the entries of one log, or by the times of several."""
    marks = []
    for store in stores:
        encoded = histories(store)
        for run, closed in store.execute("SELECT run, closed_index FROM run_states WHERE type = ? AND status > 1", [kind]):
            events = History.FromString(encoded[run]).events
            if tasks := [event for event in events if event.HasField("workflow_task_scheduled_event_attributes")]:
                times = [event.event_time.ToNanoseconds() for event in (tasks[0], events[-1])]
                marks += zip(times if len(stores) > 1 else (tasks[0].task_id, closed), (1, -1), strict=True)
    return max(itertools.accumulate(step for _, step in sorted(marks)), default=0)
