"""`raftoral import` and `--undo` when either side changes during the command, or between two commands."""

import json

import grpc
import pytest
from temporalio.api.enums.v1 import IndexedValueType

from migration.held_import import GO, stop_before_the_release
from migration.moved_runs import END, child, finish, is_held, kinds, problems, status
from migration.moved_schedules import create_schedule, schedule
from migration.source_hooks import FENCE, damage, is_fence, kill, proxied
from support.grpc_proxy import Proxy
from support.nodes import wait_for
from support.temporal_player import payload

pytestmark = pytest.mark.long


def waiting_import(move, count):
    """Returns a command that waits for an attempt, and what ends that attempt. The source has `count` other runs."""
    busy = move.there("busy")
    busy.run(busy.schedule())
    token = busy.activity_task().task_token
    move.until_listed(count + 1)
    program = move.launch("--yes", "--json")
    wait_for("the command waits", lambda: "Waiting for activity" in program.err.text)
    return program, lambda: busy.call("RespondActivityTaskCompleted", task_token=token)


def assert_update_waits(player):
    definition = schedule(player).schedule
    definition.ClearField("state")
    assert player.attempt("UpdateSchedule", schedule_id=player.name, schedule=definition).code == grpc.StatusCode.UNAVAILABLE


def is_paused(player):
    return schedule(player).schedule.state.paused


def schedule_ids(move):
    return sorted(entry.schedule_id for entry in move.here().call("ListSchedules").schedules)


def test_an_attempt_during_the_wait_is_noticed_and_the_copy_of_a_schedule_stays_paused(move):
    there = move.there()
    there.run(there.schedule())
    move.there("idle").start()
    create_schedule(move.there("tick"))
    with proxied(move) as proxy:
        program, end_attempt = waiting_import(move, 2)
        assert_update_waits(move.here("tick"))
        token = there.activity_task().task_token
        end_attempt()
        wait_for("the command waits again", lambda: "of workflow 'order'" in program.err.text)
        assert FENCE not in proxy.methods
        there.call("RespondActivityTaskCompleted", task_token=token)
        assert program.wait() == 0, program.out.text + program.err.text
    assert is_paused(move.there("tick")) and not is_paused(move.here("tick"))


def test_obstacles_that_appear_during_the_wait_prevent_every_fence(move):
    for name in ("changed", "idle"):
        move.there(name).start()
    with proxied(move) as proxy:
        program, end_attempt = waiting_import(move, 2)
        move.there("changed").signal()
        move.there("new").start()
        move.until_listed(4)
        # The idle run is not read again, so its damage does not show.
        proxy.inner = lambda call: damage(call, "changed") or damage(call, "new") or damage(call, "idle")
        end_attempt()
        assert program.wait() == 1 and FENCE not in proxy.methods
    assert problems(json.loads(program.out.text)) == [("refused", "changed"), ("refused", "new")]


@pytest.mark.parametrize("has_child", [False, True])
def test_a_repetition_reads_the_fenced_runs_before_an_obstacle_stops_it(move, has_child):
    move.there().run(*[child("child", "abandon")] * has_child)
    move.until_listed(1 + has_child)
    flags = ("--yes", "--query", "WorkflowId != 'other'")

    def interrupt(call):
        if is_fence(call):
            move.there().signal()
            call.forward()
            call.fail(grpc.StatusCode.DATA_LOSS)

    with proxied(move, interrupt) as proxy:
        move.run(*flags, code=1)
        move.there("odd").start()
        move.until_listed(2 + has_child)
        proxy.inner = lambda call: damage(call, "odd")
        assert problems(move.report(*flags, code=1)) == [("refused", "odd")]
        assert "workflow_execution_signaled" in kinds(move.here()) and proxy.methods.count(FENCE) == 1
        proxy.inner = lambda call: None
        assert move.report(*flags)["running"] == 2 + has_child


def test_force_holds_only_the_family_of_a_running_child_that_has_obeyed_the_fence(move):
    move.there().run(child("child", "request_cancel"))
    move.there("other").start()
    move.until_listed(3)
    with proxied(move) as proxy:
        assert kill(move, proxy, is_fence)
        move.there("child").history("workflow_execution_cancel_requested")
        finish(move.there("child"), move.there("child").schedule())
        assert "--force" in move.report("--yes", code=1)["problems"][0]["message"]
        assert problems(move.report(*GO, code=1)) == [("held", "child"), ("uncertain", "order")]
    assert [is_held(move.here(name)) for name in ("order", "child", "other")] == [True, True, False]
    assert status(move.there("child")) == "terminated" and "activity_task_scheduled" in kinds(move.here("child"))


