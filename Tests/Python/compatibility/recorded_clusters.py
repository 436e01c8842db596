"""The workloads of `archived-logs`: groups, shards, splits, imports, exports, and features that need flags of the nodes.
Each scenario makes its own cluster, and returns it."""

import hashlib
import itertools

import transfer_pb2
import transfer_pb2_grpc

from compatibility.archived_logs import ArchivedCluster
from compatibility.recorded_features import endpoint, handle, operation
from compatibility.recorded_jobs import ALLOW_ALL, Schedule, start_job, wait_for_job
from compatibility.recorded_run import (
    NEVER_AGAIN,
    accept,
    activity,
    child,
    command,
    continue_as_new,
    fail,
    finish,
    payloads,
    timer,
)
from compatibility.recorded_swift import propose, waiting
from compatibility.recorded_temporal import LARGE, let_pass
from compatibility.releases import TEMPORAL
from support.nodes import PATIENCE, wait_for, wait_for_voters
from support.public_api import encoded
from support.url_server import URLServer
from workflow_features.versioned_player import PINNED, VersionedPlayer

SCENARIOS = []
SHOP = ("--namespace", "shop")
# So many ids that both shards get some.
NUMBERS = range(6)


def scenario(function):
    SCENARIOS.append(function)
    return function


def two_shards(processes):
    cluster = ArchivedCluster(processes)
    cluster.add_group()
    cluster.command("namespace", "create", "shop", "--groups", "1,2", "--retention", "forever")
    return cluster


def signal_to(name):
    return command("signal_external_workflow_execution", execution={"workflow_id": name}, signal_name="hello")


def family(cluster, name, namespace="shop", **attributes):
    """A parent without a task, and its children, which wait for their first tasks."""
    children = [cluster.workflow(f"{name} {number}", namespace) for number in NUMBERS]
    parent = cluster.workflow(name, namespace).begin(*(child(each.name, **attributes) for each in children))
    wait_for("the children begin", lambda: sum(bool(each.run_id) for each in parent.describe().pending_children) == len(children))
    parent.step()
    return parent, children


# Groups and shards


@scenario
def messages(processes):
    cluster = two_shards(processes)
    for name, end in [("completes", finish()), ("fails", fail()), ("continues", continue_as_new())]:
        for each in family(cluster, name)[1]:
            each.step(end)
    parent, children = family(cluster, "sends")
    names = [f"{name} {number}" for name in ("sends", "nobody", "completes") for number in NUMBERS]
    parent.signal()
    parent.step(*map(signal_to, names), *(command("request_cancel_external_workflow_execution", workflow_id=n) for n in names))
    cluster.workflow("ids are taken").begin(*(child(each.name) for each in children))
    cluster.workflow("ends at once").begin(*(signal_to(each.name) for each in children), continue_as_new())
    for policy in (1, 2, 3):
        family(cluster, f"policy {policy}", parent_close_policy=policy)[0].terminate()
    parent, children = family(cluster, "is reset")
    for each in children[:3]:
        each.step(continue_as_new())
    parent.reset(parent.describe().workflow_execution_info.history_length)
    let_pass(cluster.recorder, 1)
    cluster.note("answers are stored")
    for each in children:
        each.step(finish())
    # Leaders ask for confirmations every 5 s.
    let_pass(cluster.recorder, 12)
    cluster.command("cluster", "verify")
    return cluster


@scenario
def shared_settings(processes):
    cluster = two_shards(processes)
    cluster.command("search-attribute", "create", "Customer", "--type", "Keyword", *SHOP)
    cluster.command("namespace", "update", "shop", "--max-running", 100, "--max-stored-bytes", 100_000_000)
    cluster.command("limit", "set", 1, "--type", "Limited", *SHOP)
    cluster.command("limit", "set", 1, "--task-queue", "narrow", *SHOP)
    kind = {"workflow_type": {"name": "Limited"}}
    runs = [cluster.workflow(f"lends {number}") for number in NUMBERS]
    runs[0].start(**kind)
    for parent, borrower in itertools.pairwise(runs):
        parent.step(child(borrower.name, **kind))
    for number in NUMBERS:
        cluster.workflow(f"waits {number}").start(**kind)
        cluster.workflow(f"works {number}").begin(activity("1", task_queue={"name": "narrow"}))
    cluster.note("slots are lent")
    runs[-1].step(finish())
    runs[0].terminate()
    worker = cluster.workflow("narrow")
    for _ in NUMBERS:
        worker.complete_activity(worker.poll_activity())
    player = VersionedPlayer(cluster.entry.channel, "store", "shop")
    player.join("1", "2")
    player.route("1")
    player.start()
    player.work("1", PINNED, *(child(f"pinned {number}", task_queue=player.queue) for number in NUMBERS))
    player.route("2")
    let_pass(cluster.recorder, 2)
    return cluster


