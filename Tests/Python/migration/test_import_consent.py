"""Work that a move from Temporal would itself fail, or start too early, needs the operator's consent."""

import json
import re
import time

import pytest

from migration.held_import import GO
from migration.moved_runs import is_held, problems, status
from migration.moved_schedules import create_schedule, schedule
from migration.source_hooks import FENCE, proxied
from support.nodes import wait_for
from support.temporal_player import LONG, SHORT

DAY = 86400


def test_timeouts_that_may_end_in_the_pause_prevent_the_switch(move):
    there, busy, soon = move.there(), move.there("busy"), {"seconds": 500}
    there.run(there.schedule(schedule_to_close_timeout=soon), workflow_run_timeout=soon)
    busy.run(busy.schedule(heartbeat_timeout=soon))
    move.until_listed(2)
    with proxied(move) as proxy:
        move.run("--check")
        # The wait for this attempt prolongs the pause.
        token = busy.activity_task().task_token
        move.run("--yes", "--phase", "copy")
        refused = move.run("--yes", code=1)
        assert "Switch the" not in refused.err.text and FENCE not in proxy.methods
        assert re.findall(r"timeout: the (\S+)", refused.out.text) == ["schedule-to-close", "schedule-to-start", "timeout"]
        assert "heartbeat timeout" in move.run("--check", "--async-activity", "Pack", "--quiet-time", "10m", code=1).out.text
        busy.call("RespondActivityTaskCompleted", task_token=token)
        assert move.report("--yes", "--quiet-time", "10m", "--allow-timeouts")["running"] == 2


def test_timeouts_that_fire_on_the_source_unforeseen_reach_no_workflow(move):
    there, busy = move.there(), move.there("busy")
    busy.run(busy.schedule())
    token = busy.activity_task().task_token
    move.until_listed(1)
    with proxied(move):
        program = move.launch("--yes", "--json")
        wait_for("the command waits", lambda: "Waiting for activity" in program.err.text)
        there.run(there.schedule(schedule_to_start_timeout=SHORT))
        move.there("short").start(workflow_run_timeout=SHORT)
        there.history("activity_task_timed_out")
        move.until_listed(3)
        move.until_listed(1, "ExecutionStatus = 'TimedOut'")
        busy.call("RespondActivityTaskCompleted", task_token=token)
        assert program.wait() == 1
    assert problems(json.loads(program.out.text)) == [("timeout", "order"), ("timeout", "short")]
    assert is_held(move.here()) and not is_held(move.here("busy"))


@pytest.mark.parametrize("allows", [False, True])
def test_a_late_release_holds_overdue_runs_and_names_missed_times(move, allows):
    def age(call):
        if call.method == "DescribeWorkflowExecution":
            found = call.forward()
            found.pending_activities[0].expiration_time.seconds -= DAY
            return found
        if call.method == "DescribeSchedule":
            found = call.forward()
            found.schedule.state.notes = re.sub(r"time \d+", "time 1000000000", found.schedule.state.notes)
            return found
        return None

    move.there().run(move.there().schedule(schedule_to_close_timeout=LONG))
    create_schedule(move.there("tick"), window={"seconds": 10})
    move.until_listed(1)
    with proxied(move) as proxy:
        move.run(*GO, "--phase", "switch")
        proxy.inner = age
        report = move.report(*GO, "--phase", "release", *["--allow-timeouts"] * allows, code=int(not allows))
    assert problems(report) == ([] if allows else [("setting", ""), ("timeout", "order")])
    assert is_held(move.here()) != allows


def begin_backfill(move, count, ago, paused):
    there, period = move.there("books"), 365 * DAY
    create_schedule(there, period, "BUFFER_ALL", paused=paused)
    end = int(time.time()) - ago * period
    backfill = {"start_time": {"seconds": end - count * period}, "end_time": {"seconds": end}}
    there.call("PatchSchedule", schedule_id="books", patch={"backfill_request": [backfill]})
    schedule(there, lambda found: found.info.running_workflows and found.info.buffer_size == count - 1)
    move.until_listed(1)
    return there


@pytest.mark.parametrize(("count", "ago", "paused"), [(2, 10, False), (3, 0, False), (3, 10, True)])
def test_the_actions_of_a_backfill_never_run_at_the_same_time(move, count, ago, paused):
    there = begin_backfill(move, count, ago, paused)
    refused = move.report(*GO, code=1)
    assert refused["outcome"] == "stopped" and f"has {count - 1} waiting" in refused["problems"][0]["message"]
    move.run(*GO, "--allow-waiting-actions", code=1)
    names = sorted(run.execution.workflow_id for run in move.here().call("ListWorkflowExecutions").executions)
    assert [is_held(move.here(name)) for name in names] == [False] + [True] * (count - 1)
    assert {status(move.there(name)) for name in names} == {"terminated"}
    assert schedule(there).info.buffer_size == schedule(move.here("books")).info.buffer_size == 0


def test_an_undo_runs_the_actions_of_a_backfill_at_the_same_time_only_by_consent(move):
    there = begin_backfill(move, 3, 10, False)
    move.run(*GO, "--allow-waiting-actions", "--phase", "switch")
    names = sorted(run.execution.workflow_id for run in move.here().call("ListWorkflowExecutions").executions)
    assert problems(move.report("--undo", "--yes", code=1)) == [("uncertain", name) for name in names[1:]]
    assert move.report("--status")["step"] == "switched" and {status(move.there(name)) for name in names} == {"terminated"}
    assert move.report("--undo", "--yes", "--allow-waiting-actions")["running"] == 3
    info = schedule(there).info
    assert (info.action_count, info.buffer_size) == (3, 0)
