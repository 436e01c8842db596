"""What an operator can rely on in each phase of a move from Temporal."""

import time

import grpc
from temporalio.api.common.v1 import GrpcStatus
from temporalio.api.errordetails.v1 import ResourceExhaustedFailure

from migration.held_import import GO
from migration.moved_runs import END, child, finish, is_held, problems, status
from migration.moved_schedules import create_schedule, schedule
from migration.source_hooks import FENCE, proxied
from support.grpc_proxy import Proxy
from support.nodes import wait_for

Code = grpc.StatusCode


def start_code(player, **fields):
    return getattr(player.attempt("StartWorkflowExecution", **player.start_request(**fields)), "code", Code.OK)


def test_a_release_alone_terminates_nothing(move):
    move.there().start()
    move.until_listed(1)
    assert move.report(*GO, "--phase", "copy")["outcome"] == "copied"
    assert "not due" in move.run(*GO, "--phase", "release", code=1).err.text
    assert move.report(*GO, "--phase", "switch")["held"] == 1
    move.there("late").start()
    move.until_listed(2)
    assert problems(move.report(*GO, "--phase", "release", code=1)) == [("still_running", "late")]
    assert status(move.there("late")) == "running" and is_held(move.here())
    move.run(*GO, "--phase", "switch")
    assert move.report(*GO, "--phase", "release")["running"] == 2


def test_a_silent_worker_is_awaited_while_ended_runs_are_copied(move):
    move.there().run()
    move.until_listed(1)
    program = move.launch("--yes", "--quiet-time", "1h")
    wait_for("the command waits", lambda: "workers to stop for 3600 s" in program.err.text)
    move.there("short").run(END)
    wait_for("the copy", lambda: move.report("--status")["ended"] == 1)
    assert status(move.there()) == "running" and start_code(move.here("short")) == Code.UNAVAILABLE


def test_a_moved_type_keeps_working_and_an_undo_opens_nothing_else(move):
    other = {"workflow_type": {"name": "Other"}}
    move.there().start()
    move.there("other").start(**other)
    move.until_listed(2)
    move.run(*GO, "--query", "WorkflowType = 'Order'")
    for number, step in enumerate([("--phase", "copy"), ("--phase", "switch"), ("--undo",)]):
        move.run(*GO, *step)
        move.here(f"order-{number}").run(child(f"part-{number}"))
        finish(move.here(f"part-{number}"))
        move.here(f"order-{number}").history("child_workflow_execution_completed")
        finish(move.here(f"order-{number}"))
        assert status(move.here(f"order-{number}")) == "completed"
        assert start_code(move.here("other"), **other) == Code.UNAVAILABLE
    move.run("--open", code=1)
    assert not move.report("--open", "--yes")["closed"] and start_code(move.here("new"), **other) == Code.OK


def test_late_calls_of_a_finished_import_close_nothing(move):
    calls = []
    with Proxy(move.target, calls.append) as proxy:
        move.run(*GO, "--address", proxy.address)
    late = [call for call in calls if call.method in ("SetGate", "BeginImport")]
    assert [move.target_channel.unary_unary(call.path).future(call.data).code() for call in late] == [Code.FAILED_PRECONDITION] * 2
    assert start_code(move.here()) == Code.OK


def test_a_rename_needs_consent_and_a_check_names_short_timeouts(move):
    there = move.there()
    there.run(there.schedule(schedule_to_start_timeout={"seconds": 50}))
    move.until_listed(1)
    flags, move.namespace = ["--from-namespace", move.namespace, "--allow-timeouts"], move.namespace + "-new"
    assert "schedule-to-start timeout" in str(move.report("--check", *flags, code=1)["warnings"])
    assert "--allow-rename" in move.report(*GO, *flags, code=1)["problems"][0]["message"] and status(there) == "running"
    assert move.report(*GO, *flags, "--allow-rename")["running"] == 1


def test_an_asynchronous_attempt_moves_only_by_consent_and_its_wait_has_a_bound(move):
    def age(call):
        if call.method != "DescribeWorkflowExecution":
            return None
        found = call.forward()
        found.pending_activities[0].last_started_time.seconds -= 60
        return found

    there, move.flags = move.there(), ()
    there.run(there.schedule(start_to_close_timeout={"seconds": 86400}))
    task = there.activity_task()
    move.until_listed(1)
    with proxied(move, age) as proxy:
        assert problems(move.report("--check", code=1)) == [("asynchronous", "order")]
        assert "Switch the" not in move.run("--yes", code=1).err.text
        assert problems(move.report("--yes", "--wait", "1s", code=1)) == [("timeout", "")] and FENCE not in proxy.methods
        move.run("--yes", "--async-activity", task.activity_type.name)
    move.here().call("RespondActivityTaskCompleted", task_token=task.task_token)