@scenario
def registry(processes):
    cluster = two_shards(processes)
    recorder = cluster.recorder
    cluster.command("namespace", "create", "bank", "--group", 2)
    for namespace in ("bank", "shop"):
        endpoint(recorder, namespace, worker={"namespace": namespace, "task_queue": namespace})
        for number in NUMBERS:
            caller = cluster.workflow(f"calls {namespace} {number}").begin(operation(namespace))
            handle(recorder, namespace, f"handler {number}", namespace).step(fail() if number % 2 else finish())
            wait_for("the result arrives", lambda caller=caller: not caller.describe().pending_nexus_operations)
    cluster.note("operations have ended")
    for namespace in ("bank", "shop"):
        cluster.command("endpoint", "delete", namespace)
        cluster.command("namespace", "delete", namespace, "--yes")
    cluster.command("namespace", "create", "bank", "--group", 2)
    return cluster


@scenario
def splits(processes):
    cluster = ArchivedCluster(processes)
    recorder = cluster.recorder
    for name in ("shop", "stays"):
        cluster.command("namespace", "create", name)
        cluster.workflow("resident", name).begin(activity("1"))
    cluster.command("limit", "set", 4, "--type", "Child")
    parent, children = family(cluster, "halved", "default")
    workers = [cluster.workflow(f"works {number}", "default").begin(activity("1"), timer("1")) for number in NUMBERS]
    tasks = [each.poll_activity() for each in workers]
    for number in range(3):
        waiting(recorder, f"swift {number}")
        cluster.workflow(f"ended {number}", "default").begin(finish())
    schedule = Schedule(recorder, "schedule", {}, overlap_policy=ALLOW_ALL)
    schedule.patch(trigger_immediately={})
    cluster.halve(cluster.split(1, "default", "shop"), "default")
    cluster.note("the namespace is halved")
    for run, task in zip(workers, tasks):
        run.complete_activity(task)
    children[0].terminate()
    parent.terminate()
    # The policies allow all, terminate the running action, and cancel it.
    for policy in (6, 6, 6, 6, 5, 5, 5, 4, 4):
        schedule.patch(trigger_immediately={"overlap_policy": policy})
        let_pass(recorder, 1)
        if policy == ALLOW_ALL:
            schedule.step(finish())
    assert start_job(recorder, "job", "works", termination_operation={})
    wait_for_job(recorder, "job")
    return cluster


@scenario
def aborted_split(processes):
    """A real split is frozen too briefly to abort it, so this proposes the entries as the leader does."""
    cluster = ArchivedCluster(processes)
    cluster.command("namespace", "create", "shop")
    run = cluster.workflow("resident").begin(activity("1"))
    identifier = cluster.recorder.ask(TEMPORAL, "DescribeNamespace", namespace="shop").namespace_info.id
    namespace = encoded(1, 1) + encoded(2, b"shop") + encoded(3, identifier.encode())
    split, abort = encoded(210, encoded(1, 2) + encoded(2, 2) + encoded(3, namespace)), encoded(211, encoded(1, 2))
    for about, entry in [("frozen", split), ("aborted", abort), ("a late split", split)]:
        propose(cluster.recorder, execution={"command": entry})
        cluster.note(about)
    run.complete_activity(run.poll_activity())
    return cluster


# Imports and exports


def fill_shop(cluster):
    family(cluster, "parent")[1][0].step(finish())
    run = cluster.workflow("busy").begin(activity("retried", retry_policy=NEVER_AGAIN), activity("started"), timer("1"))
    run.fail_activity(run.poll_activity())
    run.heartbeat(run.poll_activity())
    run.update("open")
    run.step(messages=[accept("open")])
    run.signal()
    run.poll()
    run.signal("buffered")
    cluster.workflow("chain").begin(continue_as_new()).step(fail())
    cluster.command("schedule", "create", "leap", "--type", "Leap", "--task-queue", "leap", "--cron", "0 0 29 2 *", *SHOP)
    cluster.command("schedule", "trigger", "leap", *SHOP)
    cluster.workflow("leap").step()


