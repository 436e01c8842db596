"""Records the unfinished runs of a release, with its program and its SDKs. The README of Tests/Releases has the command."""

import json
import tarfile
import time

import pytest

from compatibility import unfinished_runs, unfinished_swift
from compatibility.releases import RELEASES
from compatibility.unfinished_runs import PROGRAMS, open_runs, reset, start_worker, unpack_sdk
from functions.model_server import ModelServer
from support import run_options
from support.nodes import Processes, wait_for

QUIET_SECONDS = 5


@pytest.fixture
def folder():
    return RELEASES / run_options.value("release") / "unfinished"


def wait_until_quiet(node):
    def is_quiet():
        before = [(run.execution.run_id, run.history_length) for run in open_runs(node)]
        time.sleep(QUIET_SECONDS)
        return before and before == [(run.execution.run_id, run.history_length) for run in open_runs(node)]

    wait_for("all runs wait", is_quiet)


def store(processes, node, path):
    """A recording is made once: this fails if it exists."""
    for run in sorted(open_runs(node), key=lambda run: run.execution.workflow_id):
        print(run.execution.workflow_id, "is open, with", run.history_length, "events")
    processes.end_all()
    with tarfile.open(path, "x:xz") as archive:
        for name in "data", "store", "mail", "databases", "ledger":
            if (processes.directory / name).exists():
                archive.add(processes.directory / name, name)


def expect(program, tmp_path_factory, path, finish):
    """The release finishes the runs twice, because what differs between two plays cannot be expected."""
    plays = []
    for _ in range(2):
        processes = Processes(program, tmp_path_factory.mktemp("finish"))
        try:
            plays.append(finish(processes))
        finally:
            processes.end_all()
    assert plays[0] == plays[1]
    path.write_text(json.dumps(plays[0], indent=1, sort_keys=True, ensure_ascii=False) + "\n")


@pytest.mark.parametrize("name", PROGRAMS)
def test_record_functions(program, processes, tmp_path_factory, folder, name):
    packages = unpack_sdk(folder.parent.name, PROGRAMS[name][0], tmp_path_factory.mktemp("sdk"))
    (processes.directory / "ledger").touch()
    node = processes.node("--bootstrap", "--data-dir", "data").wait_until_running()
    with ModelServer() as model:
        worker = start_worker(processes, folder, name, node, model, "begin", packages)
        wait_for("the runs have begun", lambda: open_runs(node) or not worker.is_running)
        assert worker.is_running, worker.err.text
        wait_until_quiet(node)
        reset(node, "reset-before")
        wait_until_quiet(node)
        assert worker.is_running, worker.err.text
        worker.end()
    reset(node, "reset-pending")
    store(processes, node, folder / f"{name}.tar.xz")
    expect(program, tmp_path_factory, folder / f"{name}.json", lambda own: unfinished_runs.finish(own, folder, name, packages=packages))


def test_record_swift(program, processes, tmp_path_factory, folder):
    (processes.directory / "ledger").touch()
    services = Processes(unfinished_swift.program_of(folder, program), processes.directory)
    try:
        node, _open_calls = unfinished_swift.begin(processes, services, folder)
        wait_until_quiet(node)
        store(services, node, folder / "swift.tar.xz")
    finally:
        services.end_all()
    expect(services.program, tmp_path_factory, folder / "swift.json", lambda own: unfinished_swift.finish(processes, own, folder))