def test_a_list_that_does_not_catch_up_prevents_the_release(move):
    move.there().start()
    move.until_listed(1)
    old = move.there().call("ListWorkflowExecutions")
    move.there("late").start()
    with proxied(move, lambda call: old if call.method == "ListWorkflowExecutions" else None) as proxy:
        assert problems(move.report("--yes", "--wait", "1s", code=1)) == [("timeout", "")] and is_held(move.here())
        proxy.inner = lambda call: None
        assert move.report("--yes")["running"] == 2


def test_a_busy_workflow_does_not_lower_the_rate(move):
    def busy(call):
        if call.method == "DescribeWorkflowExecution" and proxy.methods.count(call.method) == 1:
            details = GrpcStatus(code=8)
            details.details.add().Pack(ResourceExhaustedFailure(cause="RESOURCE_EXHAUSTED_CAUSE_BUSY_WORKFLOW"))
            call.context.set_trailing_metadata([("grpc-status-details-bin", details.SerializeToString())])
            call.fail(Code.RESOURCE_EXHAUSTED)

    move.there().start()
    move.until_listed(1)
    with proxied(move, busy) as proxy:
        said = move.run("--check").err.text
    assert "trying again" in said and "slowing down" not in said


def test_settings_that_change_after_the_copy_move(move):
    def route(build):
        version = {"deployment_name": "shop", "build_id": build}
        there.until(bool, "SetWorkerDeploymentCurrentVersion", **version, identity="team", allow_no_pollers=True, ignore_missing_task_queues=True)

    there, here, bank = move.there(), move.here(), {"task_queue_type": 2}
    there.run(there.schedule(task_queue={"name": "bank"}), END)
    create_schedule(move.there("deleted"))
    route("1")
    there.call("SetWorkerDeploymentManager", deployment_name="shop", manager_identity="team", identity="team")
    there.until(lambda page: page.worker_deployments, "ListWorkerDeployments")
    move.until_listed(1, "ExecutionStatus = 'Completed'")
    move.run(*GO, "--phase", "copy")
    route("2")
    there.call("DeleteSchedule", schedule_id="deleted")
    move.run(*GO, "--phase", "switch")
    create_schedule(move.there("new"))
    there.call("UpdateTaskQueueConfig", task_queue="bank", **bank, update_queue_rate_limit={"rate_limit": {"requests_per_second": 2}})
    move.run(*GO, "--phase", "release")
    deployment = here.call("DescribeWorkerDeployment", deployment_name="shop").worker_deployment_info
    assert (deployment.routing_config.current_deployment_version.build_id, deployment.manager_identity) == ("2", "team")
    assert [(entry.schedule_id, entry.info.paused) for entry in here.call("ListSchedules").schedules] == [("new", False)]
    config = here.call("DescribeTaskQueue", task_queue={"name": "bank"}, **bank, report_config=True).config
    assert config.queue_rate_limit.rate_limit.requests_per_second == 2


def test_waiting_actions_outlast_the_catch_up_window_and_waiting_triggers_are_named(move):
    there, here = move.there("tick"), move.here("tick")
    create_schedule(there, 1, "BUFFER_ALL", window={"seconds": 10})
    create_schedule(move.there("manual"), overlap="BUFFER_ALL")
    for _ in range(2):
        there.call("PatchSchedule", schedule_id="manual", patch={"trigger_immediately": {}})
        # Temporal merges triggers that arrive together.
        schedule(move.there("manual"), lambda found: found.info.action_count)
    first = schedule(there, lambda found: found.info.buffer_size > 1).info.recent_actions[0].schedule_time.seconds
    time.sleep(11)
    assert "'manual' has 1 waiting" in str(move.report("--check", code=1)["problems"])
    assert "'manual' has 1 waiting" in str(move.report(*GO, "--allow-timeouts", "--allow-waiting-actions", code=1)["problems"])
    finish(here)
    assert schedule(here, lambda found: found.info.action_count == 2).info.recent_actions[1].schedule_time.seconds == first + 1


def test_an_undo_names_its_risks_first_and_keeps_pauses_and_last_attempts_from_running(move):
    players = whole, step, unscheduled, spent = [move.there(name) for name in ("whole", "step", "unscheduled", "spent")]
    for player in players:
        player.run(player.schedule(retry_policy={"maximum_attempts": 1}))
    spent.activity_task()
    for player in step, spent:
        player.signal()
    for player in step, unscheduled:
        player.call("PauseActivity", execution=player.execution, id="a")
    whole.call("PauseWorkflowExecution", workflow_id="whole")
    move.until_listed(4)
    move.run(*GO, "--phase", "switch")
    assert len(move.report("--undo", "--check")["warnings"]) == 4 and status(whole) == "terminated"
    assert problems(move.report("--undo", "--yes", code=1)) == [("uncertain", "spent"), ("uncertain", "unscheduled")]
    assert [status(player) for player in players] == ["paused", "running", "paused", "running"]
    assert all(player.describe().pending_activities[0].paused for player in (step, spent))