@scenario
def moves(processes):
    cluster = two_shards(processes)
    fill_shop(cluster)
    cluster.command("export", "--move", "--to", "another", "--force", "--out", "undone.jsonl", *SHOP)
    cluster.command("export", "--undo", "--yes", *SHOP)
    target = ("--to", cluster.entry.status().cluster_id, "--to-namespace", "moved")
    cluster.command("export", "--move", *target, "--force", "--out", "shop.jsonl", *SHOP)
    cluster.note("runs are held")
    cluster.command("export", "--finish", "shop.jsonl", "--yes", *SHOP)
    cluster.note("the namespace is closed")
    cluster.command("import", "--open", "--yes", *SHOP)
    # A cluster has each run id once.
    for run in cluster.recorder.ask(TEMPORAL, "ListWorkflowExecutions", namespace="shop").executions:
        cluster.recorder.call(TEMPORAL, "DeleteWorkflowExecution", namespace="shop", workflow_execution=run.execution)
    cluster.command("namespace", "create", "moved", "--groups", "2,1", "--retention", "forever")
    cluster.command("import", "--from", "shop.jsonl", "--namespace", "moved", "--allow-rename")
    cluster.note("runs are imported")
    for name in ("parent 1", "parent 2", "parent"):
        cluster.workflow(name, "moved").step(finish())
    cluster.workflow("busy", "moved").control("RespondActivityTaskCompletedById", "started")
    return cluster


def take_out(run):
    """Deletes the run, and returns it as a `TransferredRun`."""
    described = run.describe()
    history = run.recorder.ask(TEMPORAL, "GetWorkflowExecutionHistory", namespace=run.namespace, execution=run.execution).history
    run.delete()
    return {
        "workflow_id": run.name, "run_id": described.workflow_execution_info.execution.run_id,
        "history": history.SerializeToString(), "description": described.SerializeToString(),
    }


@scenario
def import_stages(processes):
    """The calls of an import from Temporal, which is first undone and then released."""
    cluster = ArchivedCluster(processes)
    cluster.command("namespace", "create", "shop")
    service = transfer_pb2_grpc.ImportServiceStub(cluster.entry.channel)

    def call(method, **fields):
        return getattr(service, method)(getattr(transfer_pb2, f"{method}Request")(namespace="shop", **fields), timeout=PATIENCE)

    def enter(*phases, until):
        for phase in phases:
            call("UpdateImport", epoch=epoch, phase=f"IMPORT_PHASE_{phase}", notes=[{"key": phase, "value": b"1"}])
        wait_for(until, lambda: call("GetImport").phase == transfer_pb2.ImportPhase.Value(f"IMPORT_PHASE_{until}"))
        cluster.note(until)

    runs = [cluster.workflow(name, "default").begin(activity("1"), timer("1")) for name in ("fenced", "failed", "taken")]
    runs.append(cluster.workflow("ended", "default").begin(finish()))
    cluster.workflow("taken").start()
    runs = [take_out(run) for run in runs]
    failed = {"workflow_id": "failed", "run_id": runs[1]["run_id"], "stage": "HOLD_STAGE_FAILED"}
    for phases, end in [(["UNDOING", "DISCARDING"], "UNDONE"), (["RELEASING"], "RELEASED")]:
        for _ in range(2):
            epoch = call("BeginImport", source="temporal", closes_namespace=True, source_retention_milliseconds=10**9).epoch
        for stage in ("SAVED", "FENCED", "SAVED"):
            imported = call("ImportRuns", epoch=epoch, runs=[run | {"stage": f"HOLD_STAGE_{stage}"} for run in runs])
            assert not imported.results[0].problem, imported
        call("MarkRuns", epoch=epoch, runs=[failed | {"problem": "on purpose"}])
        enter(*phases, until=end)
    enter("DONE", until="DONE")
    call("ResolveHeldRuns", runs=[failed], deletes=True)
    # This run needs several entries, and arrives held.
    large = cluster.workflow("large", "default").begin()
    for _ in range(3):
        large.signal(value=LARGE)
    cluster.command("backup", "--out", "backup.sqlite")
    large.delete()
    cluster.command("import", "--from", "backup.sqlite", "--from-namespace", "default", "--workflow-id", "large", *SHOP)
    cluster.command("import", "--held", "release", "--workflow-id", "large", "--yes", *SHOP)
    return cluster


