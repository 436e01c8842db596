"""Writes the folder of a release in Tests/Releases, with the program of that release. Its README has the command."""

import asyncio
import base64
import os
import shutil
import signal
import tarfile

import recorded_swift
import recorded_temporal
import stored_runs
from nodes import wait_for
from recorder import Recorder, bootstrap_entries
from releases import RELEASES, SWIFT, TEMPORAL, TEMPORAL_LEVEL, read_json, unpack, write_json

FIRST_RELEASE = RELEASES / "8b00aee"


def new_folder(name):
    """A record is made once: this fails if it exists."""
    folder = RELEASES / os.environ["RAFTORAL_RELEASE"] / name
    folder.mkdir(parents=True)
    return folder


def pack(processes, path):
    with tarfile.open(path, f"w:{path.suffix[1:]}") as archive:
        archive.add(processes.directory / "data", "data")


def play(recorder, scenarios, *arguments):
    for scenario in scenarios:
        recorder.scenario = scenario.__name__
        scenario(recorder, *arguments)


def play_swift(recorder, prefix, has_messages):
    scenarios = [recorded_swift.variables, recorded_swift.workflows, recorded_swift.commands_of_runtimes]
    play(recorder, scenarios + [recorded_swift.messages] * has_messages, prefix)


def take_views(recorder, has_temporal):
    """Lists, descriptions and histories of all runs first: the calls that the scenarios have noted may change runs."""
    noted, recorder.views = recorder.views, []
    recorder.view("all", SWIFT, "ListWorkflows", page_size=1000)
    for run in recorder.ask(SWIFT, "ListWorkflows", page_size=1000).workflows:
        # The list has Temporal workflows, too, which this call does not describe.
        if run.workflow_type in ("ping_pong", "fibonacci", "process_order"):
            recorder.view(run.workflow_id, SWIFT, "DescribeWorkflow", workflow_id=run.workflow_id, run_id=run.run_id)
    if has_temporal:
        recorder.view("all", TEMPORAL, "ListWorkflowExecutions", page_size=1000)
        for run in recorder.ask(TEMPORAL, "ListWorkflowExecutions", page_size=1000).executions:
            task = recorder.ask(TEMPORAL, "DescribeWorkflowExecution", execution=run.execution).pending_workflow_task
            assert not task.HasField("started_time"), f"a task of {run.execution} will time out"
            for method in ("DescribeWorkflowExecution", "GetWorkflowExecutionHistory"):
                recorder.view(run.execution.workflow_id, TEMPORAL, method, execution=run.execution)
    return [
        {**view, "answer": recorder.caller.view(view["method"], base64.b64decode(view["request"]))}
        for view in recorder.views + noted
    ]


def record(processes, folder, first_entries, workload):
    """Runs a node on the directory `data`, and kills it. Keeps its log with the state from before the workload."""
    data, before = processes.directory / "data", processes.directory / "before"
    shutil.copytree(data, before)
    node = processes.node("--data-dir", "data").wait_until_running()
    recorder, first_index = Recorder(node), node.group().first_index
    has_temporal = workload(recorder)
    if has_temporal:
        # The first task of a run that continues another one may wait for 1 s.
        recorded_temporal.let_pass(recorder, 2)
    assert node.group().first_index == first_index, "the log is compacted: the workload is too large"
    # The views come from a second life, so that what they propose is not in the recorded log.
    node.end()
    for name in ("state", "snapshots"):
        shutil.rmtree(data / name, ignore_errors=True)
        if (before / name).exists():
            shutil.copytree(before / name, data / name)
    pack(processes, folder / "data.tar.xz")
    last_known = first_entries[-1]["index"] if first_entries else 0
    write_json(folder / "entries.json.gz", first_entries + recorder.entries(data / "log", last_known + 1))
    recorder.connect(processes.node("--data-dir", "data", port=node.port).wait_until_running())
    write_json(folder / "views.json.gz", take_views(recorder, has_temporal))


def test_record_the_log_of_a_new_cluster(processes):
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    stored_runs.command(processes, node, "backup", "--out", "first.sqlite")
    has_temporal = node.status().protocol_level >= TEMPORAL_LEVEL
    node.end()

    def workload(recorder):
        play(recorder, recorded_temporal.SCENARIOS if has_temporal else [])
        play_swift(recorder, "swift ", has_temporal)
        return has_temporal

    record(processes, new_folder("log"), bootstrap_entries(processes.directory / "first.sqlite"), workload)


def test_record_the_log_of_a_cluster_that_began_with_the_first_release(processes):
    unpack(FIRST_RELEASE / "log/data.tar.xz", processes.directory)

    def workload(recorder):
        wait_for("the protocol level rises", lambda: recorder.node.status().protocol_level >= TEMPORAL_LEVEL)
        play_swift(recorder, "before the upgrade ", has_messages=False)
        play(recorder, [recorded_temporal.cancellation])
        recorded_temporal.Run(recorder, "swift waits").start()
        stored_runs.command(processes, recorder.node, "cluster", "upgrade", "--backup", "before.sqlite")
        play_swift(recorder, "after the upgrade ", has_messages=True)
        return True

    record(processes, new_folder("upgraded-log"), read_json(FIRST_RELEASE / "log/entries.json.gz"), workload)


def test_record_stored_runs(processes):
    folder = RELEASES / os.environ["RAFTORAL_RELEASE"]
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
