"""The workload of `features-log`: namespaces, limits, deployments, Nexus, and activities without a workflow.

Unlike those of recorded_temporal.py, a scenario may leave work that is due. It ends in the state that shows its rule best, because
only the last state of each run is compared.
"""

import contextlib

import grpc

from compatibility.recorded_run import (
    AT_ONCE,
    CENTURY,
    NEVER_AGAIN,
    Run,
    activity,
    child,
    command,
    continue_as_new,
    fail,
    failure,
    finish,
    payload,
    payloads,
    span,
)
from compatibility.recorded_temporal import LINKS, let_pass
from compatibility.releases import OPERATOR, SWIFT, TEMPORAL
from support.http_client import send
from support.nodes import wait_for
from support.url_server import URLServer
from workflow_features.versioned_player import AUTO_UPGRADE, PINNED, VersionedPlayer

SCENARIOS = []


def scenario(function):
    SCENARIOS.append(function)
    return function


def register(recorder, name):
    recorder.call(TEMPORAL, "RegisterNamespace", namespace=name, workflow_execution_retention_period=span(2_000_000_000))


@scenario
def namespaces(recorder):
    for name in ("kept", "kept", "deprecated", "deleted"):
        register(recorder, name)
        Run(recorder, "resident", name).start()
    recorder.call(TEMPORAL, "UpdateNamespace", namespace="kept", update_info={"description": "new", "data": {"a": "1"}})
    recorder.call(TEMPORAL, "DeprecateNamespace", namespace="deprecated")
    Run(recorder, "late", "deprecated").start()
    recorder.call(OPERATOR, "DeleteNamespace", namespace="deleted")
    register(recorder, "deleted")
    Run(recorder, "resident", "deleted").start()
    run = Run(recorder, "token without a namespace", "kept").begin(activity("1"))
    run.call("RespondActivityTaskCompleted", namespace="", task_token=run.poll_activity().task_token)
    recorder.view("kept", TEMPORAL, "CountWorkflowExecutions", namespace="kept")


@scenario
def pauses_and_deletions(recorder):
    for name, methods in [("paused", ["Pause", "Pause"]), ("unpaused", ["Unpause", "Pause", "Unpause"])]:
        run = Run(recorder, name).begin(activity("1"))
        for number, method in enumerate(methods):
            run.call(f"{method}WorkflowExecution", workflow_id=name, reason="why", request_id=f"{number}")
            run.signal()
    parent = Run(recorder, "deleted parent").begin(child("deleted child"), child("orphan"))
    for run in (Run(recorder, "deleted child"), parent, parent):
        run.delete()


# Limits


def set_limit(recorder, count=1, **limit):
    recorder.call(SWIFT, "SetLimit", limit={"count": count, **limit})


def of_customer(name):
    return {"search_attributes": {"indexed_fields": {"Customer": payload(name)}}}


@scenario
def queue_settings(recorder):
    rate = {"rate_limit": {"requests_per_second": 5}, "reason": "busy"}
    for name, last in [("with a rate", {"set_fairness_weight_overrides": {"a": 2}}),
                       ("rate lifted", {"update_queue_rate_limit": {"reason": "recovered"}})]:
        for change in ({"update_queue_rate_limit": rate}, last):
            recorder.call(TEMPORAL, "UpdateTaskQueueConfig", task_queue=name, task_queue_type=2, **change)


@scenario
def limits_of_types(recorder):
    kind = {"workflow_type": {"name": "Limited"}}
    first = Run(recorder, "before the limit").begin(**kind)
    set_limit(recorder, workflow_type="Limited")
    admitted, cancelled, waiting = (Run(recorder, f"{name} under a limit") for name in ("admitted", "cancelled", "waits"))
    for run in (admitted, cancelled, waiting):
        run.start(priority={"fairness_key": run.name}, **kind)
    cancelled.cancel()
    first.terminate()
    admitted.step(child("child under a limit", **kind), child("abandoned under a limit", parent_close_policy=2, **kind))
    admitted.step()
    first.reset(4)


@scenario
def limits_for_each_value(recorder):
    recorder.call(OPERATOR, "AddSearchAttributes", search_attributes={"Customer": 2})
    set_limit(recorder, workflow_type="PerCustomer", attribute="Customer")
    ada, _, cy = (Run(recorder, name).begin(workflow_type={"name": "PerCustomer"}, **of_customer(name)) for name in ("ada", "bob", "cy"))
    first = cy.describe().workflow_execution_info.execution
    for run in (ada, cy):
        run.signal()
        run.step(continue_as_new(**of_customer("bob")))
    cy.reset(4, workflow_execution=first)