# Single groups


@scenario
def webhooks_and_quotas(processes):
    cluster = ArchivedCluster(processes, "--allow-url", "http://127.0.0.1:*")
    cluster.command("namespace", "create", "shop")
    with URLServer() as server:
        for verb in ("resend", "dismiss"):
            run = cluster.workflow(verb).begin(finish(), completion_callbacks=[{"nexus": {"url": server.url}}])
            server.next().answer(400)
            wait_for("it is given up", lambda run=run: run.describe().callbacks[0].attempt)
            cluster.command("webhook", verb, run.name, *SHOP)
            if verb == "resend":
                server.next().answer(200)
    cluster.command(
        "namespace", "update", "shop", "--max-running", 3, "--max-signals", 2, "--max-updates", 2, "--max-open-updates", 1,
        "--max-history-events", 100, "--max-payload-bytes", 65_536)
    run = cluster.workflow("at its limits").begin()
    for number in range(3):
        run.signal(f"{number}")
        run.update(f"{number}")
    run.step(activity("1", input=payloads("x" * 70_000)))
    run = cluster.workflow("long history")
    run.start()
    run.step(*(timer(f"{number}") for number in range(120)))
    run.signal()
    run = cluster.workflow("many children")
    run.start()
    run.step(*(child(f"child {number}") for number in NUMBERS))
    for number in NUMBERS:
        cluster.workflow(f"beyond the quota {number}").start()
    return cluster


@scenario
def callers_and_repairs(processes):
    token = "only-for-this-recording-" * 2
    (processes.directory / "token").write_text(token)
    (processes.directory / "cluster-token").write_text(token[::-1])
    digest = hashlib.sha256(token.encode()).hexdigest()
    (processes.directory / "access").write_text(f"token ada sha256:{digest} admin\nanyone admin\n")
    cluster = ArchivedCluster(processes, "--access-file", "access", "--cluster-token-file", "cluster-token")

    def as_ada(*words):
        cluster.command(*words, "--token-file", "token")

    as_ada("workflow", "start", "--type", "Recorded", "--task-queue", "called", "--id", "called")
    as_ada("workflow", "signal", "called", "tick")
    for verb in ("pause", "unpause", "cancel", "terminate"):
        as_ada("workflow", verb, "called")
    for name in ("repaired", "repaired by a job"):
        run = cluster.workflow(name, "default").begin(activity("1"))
        run.complete_activity(run.poll_activity())
        run.step(activity("2", retry_policy={"maximum_attempts": 1}))
        run.fail_activity(run.poll_activity())
        run.step(fail())
    as_ada("workflow", "reset", "repaired", "--yes", "--allow-repeats")
    cluster.workflow("paused by a job", "default").begin(activity("1"))
    for action, name in [(("retry", "--allow-repeats"), "repaired by a job"), (("pause-activities",), "paused by a job")]:
        as_ada("batch", "start", *action, "--query", f"WorkflowId = '{name}'", "--reason", "why", "--yes", "--wait")
    return cluster


@scenario
def cold_storage_and_leases(processes):
    cluster = ArchivedCluster(processes, "--cold-storage", "cold", "--cold-storage-plain", "--min-retention", "1s", "--archive-lag-max", "5s")
    cluster.command("namespace", "create", "shop", "--retention", "1s", "--export", "on")
    run = cluster.workflow("expires").begin(finish())
    wait_for("it has expired", lambda: not cluster.recorder.ask(TEMPORAL, "CountWorkflowExecutions", namespace="shop").count)
    run.start(workflow_id_reuse_policy=3)
    member = processes.node("--peers", cluster.entry.address, *cluster.flags).wait_until_running()
    wait_for_voters(cluster.entry, 2)
    let_pass(cluster.recorder, 3)
    cluster.command("cluster", "remove", member.status().node_id, "--force")
    let_pass(cluster.recorder, 12)
    cluster.flags = cluster.flags[:-2]
    cluster.restart(cluster.entry)
    cluster.recorder.connect(cluster.entry)
    let_pass(cluster.recorder, 5)
    return cluster