def test_an_expired_child_that_its_parent_waits_for_stops_the_import(move):
    move.there().run(child("child", "abandon"))
    move.until_listed(2)
    before = move.there().until(lambda found: found.pending_children, "DescribeWorkflowExecution", execution={"workflow_id": "order"})
    finish(move.there("child"), END)

    def age(call):
        if call.method == "DescribeWorkflowExecution" and call.request.execution.workflow_id == "order":
            return before
        if call.method != "GetWorkflowExecutionHistory" or call.request.execution.workflow_id != "child":
            return None
        page = call.forward()
        for event in page.history.events:
            event.event_time.seconds -= 2 * 86400
        return page

    with proxied(move, age) as proxy:
        (problem,) = move.report("--yes", code=1)["problems"]
        assert problem["workflow_id"] == "child" and "before the retention" in problem["message"] and FENCE not in proxy.methods


def test_a_repetition_brings_new_schedules_and_leaves_what_was_changed_here(move):
    there, here = move.there("new"), move.here()
    there.call("AddSearchAttributes", search_attributes={"Removed": IndexedValueType.INDEXED_VALUE_TYPE_KEYWORD})
    create_schedule(move.there("deleted"))
    move.run(*GO)
    here.call("DeleteSchedule", schedule_id="deleted")
    here.call("RemoveSearchAttributes", search_attributes=["Removed"])
    here.call("UpdateNamespace", config={"workflow_execution_retention_ttl": {"seconds": 7200}})
    there.call("AddSearchAttributes", search_attributes={"Added": IndexedValueType.INDEXED_VALUE_TYPE_KEYWORD})
    start = there.start_request(search_attributes={"indexed_fields": {"Added": payload("a")}})
    definition = {"spec": {"cron_string": ["0 0 29 2 *"]}, "action": {"start_workflow": start}}
    there.until(lambda _: True, "CreateSchedule", schedule_id="new", schedule=definition)
    there.until(lambda page: len(page.schedules) == 2, "ListSchedules")
    assert "'Removed'" in str(move.report(*GO)["warnings"])
    assert schedule_ids(move) == ["new"] and is_paused(there) and not is_paused(move.here("new"))
    assert list(here.call("ListSearchAttributes").custom_attributes) == ["Added"]
    assert here.call("DescribeNamespace").config.workflow_execution_retention_ttl.seconds == 7200


def test_undo_deletes_only_its_own_copies_of_schedules(move):
    move.here().call("RegisterNamespace", workflow_execution_retention_period={"seconds": 86400})
    create_schedule(move.here("foreign"), paused=True, notes="Paused by raftoral import: the original may still be active")
    for name in "plain", "deleted":
        create_schedule(move.there(name))
    stop_before_the_release(move)
    move.there().call("DeleteSchedule", schedule_id="deleted")
    assert move.report("--undo", "--yes")["schedules"] == 1
    assert schedule_ids(move) == ["foreign"]


def test_calls_that_arrive_after_the_undo_stop_the_next_move_until_another_undo(move):
    def delay(call):
        if call.method in (FENCE, "PatchSchedule"):
            late.append(call)
        if call.method == FENCE:
            call.fail(grpc.StatusCode.DATA_LOSS)

    late = []
    move.there().run(child("child"))
    create_schedule(move.there("tick"))
    move.until_listed(2)
    with proxied(move, delay) as proxy:
        move.run("--yes", code=1)
        proxy.inner = lambda call: None
        move.run("--undo", "--yes")
        late[0].request.request_id = "late"
        for call in late:
            move.source_channel.unary_unary(call.path)(call.request.SerializeToString())
        move.until_listed(2, "ExecutionStatus = 'Terminated'")
        assert problems(move.report("--yes", code=1)) == [("fenced_elsewhere", "order"), ("setting", "")]
        report = move.report("--undo", "--yes")
    assert (report["running"], report["schedules"], status(move.there()), status(move.there("child"))) == (2, 1, "running", "running")


def test_undo_keeps_the_saved_child_of_a_parent_that_the_source_has_deleted(move):
    move.there().run(child("child"))
    move.until_listed(2)

    def forget(call):
        if call.method == "GetWorkflowExecutionHistory" and call.request.execution.workflow_id == "order":
            call.fail(grpc.StatusCode.NOT_FOUND)

    with proxied(move) as proxy:
        assert kill(move, proxy, is_fence)
        move.there("child").history("workflow_execution_terminated")
        proxy.inner = forget
        assert problems(move.report("--undo", "--yes", code=1)) == [("held", "child"), ("held", "order")]


def test_undo_shuts_out_an_import_that_waits(move):
    create_schedule(move.there("tick"))
    with proxied(move) as proxy:
        program, end_attempt = waiting_import(move, 0)
        assert_update_waits(move.here("tick"))
        move.run("--undo", "--yes")
        end_attempt()
        assert program.wait() == 1 and "taken over" in program.err.text
        assert not {FENCE, "PatchSchedule"} & set(proxy.methods)


def test_undo_shuts_out_an_import_that_is_about_to_fence(move):
    move.there().start()
    move.until_listed(1)

    def undo(call):
        if call.method != "ImportRuns":
            return None
        answer = call.forward()
        move.run("--undo", "--yes")
        return answer

    with Proxy(move.target, undo) as proxy:
        assert "taken over" in move.run(*GO, "--address", proxy.address, code=1).err.text
    assert status(move.there()) == "running"
