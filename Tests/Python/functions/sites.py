"""Workers of the conformance cases as processes, their ledger, and a client. Each language supplies the same functions."""

import contextlib
import functools
import json
import subprocess
import sys
import threading
import uuid

import pytest
import raftoral
from temporalio.api.enums.v1 import WorkflowTaskFailedCause

from functions import runtimes
from functions.sealing import Sealing
from support import run_options
from support.grpc_proxy import channel_to
from support.nodes import PATIENCE, Program, wait_for
from support.reference_data import REPOSITORY
from support.temporal_player import Player

# A name from runtimes.py runs the workers of its language there.
VARIANTS = run_options.WITH
IS_LONG = run_options.IS_FULL
RUNTIMES = {runtimes.language_of(name): name for name in VARIANTS if runtimes.language_of(name)}
needs_raftoral = pytest.mark.skipif("reference" in VARIANTS, reason="Temporal's server lacks this")
# The values of a worker's option `step_calls`, for tests that draw one.
STEP_CALLS = "", "", "task", "separate"
# A signal has arrived while the run was ending.
NO_STALL = WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_UNHANDLED_COMMAND
PYTHON_PATH = f"PYTHONPATH={REPOSITORY / 'SDKs/Python'}:{REPOSITORY / 'Tests/Python'}"
PYTHON = ["env", PYTHON_PATH, sys.executable, "-B"]
# Hundreds of workers start, and each would compile the SDK again.
CACHED_BYTECODE = "PYTHONDONTWRITEBYTECODE="


@functools.cache
def node_command():
    subprocess.run([REPOSITORY / "scripts/packaging/build-typescript.sh"], check=True)
    return ["env", f"NODE_PATH={REPOSITORY / '.build/node_modules'}", "node"]


def interpreter(language, packages=None):
    """With the SDK of this repository, or with the package `raftoral` in the folder `packages`."""
    if language == "typescript":
        own = node_command()
        return ["env", f"NODE_PATH={packages}", "node"] if packages else own
    return ["env", f"PYTHONPATH={packages}:{REPOSITORY / 'Tests/Python'}", CACHED_BYTECODE, sys.executable] if packages else PYTHON


def command_of(language, name, packages=None):
    """The program `worker`, `outages`, `sagas` or `probe` of a language."""
    program = [REPOSITORY / f"Tests/TypeScript/{name}.js"] if language == "typescript" else ["-m", f"functions.python_{name}"]
    usual, runtime = interpreter(language, packages), RUNTIMES.get(language)
    if packages:
        return [*usual, *program]
    if language == "python":
        return ["env", PYTHON_PATH, CACHED_BYTECODE, runtimes.python(runtime) if runtime else sys.executable, *program]
    return list(runtimes.javascript(runtime, *program)) if runtime else [*usual, *program]


class Site(contextlib.ExitStack):
    def __init__(self, processes, address, language, **options):
        super().__init__()
        self.processes, self.address, self.language = processes, address, language
        self.queue = f"cases-{uuid.uuid4().hex[:8]}"
        self.folder = processes.directory / self.queue
        self.folder.mkdir()
        (self.folder / "ledger").touch()
        self.options = {"lease": 10, "library": "library" in VARIANTS, "namespace": "default", **options}
        self.channel = self.enter_context(channel_to(address.split(",")[0]))
        self.configure()

    def configure(self, connection=None, **options):
        """Sets what the client and all further workers share."""
        self.options |= options
        self.app = raftoral.App("callers", lease=self.options["lease"])
        codec = Sealing() if self.options.get("sealed") else None
        connection = {"codec": codec, "namespace": self.options["namespace"], **(connection or {})}
        self.client = self.enter_context(self.app.connect_blocking(self.address, **connection))

    def worker(self, language=None, packages=None, **options):
        given = {"address": self.address, "queue": self.queue, **self.options, **options}
        command = command_of(language or self.language, given.get("program", "worker"), packages)
        if "step_calls" in given:
            command = ["env", f"RAFTORAL_STEP_CALLS={given['step_calls']}", *command]
        worker = self.launch(command, given)
        wait_for("the worker serves", lambda: "serving" in worker.out.text or not worker.is_running)
        return worker

    def launch(self, command, options):
        self.processes.started.append(program := Program([*command, json.dumps(options, default=str)], self.folder))
        self.callback(lambda: print(program.err.text[-3000:]))
        return program

    def function(self, name):
        return self.app.remote(name, queue=self.queue)

    def start(self, name, *arguments, **options):
        return self.client.start(self.function(name).options(**options), *arguments)

    def result(self, name, *arguments):
        return self.start(name, *arguments).result(timeout=PATIENCE)

    def open_gate(self, name):
        (self.folder / name).touch()

    def ledger(self, run=None):
        """Each entry has `id`, `what`, `attempt` and `pid`."""
        entries = map(json.loads, (self.folder / "ledger").read_text().split("\n")[:-1])
        return [entry for entry in entries if run is None or entry["id"] == run.id]

    def effects(self, run=None):
        return [entry["what"] for entry in self.ledger(run)]

    def await_effect(self, what, count=1):
        wait_for(what, lambda: self.effects().count(what) >= count)

    def player(self, run):
        return Player(self.channel, run.id, self.options["namespace"])

    def events(self, run, kind):
        """The attributes of the events of one kind."""
        player, field = self.player(run), f"{kind}_event_attributes"
        history = player.call("GetWorkflowExecutionHistory", execution={"workflow_id": run.id}).history
        return [getattr(event, field) for event in history.events if event.HasField(field)]

    def await_events(self, run, kind, count=1):
        return wait_for(kind, lambda: len(found := self.events(run, kind)) >= count and found)

    def reset(self, run, event=4, **fields):
        """By default to the first workflow task."""
        names = {"workflow_execution": {"workflow_id": run.id}, "request_id": str(uuid.uuid4())}
        self.player(run).call("ResetWorkflowExecution", reason="again", workflow_task_finish_event_id=event, **names, **fields)

    def begin_update(self, run, name):
        """Does not wait for an answer."""

        def update():
            with contextlib.suppress(raftoral.CallError):
                run.update(name)

        threading.Thread(target=update, daemon=True).start()

    def stall(self, run):
        """The failure for which the run waits."""
        return self.await_events(run, "workflow_task_failed")[0].failure

    def command(self, *words):
        code, out, error = self.processes.run(*words, "--address", self.address)
        assert code == 0, out + error
        return out


def result(run):
    return run.result(timeout=PATIENCE)


def failure(run):
    with pytest.raises(raftoral.RunFailed) as raised:
        result(run)
    return raised.value
