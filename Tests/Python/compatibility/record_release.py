"""Writes the folder of a release in Tests/Releases, with the program of that release. Its README has the command."""

import asyncio
import base64
import re
import shutil
import signal
import subprocess
import tarfile

import grpc
import pytest

from compatibility import (
    recorded_clusters,
    recorded_contract,
    recorded_corrections,
    recorded_features,
    recorded_guarantees,
    recorded_jobs,
    recorded_objects,
    recorded_outages,
    recorded_recoveries,
    recorded_steps,
    recorded_swift,
    recorded_swift_calls,
    recorded_swift_contract,
    recorded_temporal,
    recorded_workers,
    replayed_rows,
    stored_features,
    stored_objects,
    stored_runs,
)
from compatibility.recorder import Recorder, bootstrap_entries
from compatibility.releases import RELEASES, SWIFT, TEMPORAL, VARIABLES, read_json, unpack, write_json
from support import run_options
from support.nodes import wait_for, wait_for_voters

FIRST_RELEASE = RELEASES / "8b00aee"


def released_commit():
    commit = run_options.value("release")
    assert commit, "name the commit of the release: --with=release=COMMIT"
    return commit


def new_folder(name):
    """A record is made once: this fails if it exists."""
    folder = RELEASES / released_commit() / name
    folder.mkdir(parents=True)
    return folder


def pack(processes, path, name="data"):
    with tarfile.open(path, f"w:{path.suffix[1:]}") as archive:
        archive.add(processes.directory / name, name)


def play(recorder, scenarios, *arguments):
    for scenario in scenarios:
        recorder.scenario = scenario.__name__
        scenario(recorder, *arguments)


def play_swift(recorder, prefix):
    play(recorder, recorded_swift.SCENARIOS, prefix)


def view_all_runs(recorder):
    recorder.view("all", SWIFT, "ListWorkflows", page_size=1000)
    for run in recorder.ask(SWIFT, "ListWorkflows", page_size=1000).workflows:
        # The list has Temporal workflows, too, which this call does not describe.
        if run.workflow_type in ("ping_pong", "fibonacci", "process_order"):
            recorder.view(run.workflow_id, SWIFT, "DescribeWorkflow", workflow_id=run.workflow_id, run_id=run.run_id)
    recorder.view("all", TEMPORAL, "ListWorkflowExecutions", page_size=1000)
    for run in recorder.ask(TEMPORAL, "ListWorkflowExecutions", page_size=1000).executions:
        task = recorder.ask(TEMPORAL, "DescribeWorkflowExecution", execution=run.execution).pending_workflow_task
        assert not task.HasField("started_time"), f"a task of {run.execution} will time out"
        for method in ("DescribeWorkflowExecution", "GetWorkflowExecutionHistory"):
            recorder.view(run.execution.workflow_id, TEMPORAL, method, execution=run.execution)


def view_ended_runs(recorder):
    """For a workload whose open runs may continue by themselves, under the rules of a later level."""
    query = "CloseTime IS NOT NULL AND WorkflowType = 'Recorded'"
    for run in recorder.ask(TEMPORAL, "ListWorkflowExecutions", page_size=1000, query=query).executions:
        recorder.view(run.execution.workflow_id, TEMPORAL, "GetWorkflowExecutionHistory", execution=run.execution)


def take_views(recorder, view_runs):
    """The runs come first: the calls that the scenarios have noted may change them."""
    noted, recorder.views = recorder.views, []
    view_runs(recorder)
    return [
        {**view, "answer": recorder.caller.view(view["method"], base64.b64decode(view["request"]))}
        for view in recorder.views + noted
    ]


def record(processes, folder, first_entries, workload, view_runs=view_all_runs):
    """Runs a node on the directory `data`, and kills it. Keeps its log with the state from before the workload."""
    data, before = processes.directory / "data", processes.directory / "before"
    shutil.copytree(data, before)
    node = processes.node("--data-dir", "data", "--allow-url", "http://127.0.0.1:*").wait_until_running()
    recorder, first_index = Recorder(node), node.group().first_index

    def keep_log(archive):
        assert recorder.node.group().first_index == first_index, "the log is compacted: the workload is too large"
        processes.end_all()
        for name in ("state", "snapshots"):
            shutil.rmtree(data / name, ignore_errors=True)
            if (before / name).exists():
                shutil.copytree(before / name, data / name)
        pack(processes, folder / archive)

    workload(recorder)
    # The first task of a run that continues another one may wait for 1 s.
    recorded_temporal.let_pass(recorder, 2)
    keep_log("data.tar.xz")
    write_json(folder / "entries.json.gz", first_entries + recorder.entries(data / "log", first_entries[-1]["index"] + 1))
    # The views come from a second start, so that what they propose is not in that log.
    recorder.connect(processes.node("--data-dir", "data", port=node.port).wait_until_running())
    write_json(folder / "views.json.gz", take_views(recorder, view_runs))
    processes.node("--peers", node.address, "--discovery-timeout", 300).wait_until_running()
    wait_for_voters(recorder.node, 2)
    # With this entry the node stores that the earlier ones are committed.
    recorder.call(VARIABLES, "Put", key="two voters")
    keep_log("minority.tar.xz")
    write_json(folder / "rows.json.gz", replayed_rows.replay(processes, folder))


