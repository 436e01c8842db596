"""What durable functions, their objects and their declarations do in `features-log` from protocol level 11 on."""

import grpc
from temporalio.api.workflowservice.v1 import CreateScheduleRequest

from compatibility.recorded_features import register
from compatibility.recorded_jobs import wait_for_job
from compatibility.recorded_objects import Call
from compatibility.recorded_run import (
    CENTURY,
    Run,
    accept,
    activity,
    child,
    continue_as_new,
    fail,
    failure,
    finish,
    payload,
    payloads,
    respond,
    span,
    timer,
)
from compatibility.recorded_steps import PAUSE, exhaust, pause_of, step
from compatibility.recorded_swift import CENTURY_MS
from compatibility.recorded_temporal import let_pass, wait_until_ended
from compatibility.releases import OBJECTS, STEPS, SWIFT, TEMPORAL
from support.nodes import wait_for

SCENARIOS = []
WORKER = {"identity": "worker", "worker_instance_key": "worker/raftoral-3"}
SDK = {"sdk_name": "raftoral-python", "lang_used_flags": [3, 1000]}
# Of `WorkflowIdReusePolicy`.
ALLOW_DUPLICATE = 1


def scenario(function):
    SCENARIOS.append(function)
    return function


def header(**fields):
    """The names lack their prefix, and have underscores for hyphens."""
    return {"fields": {f"raftoral-{name.replace('_', '-')}": value for name, value in fields.items()}}


class Function(Run):
    """A run in history format 3, with a client and a worker of our SDKs."""

    def start_request(self, **fields):
        return super().start_request(**{"header": header(format_3=payload(None)), **fields})

    def call(self, method, **fields):
        return super().call(method, **fields | (WORKER if method.startswith("Poll") else {}))

    def complete(self, task, *commands, **fields):
        return super().complete(task, *commands, sdk_metadata=SDK, **fields)


@scenario
def timeouts_that_cancel(recorder):
    def begin(name, *commands):
        return Function(recorder, name).begin(*commands, workflow_execution_timeout=span(2))

    compensates, cancelled, stays = (begin(name, activity("1")) for name in ("compensates", "is cancelled late", "outlasts its timeout"))
    unbegun = Function(recorder, "times out before it begins")
    unbegun.start(workflow_execution_timeout=span(2))
    wait_until_ended(unbegun)
    compensates.step(activity("2"))
    compensates.complete_activity(compensates.poll_activity())
    cancelled.cancel()
    for run in (compensates, cancelled):
        run.step({"command_type": "COMMAND_TYPE_CANCEL_WORKFLOW_EXECUTION", "cancel_workflow_execution_command_attributes": {}})
    stays.step()
    assert not stays.describe().workflow_execution_info.HasField("close_time")


@scenario
def blocked_runs(recorder):
    delayed = Function(recorder, "cancelled during its delay")
    delayed.start(workflow_start_delay=CENTURY)
    delayed.cancel()
    for name, work in [("cancelled in a stall", timer("1")), ("stalled after a step", activity("1"))]:
        run = Function(recorder, name).begin(work)
        run.signal()
        run.fail_task(run.poll())
        run.cancel()


@scenario
def stalls(recorder):
    run = Function(recorder, "stalls with a long message").begin(activity("1"))
    run.signal()
    long = failure("what has happened " * 200 + "what to do")
    run.call("RespondWorkflowTaskFailed", task_token=run.poll().task_token, cause="WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR", failure=long)
    register(recorder, "short-histories")
    recorder.call(SWIFT, "SetNamespaceLimits", proposes=(), namespace="short-histories", limits={"history_events": 100})
    run = Function(recorder, "stalls at its limit", "short-histories").begin(*(timer(str(number)) for number in range(40)))
    run.signal()
    run.step(*(timer(str(number)) for number in range(40, 120)))
    assert not run.describe().workflow_execution_info.HasField("close_time")
    run = Function(recorder, "gets many outcomes at once").begin(*(timer(str(number), span(1)) for number in range(110)))
    run.signal()
    task = run.poll()
    let_pass(recorder, 2)
    assert not isinstance(run.complete(task), grpc.RpcError)


@scenario
def steps_of_functions(recorder):
    run = Function(recorder, "its worker waits").begin(activity("1"))
    wait = payload("raise the limit", encoding=b"raftoral/worker-wait", subject=b"a database connection", stuck=b"1")
    run.call("RecordActivityTaskHeartbeat", task_token=run.poll_activity().task_token, details={"payloads": [wait]})
    run = Function(recorder, "abandons a step").begin(step(PAUSE))
    run.poll_activity()
    run.terminate()
    pause_of(exhaust(Function(recorder, "answered for its cause"), PAUSE))
    job = {"query": "WorkflowId = 'answered for its cause'", "answer": "retry", "reason": "why"}
    for cause in ("Another", "Failed"):
        recorder.call(STEPS, "StartBatchAnswer", job_id=f"cause {cause}", cause=cause, **job)
        wait_for_job(recorder, f"cause {cause}")