@scenario
def slots_of_attempts_that_outlive_their_run(recorder):
    for name, end in {
        "completed": lambda run: run.step(finish()), "continued": lambda run: run.step(continue_as_new()),
        "terminated": Run.terminate, "deleted": Run.delete, "reset": lambda run: run.reset(4),
    }.items():
        run = Run(recorder, f"{name} with a slot")
        set_limit(recorder, task_queue=run.name)
        task = run.begin(activity("1")).poll_activity()
        run.signal()
        end(run)
        Run(recorder, f"after {run.name}").begin(activity("1", task_queue={"name": run.name}))
        run.heartbeat(task)
        if name in ("completed", "deleted"):
            # The answer frees the slot. The other attempts keep theirs.
            run.complete_activity(task)
            run.poll_activity()
    set_limit(recorder, task_queue="job with a slot")
    job = Job(recorder, "job with a slot")
    job.poll_activity()
    job.order("Terminate")


# Activities without a workflow


class Job(Run):
    """Starts an activity without a workflow."""

    def __init__(self, recorder, name, **fields):
        super().__init__(recorder, name)
        usual = {"activity_type": {"name": "work"}, "task_queue": {"name": name}, "start_to_close_timeout": CENTURY}
        self.order("Start", **usual | fields)

    def order(self, verb, **fields):
        return self.call(f"{verb}ActivityExecution", activity_id=self.name, **fields)


@scenario
def standalone_activities(recorder):
    for request in ("1", "1", "2"):
        job = Job(recorder, "job", request_id=request, input=payloads(1))
    job.complete_activity(job.poll_activity())
    recorder.view("job", TEMPORAL, "PollActivityExecution", activity_id="job")
    for verb in ("RequestCancel", "Terminate", "Delete"):
        Job(recorder, f"{verb} waiting job").order(verb)
        job = Job(recorder, f"{verb} started job")
        task = job.poll_activity()
        job.order(verb)
        job.heartbeat(task)
    for verb, reason in [("Pause", failure()), ("Reset", failure(non_retryable=True))]:
        job = Job(recorder, f"{verb} last attempt", retry_policy={**AT_ONCE, "maximum_attempts": 2})
        job.fail_activity(job.poll_activity())
        task = job.poll_activity()
        job.order(verb)
        job.fail_activity(task, reason)
    job = Job(recorder, "repeated pause")
    for verb in ("Pause", "Unpause", "Pause"):
        job.order(verb, request_id=verb)
    job.call(
        "UpdateActivityExecutionOptions", activity_id=job.name, activity_options={"priority": {"priority_key": 1}},
        update_mask={"paths": ["priority.priority_key"]})


# Deployments


@scenario
def deployments(recorder):
    player = VersionedPlayer(recorder.caller.channel, "shop")
    player.join("1", "2", "3")
    player.route("1")

    def start(name, behavior, *commands, **fields):
        player.start(workflow_id=name, **fields)
        player.work("1", behavior, *commands)
        return Run(recorder, name)

    def override(run, value):
        run.call(
            "UpdateWorkflowExecutionOptions", workflow_execution=run.execution,
            workflow_execution_options={"versioning_override": value}, update_mask={"paths": ["versioning_override"]})

    override(start("overridden", PINNED), player.pin("3"))
    upgrading = start("upgrading", AUTO_UPGRADE, activity("1"))
    Job(recorder, "versioned job", task_queue=player.queue)
    for _ in range(2):
        player.take("1", "Activity")
    player.route("2", percentage=50)
    player.route("2")
    # Version 1 executes two attempts, and has no pinned run.
    upgrading.signal()
    player.work("2", AUTO_UPGRADE)
    player.start(workflow_id="in transition")
    player.take("2")
    player.start(workflow_id="moves once")
    task = player.take("2")
    override(Run(recorder, "moves once"), {"one_time": {"target_deployment_version": player.version("3")}})
    player.answer(task, "2", PINNED, child("child of a move", task_queue=player.queue))
    other = {"deployment_version": {"deployment_name": "other", "build_id": "1"}}
    player.call("CreateWorkerDeployment", deployment_name="other")
    player.call("CreateWorkerDeploymentVersion", **other)
    player.call("DeleteWorkerDeploymentVersion", **other)
    player.call("DeleteWorkerDeployment", deployment_name="other")
    player.call("UpdateWorkerDeploymentVersionMetadata", deployment_version=player.version("1"), upsert_entries={"a": payload(1)})
    player.call("SetWorkerDeploymentManager", deployment_name="shop", manager_identity="player")
    run = Run(recorder, "deployment without versioning")
    run.start()
    run.step(deployment_options={**player.version("7"), "worker_versioning_mode": 1})


