"""Plays the programs in the folder `unfinished` of a release, as their operator. A *recording* is named after its program."""

import collections
import json
import subprocess
import zipfile

from compatibility.releases import RELEASES, unpack
from functions.model_server import ModelServer
from functions.sites import interpreter
from support.nodes import PATIENCE, Program
from support.temporal_player import Player

# The language and the file of each recording's program.
PROGRAMS = {
    "python": ("python", "functions.py"),
    "typescript": ("typescript", "functions.js"),
    "agents": ("python", "agents_app.py"),
    "transactions": ("python", "transactions_app.py"),
}


def unpack_sdk(release, language, folder):
    """Returns `folder`, with the package `raftoral` of that release in it."""
    [package] = (RELEASES / release).glob("raftoral-*.whl" if language == "python" else "raftoral-*.tgz")
    if language == "python":
        with zipfile.ZipFile(package) as wheel:
            wheel.extractall(folder)
    else:
        unpack(package, folder)
        (folder / "package").rename(folder / "raftoral")
    return folder


def ledger(processes):
    """The effects of each subject in their order, each with its idempotency key."""
    effects = collections.defaultdict(list)
    for line in (processes.directory / "ledger").read_text().splitlines():
        subject, effect = line.split(" ", 1)
        effects[subject].append(effect)
    return dict(effects)


def open_runs(node):
    listed = Player(node.channel, "lists").call("ListWorkflowExecutions", query="ExecutionStatus = 'Running'", page_size=1000)
    return listed.executions


def reset(node, ending):
    """Resets the runs whose ids have this ending to their first workflow task."""
    for id in [run.execution.workflow_id for run in open_runs(node) if run.execution.workflow_id.endswith(ending)]:
        player = Player(node.channel, id)
        player.call("ResetWorkflowExecution", workflow_execution=player.execution, reason="again", workflow_task_finish_event_id=4)


def start_worker(processes, folder, name, node, model, phase, packages=None, cache=1000):
    language, file = PROGRAMS[name]
    variables = [f"{variable}={value}" for variable, value in model.variables.items()]
    command = ["env", *variables, *interpreter(language, packages), folder / file, node.address, phase, str(cache)]
    processes.started.append(worker := Program(command, processes.directory))
    return worker


def finish(processes, folder, name, **options):
    """Opens a recording, and returns what its runs do until they have ended."""
    unpack(folder / f"{name}.tar.xz", processes.directory)
    node = processes.node("--data-dir", "data").wait_until_running()
    reset(node, "reset-after")
    with ModelServer() as model:
        worker = start_worker(processes, folder, name, node, model, "finish", **options)
        wait_for_exit(processes, node, worker)
    turns = collections.defaultdict(list)
    for prompt, number, _ in model.requests:
        turns[json.loads(prompt)["script"]].append(number)
    results = {id: result for line in worker.out.text.splitlines() for id, result in json.loads(line).items()}
    return {"results": results, "effects": ledger(processes), "requests to the model": dict(turns)}


def wait_for_exit(processes, node, worker):
    try:
        code = worker.wait(2 * PATIENCE)
    except subprocess.TimeoutExpired:
        code = processes.run("status", "--address", node.address)[1]
    assert code == 0, f"{code}\n{worker.err.text[-5000:]}"