def bootstrap(processes):
    """Returns entries that lead to the first state."""
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    stored_runs.command(processes, node, "backup", "--out", "first.sqlite")
    level = node.status().protocol_level
    node.end()
    return bootstrap_entries(processes.directory / "first.sqlite", level)


def test_record_the_log_of_a_new_cluster(processes):
    def workload(recorder):
        play(recorder, recorded_temporal.SCENARIOS)
        play_swift(recorder, "swift ")

    record(processes, new_folder("log"), bootstrap(processes), workload)


def test_record_the_log_of_the_features(processes):
    def workload(recorder):
        for workloads in (
            recorded_jobs, recorded_corrections, recorded_guarantees, recorded_steps, recorded_swift_calls, recorded_objects,
            recorded_contract, recorded_swift_contract, recorded_features,
        ):
            play(recorder, workloads.SCENARIOS)

    record(processes, new_folder("features-log"), bootstrap(processes), workload, view_ended_runs)


def test_record_the_log_of_a_cluster_that_began_with_the_first_release(processes):
    unpack(FIRST_RELEASE / "log/data.tar.xz", processes.directory)

    def workload(recorder):
        newest = {"namespace": "default", "update_info": {"description": "upgraded"}}
        wait_for("the rules rise", lambda: not isinstance(recorder.ask(TEMPORAL, "UpdateNamespace", **newest), grpc.RpcError))
        play(recorder, [recorded_temporal.cancellation])
        recorded_temporal.Run(recorder, "swift waits").start()
        play_swift(recorder, "after the upgrade ")

    record(processes, new_folder("upgraded-log"), read_json(FIRST_RELEASE / "log/entries.json.gz"), workload)


@pytest.fixture(scope="module")
def covered_variants():
    return set()


@pytest.mark.parametrize(
    "scenario", recorded_clusters.SCENARIOS + recorded_recoveries.SCENARIOS + recorded_outages.SCENARIOS + recorded_workers.SCENARIOS)
def test_record_an_archived_log(processes, scenario, covered_variants):
    states = scenario(processes).finish(covered_variants)
    folder = new_folder(f"archived-logs/{scenario.__name__.replace('_', '-')}")
    write_json(folder / "states.json.gz", states)
    pack(processes, folder / "archive.tar.xz", "archive")


def test_record_the_list_of_commands():
    commit = released_commit()

    def cases(file, message):
        text = subprocess.check_output(["git", "show", f"{commit}:proto/{file}"], cwd=RELEASES, text=True)
        return re.findall(r"^    \w+ (\w+) = (\d+);", text.partition(f"message {message} {{")[2].partition("\n}")[0], re.MULTILINE)

    kinds = {f"execution.{name}": int(number) for name, number in cases("temporal/engine.proto", "ExecutionCommand")}
    kinds |= {name: name for name, _ in cases("raftoral.proto", "WorkflowCommand") if name != "execution"}
    write_json(RELEASES / commit / "commands.json.gz", kinds)


def test_record_stored_features(processes):
    folder = RELEASES / released_commit()
    assert not (folder / "features-expected.json.gz").exists(), "a record is made once"
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    write_json(folder / "features-expected.json.gz", asyncio.run(stored_features.start_all(processes, node)))
    node.end()
    pack(processes, folder / "features-killed.tar.gz")
    node = processes.node("--data-dir", "data", port=node.port).wait_until_running()
    stored_runs.command(processes, node, "backup", "--out", folder / "features-backup.sqlite")


def test_record_stored_runs(processes):
    folder = RELEASES / released_commit()
    assert not (folder / "expected.json.gz").exists(), "a record is made once"
    folder.mkdir(exist_ok=True)
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    write_json(folder / "expected.json.gz", asyncio.run(stored_runs.start_all(processes, node)))
    node.end()
    pack(processes, folder / "killed.tar.gz")
    node = processes.node("--data-dir", "data", port=node.port).wait_until_running()
    stored_runs.command(processes, node, "backup", "--out", folder / "backup.sqlite")
    node.send(signal.SIGTERM)
    assert node.wait() == 0
    pack(processes, folder / "stopped.tar.gz")


def test_record_stored_objects(processes):
    folder = RELEASES / released_commit()
    assert not (folder / "objects-expected.json.gz").exists(), "a record is made once"
    folder.mkdir(exist_ok=True)
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    write_json(folder / "objects-expected.json.gz", stored_objects.start_all(processes, node))
    node.end()
    pack(processes, folder / "objects-killed.tar.gz")
    node = processes.node("--data-dir", "data", port=node.port).wait_until_running()
    stored_runs.command(processes, node, "backup", "--out", folder / "objects-backup.sqlite")
    (processes.directory / "export").mkdir()
    for name in stored_objects.EXPORTS:
        for flags in (["--move", "--to", "another", "--out", name], ["--undo", "--yes"]):
            stored_runs.command(processes, node, "export", "--namespace", stored_objects.BANK, *flags)
    pack(processes, folder / "objects-export.tar.gz", "export")