# Nexus


def endpoint(recorder, name, **target):
    target = target or {"worker": {"namespace": "default", "task_queue": name}}
    return recorder.call(OPERATOR, "CreateNexusEndpoint", spec={"name": name, "target": target}).endpoint


def operation(name, **fields):
    return command("schedule_nexus_operation", **{"endpoint": name, "service": "Shop", "operation": "order", **fields})


def handle(recorder, queue, name, namespace="default"):
    """Starts a workflow for the next operation of the queue, as SDKs do."""
    task = recorder.ask(TEMPORAL, "PollNexusTaskQueue", namespace=namespace, task_queue={"name": queue})
    asked, handler = task.request.start_operation, Run(recorder, name, namespace)
    callback = {"nexus": {"url": asked.callback, "header": dict(asked.callback_header)}, "links": LINKS}
    handler.start(request_id=asked.request_id, completion_callbacks=[callback], links=LINKS)
    started = {"start_operation": {"async_success": {"operation_token": name}}}
    handler.call("RespondNexusTaskCompleted", task_token=task.task_token, response=started)
    return handler


@scenario
def operations(recorder):
    endpoint(recorder, "shop")
    for name, end in [("completes", finish()), ("fails", fail()), ("continues", continue_as_new())]:
        Run(recorder, f"caller, {name}").begin(operation("shop"))
        handle(recorder, "shop", f"handler, {name}").step(end)
    run = Run(recorder, "cancels at its end").begin(operation("shop"))
    handle(recorder, "shop", "handler of an ended caller")
    run.step(command("request_cancel_nexus_operation", scheduled_event_id=5), finish())
    run = Run(recorder, "operation without a name")
    run.start()
    run.step(operation("shop", operation=""))
    for verb in ("Terminate", "Delete", "RequestCancel"):
        own = {"operation_id": verb}
        recorder.call(TEMPORAL, "StartNexusOperationExecution", endpoint="shop", service="Shop", operation="order", **own)
        handle(recorder, "shop", f"handler of {verb}")
        recorder.call(TEMPORAL, f"{verb}NexusOperationExecution", **own)


@scenario
def namespace_of_a_handler_is_deleted(recorder):
    register(recorder, "moved")
    old = endpoint(recorder, "moved", worker={"namespace": "moved", "task_queue": "moved"})
    caller = Run(recorder, "caller of a deleted namespace").begin(operation("moved"))
    handle(recorder, "moved", "handler", "moved")
    caller.step()
    recorder.call(OPERATOR, "DeleteNamespace", namespace="moved")
    recorder.call(OPERATOR, "DeleteNexusEndpoint", id=old.id, version=old.version)
    recorder.call(OPERATOR, "DeleteNamespace", namespace="moved")


@scenario
def urls(recorder):
    with URLServer() as server:
        endpoint(recorder, "outside", external={"url": server.url})
        run = Run(recorder, "caller of a URL").begin(operation("outside"))
        request = server.next().answer(201, {"token": "job", "state": "running"})
        run.step()
        for _ in range(2):
            send(recorder.node, "POST", "/nexus/callback", "done", **request.callback_headers, nexus_operation_state="succeeded")
        run.step(finish())


@scenario
def webhooks(recorder):
    def to(server):
        return {"completion_callbacks": [{"nexus": {"url": server.url}}]}

    for statuses in ([200], [404], [400], [429, 200]):
        with URLServer() as server:
            run = Run(recorder, f"webhook with {statuses}").begin(finish(), **to(server))
            for status in statuses:
                server.next().answer(status, retry_after=3)
            wait_for("the answers are recorded", lambda run=run, sent=statuses: run.describe().callbacks[0].attempt >= len(sent))
    with URLServer() as server:
        Run(recorder, "webhook of a retry").begin(fail(), retry_policy=NEVER_AGAIN, **to(server))
        Run(recorder, "webhook of cron").begin(finish(), cron_schedule="@every 1s", **to(server))
        let_pass(recorder, 0.5)


@scenario
def queries(recorder):
    """A query that meets a workflow task travels through the log."""
    run = Run(recorder, "queried").begin()
    run.signal()
    method, before = f"{TEMPORAL}.QueryWorkflow", recorder.node.group().last_index
    request = recorder.caller.request(method, execution=run.execution, query={"query_type": "state"})
    with contextlib.suppress(grpc.RpcError):
        recorder.caller.channel.unary_unary(f"/{TEMPORAL}/QueryWorkflow")(request, timeout=2)
    assert recorder.node.group().last_index > before
    run.step(finish())
