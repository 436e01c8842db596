"""`make bench NAME=cutover`: how long 1,000 waiting workflows pause, from the stop of their worker. No time decides the result."""

import json
import os
import time

import pytest

from migration.busy_bank import Bank, start_request
from migration.moved_runs import is_held
from migration.moves import LIMITS, Move, each, source_server
from support.nodes import wait_for


@pytest.mark.parametrize(("former", "ended_count"), [(os.environ.get("FORMER"), 0)] * ("FORMER" in os.environ) + [(None, 0), (None, 3000)])
def test_pause(processes, former, ended_count):
    def start(name):
        move.there().call("StartWorkflowExecution", **start_request(move.there(name), "Account", name))
        move.there(name).history("workflow_task_completed")

    def end(name):
        move.there(name).start(task_queue={"name": "nobody"})
        move.there(name).terminate()

    processes.program = former or processes.program
    source = source_server(processes, settings=[f"{limit}=100000" for limit in LIMITS])
    move = Move(processes, source, processes.node("--bootstrap").wait_until_running().address, "default")
    move.flags = () if former else ("--quiet-time", "0")
    (bank := Bank(move.there, source)).stop_clients()
    each(start, names := [f"account-{number}" for number in range(1000)])
    move.until_listed(1000, "WorkflowType = 'Account'")
    program = move.launch("--yes", "--json")
    wait_for("the command waits", lambda: "workers to stop" in program.err.text)
    for number in range(ended_count):
        end(f"short-{number}")
    assert move.there(names[-1]).describe().workflow_execution_info.status == 1, "the command has missed the worker"
    bank.close()
    began = time.monotonic()
    wait_for("the release", lambda: time.sleep(0.1) or not is_held(move.here("absent")), 600)
    pause = time.monotonic() - began
    assert program.wait() == 0, program.out.text
    announced = json.loads(program.out.text)["pause_seconds"]
    print(f"\n{former or 'this build'}, {ended_count} runs end meanwhile: {pause:.1f} s, {pause / announced:.2f} times the announced pause")
