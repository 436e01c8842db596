"""Running workflows of Python and Go workers come from Temporal's server, while the command and the leader die by kill -9.

`make stress NAME=kills-import` runs this, with 10,000 workflows and the program of Tests/Programs/GoWorker/moved.
Without that program, a second Python worker takes its share.
"""

import collections
import json
import pathlib
import random
import signal
import sys
import time

from migration.import_faults import Faults, Signals
from migration.moves import LIMITS, Move, each, source_server
from support import run_options
from support.digests import check_digests
from support.nodes import PATIENCE, Program, wait_for
from support.temporal_player import payload

RUNS = run_options.size(200, full=10_000)
ENDED_COUNT = RUNS // 100 + 1
# Ten runs, with the parent's child. Timers and retries begin last, so that many are still waiting after the move.
KINDS = ("waits", "waits", "done", "queued", "queued", "parent", "timer", "timer", "retry")
VALUES = {"waits": None, "done": "source", "queued": "target", "timer": True, "retry": "half"}
# Tasks that no worker takes at once cost the source further writes.
BACKLOG_MAX = 20


class Workers:
    def __init__(self, processes, role, place):
        python = [sys.executable, pathlib.Path(__file__).with_name("moved_worker.py")]
        go = run_options.value("go-worker")
        commands = {"python": [*python, "python"], "go": [go] if go else [*python, "go"]}
        self.programs = [Program([*words, role, place(sdk)], processes.directory) for sdk, words in commands.items()]
        processes.started += self.programs

    def steps(self):
        return [tuple(line.split(" ", 1)) for program in self.programs for line in program.out.text.split("\n")[:-1]]

    def step_count(self):
        assert all(program.is_running for program in self.programs), [program.err.text for program in self.programs]
        return sum(program.out.text.count("\n") for program in self.programs)

    def wait(self):
        for program in self.programs:
            assert program.wait(PATIENCE + RUNS / 10) == 0, program.err.text

    def stop(self):
        for program in self.programs:
            program.send(signal.SIGTERM)
        self.wait()


def begin_workflows(move, workers):
    """Returns the kind of each workflow that is no child, once all wait for something."""
    for number in range(ENDED_COUNT):
        player = move.there(f"ended-{number}")
        player.start(task_queue={"name": "nobody"})
        player.terminate()
    kinds, began, chance = {}, time.monotonic(), random.Random(1)
    for number, kind in enumerate(kind for kind in KINDS for _ in range(RUNS // 10)):
        sdk = ("python", "go")[number % 2]
        name = f"{sdk}-{kind}-{number}"
        kinds[name] = kind
        # The move takes somewhat longer than these starts. So some become due before the fence, some while held, some later.
        seconds = int((time.monotonic() - began + 25) * chance.uniform(0.6, 2.5))
        move.there(name).start(
            workflow_type={"name": "Moved"}, task_queue={"name": sdk}, workflow_task_timeout={"seconds": 10},
            input={"payloads": [payload(kind), payload(seconds), payload(1 + number % 3)]},
        )  # fmt: skip
        wait_for("the workers keep up", lambda: len(kinds) - workers.step_count() < BACKLOG_MAX)
    wait_for("all workflows have begun", lambda: time.sleep(0.5) or len(dict(workers.steps())) == len(kinds))
    return kinds


def finish(move, name):
    player = move.here(name)
    player.until(bool, "SignalWorkflowExecution", workflow_execution=player.execution, signal_name="finish", request_id="finish")


def await_ends(move, within):
    def has_none():
        time.sleep(1)
        return move.here().until(bool, "CountWorkflowExecutions", query="ExecutionStatus='Running'").count == 0

    wait_for("all workflows have ended", has_none, within)


def check_results(move, kinds, signals, released):
    """Saves each history for the replay, and counts the timers and retries that the target has waited for."""

    def expected(name):
        kind = kinds.get(name, "waits")
        return [expected(f"{name}-child") if kind == "parent" else VALUES[kind], "target", signals.acknowledged[name]]

    def check(name):
        history = move.here(name).history().history
        results = history.events[-1].workflow_execution_completed_event_attributes.result.payloads
        assert [json.loads(result.data) for result in results] == [expected(name)], f"{name}: {history}"
        folder = move.processes.directory / name.split("-")[0]
        folder.mkdir(exist_ok=True)
        (folder / name).write_bytes(history.SerializeToString())
        first = history.events[0]
        seconds = json.loads(first.workflow_execution_started_event_attributes.input.payloads[1].data)
        return kinds.get(name) if first.event_time.seconds + seconds > released else None

    return collections.Counter(each(check, signals.names))


def test_running_workflows_move_while_the_command_and_the_leader_are_killed(processes):
    assert RUNS >= 20 and RUNS % 10 == 0, "RUNS must be a multiple of 10, and at least 20"
    began = time.monotonic()

    def say(text):
        print(f"{time.monotonic() - began:4.0f} s  {text}", flush=True)

    source = source_server(processes, settings=[f"{limit}=100000" for limit in LIMITS])
    nodes = processes.cluster(3)
    move = Move(processes, source, nodes[0].address, "default")
    old = Workers(processes, "source", lambda _: source)
    kinds = begin_workflows(move, old)
    longest_timer = 2.5 * (time.monotonic() - began + 25)
    names = [*kinds, *(f"{name}-child" for name, kind in kinds.items() if kind == "parent")]
    move.until_listed(RUNS, "ExecutionStatus='Running'")
    old.stop()
    say(f"{RUNS} workflows run on the source")

    new = Workers(processes, "target", lambda sdk: nodes[1 if sdk == "go" else 2].address)
    with Signals(move, names) as signals:
        faults = Faults(move, nodes, signals, say)
        report = faults.run_command()
    say(f"imported: {report}")
    assert (report["outcome"], report["running"], report["ended"]) == ("imported", RUNS, ENDED_COUNT)
    assert not report["problems"] and not report["held"]
    assert faults.kill_counts == {"command": 10, "leader": 5}
    move.until_listed(0, "ExecutionStatus='Running'")

    each(lambda name: finish(move, name), kinds)
    await_ends(move, PATIENCE + 2 * longest_timer)
    due = check_results(move, kinds, signals, faults.released)
    say(f"all results are right. {due['timer']} timers and {due['retry']} retries became due after the release")
    say(f"{sum(map(len, signals.acknowledged.values()))} signals have arrived; {signals.late_count} came after the first read")
    assert signals.late_count > 0

    new.stop()
    steps = collections.Counter(step for step in old.steps() + new.steps() if step[1] != "began")
    assert [step for step, count in steps.items() if count > 1] == []
    assert {name for name, step in steps if step.startswith("last-")} == set(names)
    lost = [(name, step) for name, step in steps if step in ("first-2", "last-2")]
    say(f"none of {len(steps)} attempts ran twice; {len(lost)} activities with one attempt timed out")
    # Only the last kill meets attempts, and a timeout of many would hide that the import loses them.
    assert len(lost) <= min(RUNS // 10, 100), lost

    replayers = Workers(processes, "replay", lambda sdk: sdk)
    replayers.wait()
    assert sorted(step for step in replayers.steps() if step[1] != "began") == sorted((name, "replayed") for name in names)
    say("all histories replay")
    check_digests(nodes)
