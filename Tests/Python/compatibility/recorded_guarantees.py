"""Situations of single workflows in `features-log` whose results differ between protocol levels 8 and 9."""

from compatibility.recorded_features import endpoint, handle, operation
from compatibility.recorded_run import (
    AT_ONCE,
    Run,
    accept,
    activity,
    child,
    command,
    continue_as_new,
    fail,
    finish,
    payload,
    payloads,
    respond,
    span,
    timer,
)
from compatibility.recorded_swift import CENTURY_MS, propose, waiting
from compatibility.recorded_temporal import let_pass, wait_until_ended
from compatibility.recorder import wire_field
from support.nodes import json_payload

SCENARIOS = []
COMPLETED = 3


def scenario(function):
    SCENARIOS.append(function)
    return function


@scenario
def cancelled_chains(recorder):
    for name, end, fields in [("retry", fail(), {"retry_policy": AT_ONCE}), ("cron", finish(), {"cron_schedule": "@every 1s"})]:
        run = Run(recorder, f"cancelled before its {name}").begin(**fields)
        run.cancel()
        run.step(end)
    run = Run(recorder, "cancelled before its timeout").begin(retry_policy=AT_ONCE, workflow_run_timeout=span(2))
    run.cancel()
    wait_until_ended(run)


@scenario
def updates_of_earlier_runs(recorder):
    for name in ("remembers an update", "forgets an update"):
        run = Run(recorder, name).begin()
        run.update("1")
        run.step(messages=[accept("1"), respond("1")])
        if name == "forgets an update":
            run.call("UpdateWorkflowExecution", **run.update_request("1") | {"wait_policy": {"lifecycle_stage": COMPLETED}})
        run.signal()
        run.step(continue_as_new())
        run.update("1")
    run = Run(recorder, "reset after an aborted update").begin()
    run.update("1")
    run.terminate()
    run.reset(4)


@scenario
def results_for_an_ended_caller(recorder):
    endpoint(recorder, "late")
    caller = Run(recorder, "ends before its operation").begin(operation("late"))
    handler = handle(recorder, "late", "handler of a late result")
    task = caller.poll()
    caller.complete(task, fail())
    handler.step(finish())
    let_pass(recorder, 1)
    caller.reset(task.started_event_id + 1)


@scenario
def controls_of_several_activities(recorder):
    run = Run(recorder, "several activities").begin(*map(activity, "123"))
    run.poll_activity()
    for method in ("PauseActivity", "ResetActivity", "UnpauseActivity", "PauseActivity"):
        run.call(method, execution=run.execution, type="work")
    run.call(
        "UpdateActivityOptions", execution=run.execution, type="work", activity_options={"task_queue": {"name": "another"}},
        update_mask={"paths": ["task_queue.name"]})


@scenario
def reclaimed_attempts(recorder):
    for name in ("paused", "cancelled"):
        run = Run(recorder, f"reclaimed when {name}").begin(activity("1"))
        task = run.poll_activity()
        if name == "paused":
            run.control("PauseActivityExecution", "1")
        else:
            run.signal()
            run.step(command("request_cancel_activity_task", scheduled_event_id=5))
        propose(recorder, execution={"command": wire_field(21, wire_field(1, task.task_token) + wire_field(2, b"poll"))})


@scenario
def withdrawn_delegations(recorder):
    run = waiting(recorder, "swift withdraws")
    own = {"run_id": run.run_id, "epoch": run.epoch, "task_queue": "withdrawn", "type": "work", "input": json_payload("1")}
    for fields in ({"position": 10, "key": "activity", "attempt_milliseconds": CENTURY_MS}, {"position": 11, "key": "child", "workflow_id": "withdrawn"}):
        for withdraws in (False, True):
            propose(recorder, delegation={**own, **fields, "withdraws": withdraws})
    propose(recorder, checkpoint={"run_id": run.run_id, "epoch": run.epoch, "position": 12, "key": "fails", "failure": "for good", "begun_count": 14})


@scenario
def streams(recorder):
    label = payload({"step": "1", "attempt": 1, "sequence": 1}, encoding=b"raftoral/stream")
    batch = {"payloads": [label, payload(["word"])]}
    for name in ("streams", "streams before a reset"):
        run = Run(recorder, name).begin(activity("1"))
        run.call("RecordActivityTaskHeartbeat", task_token=run.poll_activity().task_token, details=batch)
        run.call("SignalWorkflowExecution", workflow_execution=run.execution, signal_name="raftoral/stream", input=batch)
    run.reset(4)


@scenario
def messages_of_an_ended_run(recorder):
    receiver = Run(recorder, "receives once").begin(timer("1"))
    signal = command("signal_external_workflow_execution", execution=receiver.execution, signal_name="hello", input=payloads(1))
    sender = Run(recorder, "sends at its end").begin(signal, child("child of an ended run", parent_close_policy=2))
    task = sender.poll()
    sender.complete(task, signal, fail())
    sender.reset(task.started_event_id + 1)
