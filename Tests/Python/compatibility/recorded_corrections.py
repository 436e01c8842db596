"""Situations of single workflows in `features-log` whose results differ between protocol levels 7 and 8."""

import grpc

from compatibility.recorded_run import (
    NEVER_AGAIN,
    SOON,
    Run,
    accept,
    activity,
    child,
    command,
    continue_as_new,
    finish,
    payload,
    payloads,
    respond,
    span,
    upsert,
)
from compatibility.recorded_temporal import LARGE, wait_until_ended

SCENARIOS = []


def scenario(function):
    SCENARIOS.append(function)
    return function


def newest(run):
    return run.describe().workflow_execution_info.execution


@scenario
def resets(recorder):
    run = Run(recorder, "reset after a join").begin()
    join = {"request_id": "join", "workflow_id_conflict_policy": 2, "on_conflict_options": {"attach_request_id": True}}
    run.start(**join)
    run.reset(4)
    run.step(finish())
    run.start(**join)
    run = Run(recorder, "reset to a task that is out")
    run.start()
    task = run.poll()
    run.signal()
    run.reset(task.started_event_id)
    run = Run(recorder, "reset with buffered events").begin()
    run.cancel()
    run.poll()
    run.signal("buffered")
    run.update("admitted")
    run.reset(4)
    run = Run(recorder, "reset after a deletion")
    run.start()
    first = newest(run)
    run.step(continue_as_new())
    run.delete()
    run.reset(4, workflow_execution=first)


@scenario
def reset_in_pieces(recorder):
    run = Run(recorder, "reset in pieces")
    run.start()
    first = newest(run)
    run.step(continue_as_new())
    run.signal(value=LARGE)
    run.step(continue_as_new())
    run.reset(4, workflow_execution=first)


@scenario
def reset_with_a_chain_of_children(recorder):
    parent, chain = Run(recorder, "parent of a chain").begin(child("chain")), Run(recorder, "chain")
    parent.step()
    for _ in range(3):
        chain.step(continue_as_new())
    parent.terminate()
    wait_until_ended(chain)
    chain.start()
    parent.reset(9)


@scenario
def many_receivers(recorder):
    """One entry reaches only some of them."""
    names = [f"receiver {number}" for number in range(270)]
    parent = Run(recorder, "many receivers").begin(*map(child, names))
    for name in names[:4]:
        Run(recorder, name).step(activity("1", input=payloads(LARGE)))
    parent.step(*(command("signal_external_workflow_execution", execution={"workflow_id": n}, signal_name="s") for n in names))
    parent.terminate()
    wait_until_ended(Run(recorder, names[-1]))


@scenario
def updates(recorder):
    run = Run(recorder, "update across a task heartbeat").begin()
    run.update("1")
    task = run.step(force_create_new_workflow_task=True, return_new_workflow_task=True).workflow_task
    run.complete(task, messages=[accept("1"), respond("1")])
    run = Run(recorder, "update that ends before its acceptance").begin()
    run.update("1")
    messages = [accept("1"), respond("1")]
    run.step(*(command("protocol_message", message_id=each["id"]) for each in reversed(messages)), messages=messages)
    run = Run(recorder, "too large update with start")
    update = run.update_request("1")
    update["request"]["input"]["args"] = payloads(LARGE * 2)
    run.call("ExecuteMultiOperation", operations=[{"start_workflow": run.start_request()}, {"update_workflow": update}])


@scenario
def successors(recorder):
    for name, fields in [("at once", {}), ("with a backoff", {"backoff_start_interval": SOON})]:
        run = Run(recorder, f"continues {name}").begin(continue_as_new(**fields), retry_policy=NEVER_AGAIN)
        for _ in range(2):
            run.step(continue_as_new(**fields))


@scenario
def attributes_of_the_server(recorder):
    for name, value in {
        "TemporalWorkerDeploymentVersion": payload("a:1"), "TemporalChangeVersion": payload(["patch"]), "WorkflowId": payload("a"),
        "Absent": {"metadata": {"encoding": b"binary/null"}},
    }.items():
        attributes = {"search_attributes": {"indexed_fields": {name: value}}}
        run = Run(recorder, f"attribute {name}")
        if isinstance(run.start(**attributes), grpc.RpcError):
            run.start()
        run.step(upsert(**{name: value}), child(f"child with {name}", **attributes), continue_as_new(**attributes))


@scenario
def ends_during_a_repeated_task(recorder):
    for name, fields in [("terminated", {}), ("timed out", {"workflow_run_timeout": span(4)})]:
        run = Run(recorder, f"{name} in a repeated task")
        run.fail_task(run.start(request_eager_execution=True, **fields).eager_workflow_task)
        # On a busy machine the run may time out first.
        run.call("PollWorkflowTaskQueue", task_queue={"name": run.name})
        if not fields:
            run.terminate()
        wait_until_ended(run)


@scenario
def details(recorder):
    run = Run(recorder, "retry beyond the execution timeout")
    run.begin(activity("1", retry_policy=NEVER_AGAIN), workflow_execution_timeout=span(1_000_000_000))
    run.fail_activity(run.poll_activity())
    external = {"payloads": [payload("key") | {"external_payloads": [{"size_bytes": 5_000}]}]}
    run = Run(recorder, "external payloads").begin(activity("1", input=external), activity("2", priority={}), input=external)
    task = run.call("PollActivityTaskQueue", task_queue={"name": run.name})
    run.call("RecordActivityTaskHeartbeat", task_token=task.task_token, identity="only here")
    run = Run(recorder, "continue-as-new is suggested")
    run.start()
    for _ in range(3):
        run.signal(value=LARGE)
    run.step()
