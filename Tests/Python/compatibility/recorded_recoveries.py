"""The workloads of `archived-logs` from protocol level 9 on: repairs, lost partners and results, and removed groups."""

import json

from compatibility.archived_logs import ARCHIVE, ArchivedCluster
from compatibility.recorded_clusters import NUMBERS, SHOP, family, signal_to, two_shards
from compatibility.recorded_run import Run, activity, child, continue_as_new, fail, finish, timer
from compatibility.recorded_swift import propose
from compatibility.recorded_temporal import let_pass
from compatibility.recorder import Recorder
from compatibility.releases import VARIABLES
from support.public_api import encoded
from support.wire_fields import decode

SCENARIOS = []
ONCE = {"retry_policy": {"maximum_attempts": 1}}
# Numbers of `ExecutionCommand` and `PartnerFate`.
SETTLE_WAITS = 401
ALIVE, ENDED, GONE = 1, 3, 4


def scenario(function):
    SCENARIOS.append(function)
    return function


@scenario
def repairs_that_keep_steps(processes):
    cluster = ArchivedCluster(processes)
    for name, flags in [("resumed", []), ("decided again", ["--decide-again"]), ("one branch", ["--step", "first"])]:
        run = cluster.workflow(name, "default").begin(activity("1", activity_type={"name": "first"}, **ONCE))
        task = run.poll_activity()
        run.heartbeat(task)
        run.fail_activity(task)
        if name == "one branch":
            run.step(activity("2"))
            run.complete_activity(run.poll_activity())
        run.step(fail())
        cluster.command("workflow", "repair", name, "--yes", "--allow-repeats", *flags)
        cluster.note(name)
        run.step()
    parent = cluster.workflow("parent", "default").begin(child("child"))
    parent.step()
    run = cluster.workflow("child", "default")
    run.step(activity("1", **ONCE))
    run.fail_activity(run.poll_activity())
    run.step(fail())
    parent.step(fail())
    cluster.command("workflow", "repair", "parent", "--yes", "--allow-repeats")
    return cluster


@scenario
def shards_as_one_group(processes):
    cluster = two_shards(processes)
    receivers = [cluster.workflow(f"receives {number}").begin(timer("1")) for number in NUMBERS]
    signals = [signal_to(each.name) for each in receivers]
    sender = cluster.workflow("sends in each run").begin(*signals, *signals, continue_as_new())
    sender.step(*signals, finish())
    sender.begin(*signals)
    cluster.workflow("ends with its starts").begin(*(child(f"unconfirmed {number}") for number in NUMBERS), finish())
    job = ("batch", "start", "signal", "--signal", "tick", "--query", "WorkflowId STARTS_WITH 'receives'", *SHOP)
    code = json.loads(cluster.command(*job, "--dry-run", "--output", "json"))["expect"]
    cluster.command(*job, "--expect", code, "--reason", "why", "--rate", 2, "--job", "bound", "--yes")
    cluster.note("the job has its confirmed runs")
    cluster.command("batch", "describe", "bound", "--wait", *SHOP)
    cluster.command("namespace", "update", "shop", "--max-running", 2)
    receivers[0].step(*(child(f"beyond the quota {number}") for number in NUMBERS))
    let_pass(cluster.recorder, 2)
    return cluster


@scenario
def lost_partners(processes):
    """A real partner is lost only with the data of its group, so this proposes the findings as the leader does."""
    cluster = two_shards(processes)
    parent, _ = family(cluster, "waits", "default")
    parent.signal()
    task = parent.poll()
    parent.complete(task)
    [index] = decode(task.task_token)[1]
    first, second, third, *_ = (each.initiated_id for each in parent.describe().pending_children)
    for about, event, fate, is_rewound in [
        ("reminded", first, ENDED, 0), ("lost", first, ENDED, 0), ("found again", first, ALIVE, 0),
        ("deleted", second, GONE, 0), ("forgotten", third, GONE, 1),
    ]:
        partner = encoded(1, event) + encoded(5, fate) + encoded(8, is_rewound)
        propose(cluster.recorder, execution={"command": encoded(SETTLE_WAITS, encoded(1, index) + encoded(2, partner))})
        cluster.note(about)
    return cluster


@scenario
def lost_results(processes):
    """The archive begins with a restored backup. A limit for its lag keeps the marks of the attempts out of the first image."""
    [old] = processes.cluster(1)
    recorder, tasks = Recorder(old), {}
    for name in ("retried", "last attempt", "dismissed", "heard"):
        tasks[name] = Run(recorder, name).begin(activity("1", **ONCE if name == "last attempt" else {})).poll_activity()
    recorder.call(VARIABLES, "Put", key="before")
    for words in (["backup", "--out", "backup"], ["restore", "--from", "backup", "--data-dir", "restored"]):
        code, out, err = processes.run(*words, "--address", old.address)
        assert code == 0, out + err
        if words[0] == "backup":
            old.end()
    restored = processes.node("--data-dir", "restored", *ARCHIVE, "--archive-lag-max", "10s", port=old.port).wait_until_running()
    cluster = ArchivedCluster(processes, nodes=[restored])
    cluster.command("activity", "lost")
    cluster.note("attempts are in doubt")
    cluster.workflow("heard", "default").heartbeat(tasks["heard"])
    cluster.command("activity", "lost", "--workflow", "retried", "--retry")
    cluster.command("activity", "lost", "--workflow", "last attempt", "--retry", "--repeat-last-attempts")
    cluster.command("activity", "lost", "--workflow", "dismissed", "--dismiss")
    cluster.recorder.call(VARIABLES, "Put", key="after")
    return cluster


@scenario
def removed_group(processes):
    cluster = ArchivedCluster(processes)
    cluster.add_group()
    cluster.change("group", "remove", 2)
    del cluster.members[2]
    assert cluster.run("namespace", "create", "late", "--group", 2)[0] != 0
    return cluster