@scenario
def delayed_children(recorder):
    delays = {"child for later": CENTURY_MS, "child for soon": 200}
    children = [child(name, header=header(format_3=payload(None), delay={"data": b"%d" % delay})) for name, delay in delays.items()]
    Function(recorder, "delays its children").begin(*children)
    Function(recorder, "child for soon").step(finish())


@scenario
def verdicts_on_failures(recorder):
    """The leader judges both failures. Only the second run has acted, and has undone nothing."""
    final = failure(non_retryable=True)
    Function(recorder, "declined").begin(fail(final))
    run = Function(recorder, "declined after a step").begin(activity("1"))
    run.complete_activity(run.poll_activity())
    run.step(fail(final))
    let_pass(recorder, 2)


@scenario
def ids_of_requests(recorder):
    run = Function(recorder, "runs once").begin(finish())
    assert not run.start(request_id="again").started
    assert isinstance(run.start(request_id="other", input=payloads("other")), grpc.RpcError)
    assert run.start(request_id="reuse", workflow_id_reuse_policy=ALLOW_DUPLICATE).started
    run = Function(recorder, "keeps its ids").begin()
    run.signal("chosen", header=header(chosen_id=payload(None)))
    run.update("chosen update")
    run.step(messages=[accept("chosen update"), respond("chosen update")])
    run.signal()
    run.step(continue_as_new())
    run.signal("chosen")
    assert isinstance(run.signal("chosen", value=2), grpc.RpcError)
    run.update("chosen update")
    seeded = header(format_3=payload(None), seed=payload(""))
    Function(recorder, "has a seed").start(header=seeded)
    Function(recorder, "may reuse its id").start(header=seeded, workflow_id_reuse_policy=ALLOW_DUPLICATE)
    deep = {"payloads": [payload(None) | {"data": b"[" * 201 + b"]" * 201}]}
    assert isinstance(Function(recorder, "is nested too deeply").start(input=deep), grpc.RpcError)


@scenario
def corrected_objects(recorder):
    first, holder, delayed = (Call(recorder, "corrected", name) for name in ("first", "holds", "delayed"))
    first.start(header=header(method=payload("add")))
    first.store(1)
    assert isinstance(first.start(request_id="other", header=header(method=payload("close"))), grpc.RpcError)
    holder.start()
    version = first.read().version
    for each in ("another", version, version):
        recorder.call(OBJECTS, "CorrectObject", **first.object, version=each, state=b"7")
    assert first.read().state.data == b"7"
    holder.store(8)
    delayed.start(workflow_start_delay=CENTURY)
    assert recorder.call(OBJECTS, "DeleteObject", **first.object, version=first.read().version).terminated_call_count == 1


@scenario
def declarations(recorder):
    namespace = {"namespace": "declared"}
    register(recorder, "declared")
    action = {"workflow_id": "shop/remind", "workflow_type": {"name": "remind"}, "task_queue": {"name": "shop"}}
    action["header"] = header(format_2=payload(None))
    schedule = {"spec": {"cron_string": ["0 0 1 JAN * 2099"]}, "action": {"start_workflow": action}}
    schedules = [CreateScheduleRequest(schedule_id="shop/remind", schedule=schedule).SerializeToString()]
    limits = [{"workflow_type": "export", "value": 2}, {"task_queue": "mail", "is_rate": True, "per_key": True, "value": 5}]

    def declare():
        # One call proposes an entry for each value.
        return recorder.call(SWIFT, "Declare", proposes=(), **namespace, app="shop", limits=limits, schedules=schedules)

    assert not isinstance(declare(), grpc.RpcError)
    recorder.call(TEMPORAL, "PatchSchedule", **namespace, schedule_id="shop/remind", patch={"trigger_immediately": {}})
    wait_for("the schedule starts a run", lambda: recorder.ask(TEMPORAL, "CountWorkflowExecutions", **namespace).count)
    for count in (3, 0):
        recorder.call(SWIFT, "SetLimit", **namespace, limit={"workflow_type": "export", "count": count})
        declare()
    recorder.call(SWIFT, "CreateLimit", **namespace, limit={"workflow_type": "export", "count": 2})
    recorder.call(SWIFT, "LiftOverride", **namespace, name="function/export/limit")
    declare()
    recorder.view("declared", SWIFT, "ListLimits", **namespace)
