"""The SDKs of the previous release work with this server, and today's SDKs finish the runs that any release has begun."""

import json
import random
import signal
import subprocess

import pytest

from compatibility.release_folders import PREVIOUS_RELEASE
from functions.generated_programs import Generator, Judge, signals
from functions.sites import IS_LONG, NO_STALL, Site, failure, interpreter, needs_raftoral, result
from support.nodes import PATIENCE, wait_for
from workflow_features.generated_workflows import paths

pytestmark = needs_raftoral
of_previous_release = pytest.mark.parametrize("packages", [PREVIOUS_RELEASE], indirect=True)
# In the runs of all later releases, a saga within another one has to name that.
FORMAT_1_AND_2_RELEASES = "daaa9716", "c115e7a5"
PROGRAM_COUNT = 200 if IS_LONG else 8
# Each prints where its SDK is, and the result of a function that sleeps for days on `raftoral test-server`.
SKIPS_TIME = {
    "python": ["-c", """
import raftoral.testing
app = raftoral.App("tools")

@app.function
async def waits(ctx):
    await ctx.sleep(300_000)
    return "awake"

with raftoral.testing.serve_blocking(app) as client:
    print(raftoral.__file__, client.start(waits).result())
"""],
    "typescript": ["-e", """
const app = new (require("raftoral").App)("tools");
const waits = app.function("waits", (ctx) => ctx.sleep("3d").then(() => "awake"));
require("raftoral/testing").serve(app).then(async (environment) => {
  console.log(require.resolve("raftoral"), await (await waits.start()).result());
  await environment.close();
});
"""],
}


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language) as opened:
        yield opened


def output(language, packages, *arguments):
    done = subprocess.run([*interpreter(language, packages), *arguments], capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@of_previous_release
def test_a_released_client_and_worker_use_each_call(site, packages):
    site.worker(packages=packages)
    site.open_gate("speak")
    if site.language == "python":
        emitted = json.loads(output("python", packages, "-m", "functions.python_client", site.address, site.queue))
    else:
        emitted = site.result("drives", site.queue)
    assert emitted == ["a", {"attempt": 1}, "restart", "a", {"attempt": 2}, "z"]


@of_previous_release
def test_a_released_test_helper_skips_time_on_this_program(program, language, packages, monkeypatch):
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    path, returned = output(language, packages, *SKIPS_TIME[language]).split()
    assert path.startswith(str(packages)) and returned == "awake"


def interrupted_program(seed, packages):
    """It waits for the signal "upgraded" within a saga, which fails afterwards for odd seeds."""
    made = Generator(random.Random(seed))
    pause = [{"kind": "step", "name": "pauses"}, {"kind": "signal", "name": "upgraded"}]
    block = made.node("sequence", parts=[made.sequence(2), *pause, made.sequence(1), made.node("step", fails=seed % 2)])
    program = made.node("sequence", parts=[made.node("saga", parts=[block]), made.sequence(1)])
    for *_, node in paths(program):
        if node["kind"] == "saga" and not packages.name.endswith(FORMAT_1_AND_2_RELEASES):
            node["namesOuter"] = True
    return program


def test_todays_sdk_finishes_the_runs_that_a_released_one_has_begun(site, packages):
    released = site.worker(packages=packages, grace=0)
    programs = [interrupted_program(seed, packages) for seed in range(PROGRAM_COUNT)]
    runs = [site.start("generated", program) for program in programs]
    for run, program in zip(runs, programs, strict=True):
        for name in set(signals(program)) - {"upgraded"}:
            run.signal(name, name)
    held, counter, deserts = site.start("held"), site.start("counter"), site.start("deserts")
    assert counter.update("add", 2, id="once") == 2
    for what, count in ("pauses", PROGRAM_COUNT), ("work begins", 1), ("charge", 1):
        site.await_effect(what, count)
    released.send(signal.SIGTERM)
    assert released.wait() == 0

    todays = site.worker()
    site.open_gate("work")
    assert result(held) == todays.process.pid and site.effects(held) == ["before", "work begins", "work begins", "work ends"]
    assert [counter.update("add", 2, id="once"), counter.update("add", 3)] == [2, 5]
    deserts.cancel()
    assert failure(deserts).type == "Cancelled" and site.effects(deserts)[-1] == "refund"
    for run in runs:
        run.signal("upgraded", "upgraded")
    counter.signal("end")
    running = f"TaskQueue = '{site.queue}' AND ExecutionStatus = 'Running'"
    wait_for("all runs and their children end", lambda: not site.player(held).call("CountWorkflowExecutions", query=running).count)
    for run, program in zip(runs, programs, strict=True):
        entries = [entry for entry in site.ledger() if entry["id"].split("/")[0] == run.id]
        assert {entry["pid"] for entry in entries} == {released.process.pid, todays.process.pid}
        (judge := Judge(program, entries)).check_effects()
        assert result(run) == judge.expected(program)
    assert "TMPRL1100" not in released.err.text + todays.err.text


def hand_over_and_back(site, packages):
    """Chance decides which of two workers gets a task, so one run has them one after the other. Returns the released one."""
    stages = ["released", "todays", "released again"]
    parts = [part for name in stages for part in ({"kind": "step", "name": name}, {"kind": "signal", "name": name})]
    workers = [site.worker(packages=packages)]
    run = site.start("generated", {"kind": "sequence", "name": "turns", "parts": parts})
    for name, following in zip(stages, (None, packages), strict=False):
        site.await_effect(name, 1)
        workers[-1].send(signal.SIGTERM)
        assert workers[-1].wait() == 0
        workers.append(site.worker(packages=following))
        run.signal(name, name)
    run.signal(stages[-1], stages[-1])
    result(run)
    assert [entry["pid"] for entry in site.ledger(run)] == [worker.process.pid for worker in workers]
    assert not site.events(run, "workflow_task_failed")
    return workers[-1]


@of_previous_release
def test_a_released_worker_and_todays_take_turns_with_generated_runs(site, packages):
    # Without a cache, each task is a replay of what either SDK has written.
    site.options |= {"cache": 0}
    released = hand_over_and_back(site, packages)
    programs = [interrupted_program(seed, packages) for seed in range(PROGRAM_COUNT)]
    runs = [site.start("generated", program) for program in programs]
    for run in runs:
        site.await_events(run, "workflow_task_completed")
    todays = site.worker()
    for run, program in zip(runs, programs, strict=True):
        for name in set(signals(program)):
            run.signal(name, name)
    results = [result(run) for run in runs]
    running = f"TaskQueue = '{site.queue}' AND ExecutionStatus = 'Running'"
    wait_for("all children end", lambda: not site.player(runs[0]).call("CountWorkflowExecutions", query=running).count)
    for run, program, returned in zip(runs, programs, results, strict=True):
        (judge := Judge(program, [entry for entry in site.ledger() if entry["id"].split("/")[0] == run.id])).check_effects()
        assert returned == judge.expected(program)
        # The signal of a branch that has lost its race may arrive at any time.
        assert {failed.cause for failed in site.events(run, "workflow_task_failed")} <= {NO_STALL}
    assert "waits for a fix" not in released.err.text + todays.err.text
