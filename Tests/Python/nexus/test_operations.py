"""Nexus operations without a workflow, callbacks of updates and of activities, and the system endpoint."""

import json

import grpc
import pytest
from temporalio.api.enums.v1 import CallbackState, NexusOperationExecutionStatus, TimeoutType
from temporalio.api.update import v1 as update
from temporalio.api.workflowservice import v1 as service

from nexus.nexus_player import NexusPlayer
from support.nodes import Processes, leader_and_followers
from support.temporal_player import LONG, SHORT, command, packed, payload, payloads
from support.url_server import URLServer

Code = grpc.StatusCode


class Caller(NexusPlayer):
    """Its operations have the ids NAME-1, NAME-2 and so on."""

    def control(self, verb, number=1, **fields):
        return self.attempt(f"{verb}NexusOperationExecution", operation_id=f"{self.name}-{number}", **fields)

    def ask(self, number=1, **fields):
        return self.control("Start", number, **{"endpoint": self.endpoint, "service": "Shop", "operation": "order"} | fields)

    def outcome(self, number=1):
        request = {"operation_id": f"{self.name}-{number}"}
        return self.until(lambda answer: answer.WhichOneof("outcome"), "PollNexusOperationExecution", **request)

    def status(self, number=1):
        return NexusOperationExecutionStatus.Name(self.control("Describe", number).info.status).partition("STATUS_")[2]

    def take(self, number=1):
        """Starts an operation, and takes its request. Returns the fields by which a handler passes it on."""
        self.ask(number)
        task = self.nexus_task()
        self.accept(task)
        start = task.request.start_operation
        return {"request_id": start.request_id, "completion_callbacks": [{"nexus": {"url": start.callback, "header": start.callback_header}}]}

    def update(self, fields, stage="ADMITTED"):
        request = {"meta": {"update_id": "u"}, "input": {"name": "add"}} | fields
        policy = {"lifecycle_stage": f"UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_{stage}"}
        return self.attempt("UpdateWorkflowExecution", workflow_execution=self.execution, wait_policy=policy, request=request)

    def tell(self, body, *commands):
        """Completes a workflow task with a message about the update."""
        message = {"id": "m", "protocol_instance_id": "u", "body": packed(body)}
        self.complete(self.task(), command("protocol_message", message_id="m"), *commands, messages=[message])


def connect(node, name):
    p = Caller(node.channel, name)
    p.create_endpoint()
    return p


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("operations"))
    try:
        yield processes.node("--bootstrap").wait_until_running()
    finally:
        processes.end_all()


@pytest.fixture
def p(node, request):
    return connect(node, "".join(filter(str.isalnum, request.node.name)))


def test_the_policies_decide_about_an_id_in_use(p):
    assert p.ask(endpoint="none").code == Code.NOT_FOUND
    first = p.ask(request_id="a", input=payload("tea"))
    assert p.ask().code == Code.ALREADY_EXISTS
    assert p.ask(id_conflict_policy="NEXUS_OPERATION_ID_CONFLICT_POLICY_USE_EXISTING").run_id == first.run_id
    task = p.nexus_task()
    assert task.request.start_operation.payload.data == b'"tea"'
    p.succeed(task)
    assert p.outcome().result.data == b'"done"'
    assert p.ask(request_id="a").run_id == first.run_id
    for policy in ("REJECT_DUPLICATE", "ALLOW_DUPLICATE_FAILED_ONLY"):
        assert p.ask(id_reuse_policy=f"NEXUS_OPERATION_ID_REUSE_POLICY_{policy}").code == Code.ALREADY_EXISTS
    assert p.ask().started
    assert p.attempt("DescribeWorkflowExecution", execution={"run_id": first.run_id}).code == Code.NOT_FOUND


def test_a_cancellation_reaches_the_handler_after_the_start(p):
    p.ask()
    started = p.begin("PollNexusOperationExecution", operation_id=f"{p.name}-1", wait_stage="NEXUS_OPERATION_WAIT_STAGE_STARTED")
    p.control("RequestCancel", reason="too late")
    assert p.control("RequestCancel").code == Code.FAILED_PRECONDITION
    p.accept(p.nexus_task())
    assert started.response().operation_token == "job"
    assert p.nexus_task().request.cancel_operation.operation_token == "job"
    assert p.control("Describe").info.cancellation_info.reason == "too late"


def test_operations_time_out_and_are_listed_terminated_and_deleted(p, processes, node):
    def run(*words):
        code, out, error = processes.run("operation", *words, "--address", node.address)
        assert code == 0, error
        return out

    def listed(condition):
        found = json.loads(run("list", "--query", f"Endpoint = '{p.endpoint}' AND {condition}", "--output", "json"))
        return sorted(int(each["operationID"][-1]) for each in found["operations"])

    p.ask(1, schedule_to_close_timeout=SHORT)
    p.ask(2, service="Bank")
    p.ask(3, operation="refund")
    assert p.outcome(1).failure.timeout_failure_info.timeout_type == TimeoutType.TIMEOUT_TYPE_SCHEDULE_TO_CLOSE
    assert [listed(term) for term in ("ExecutionStatus = 'Running'", "Service = 'Shop'", "Operation = 'refund'")] == [[2, 3], [1, 3], [3]]
    assert "waits for a handler of Nexus endpoint" in run("describe", f"{p.name}-2")
    run("terminate", f"{p.name}-2", "--reason", "enough")
    assert (p.status(1), p.status(2), p.outcome(2).failure.message) == ("TIMED_OUT", "TERMINATED", "enough")
    run("cancel", f"{p.name}-3")
    run("delete", f"{p.name}-3")
    assert p.control("Describe", 3).code == Code.NOT_FOUND
    assert p.call("CountNexusOperationExecutions", query=f"Endpoint = '{p.endpoint}'").count == 2


def test_an_activity_gives_all_its_callers_the_result_after_the_loss_of_a_leader(processes):
    leader, (follower, _) = leader_and_followers(processes.cluster(3))
    p = connect(follower, "shared")
    activity = {"activity_id": "a", "activity_type": {"name": "Pack"}, "task_queue": p.queue, "start_to_close_timeout": LONG}
    activity |= {"id_conflict_policy": "ACTIVITY_ID_CONFLICT_POLICY_USE_EXISTING"}
    activity |= {"on_conflict_options": {"attach_request_id": True, "attach_completion_callbacks": True}}
    for fields in (p.take(1), *[p.take(2)] * 2):
        p.call("StartActivityExecution", **activity, **fields)
    p.ask(3)
    leader.end()
    p.succeed(p.nexus_task())
    p.call("RespondActivityTaskCompleted", task_token=p.activity_task().task_token, result=payloads("packed"))
    assert [p.outcome(number).result.data for number in (1, 2, 3)] == [b'"packed"', b'"packed"', b'"done"']
    callbacks = p.call("DescribeActivityExecution", activity_id="a").callbacks
    assert [callback.info.state for callback in callbacks] == [CallbackState.CALLBACK_STATE_SUCCEEDED] * 2


def test_an_update_gives_its_result_to_those_who_came_before_and_after_its_acceptance(p):
    p.run()
    first, second, third = (p.take(number) for number in (1, 2, 3))
    assert p.update(first | {"request_id": ""}).code == Code.INVALID_ARGUMENT
    for fields in (first, second, first, second):
        p.update(fields)
    p.tell(update.Acceptance())
    for fields in (third, second, third):
        p.update(fields)
    p.signal()
    p.tell(update.Response(meta={"update_id": "u"}, outcome={"success": payloads(7)}))
    assert [p.outcome(number).result.data for number in (1, 2, 3)] == [b"7"] * 3
    assert [callback.trigger.update_workflow_execution_completed.update_id for callback in p.describe().callbacks] == ["u"] * 3


def test_an_update_fails_its_caller_when_its_run_continues_as_new(p):
    p.run()
    p.update(p.take())
    p.tell(update.Acceptance(), command("continue_as_new_workflow_execution"))
    assert p.outcome().failure.application_failure_info.type == "AcceptedUpdateCompletedWorkflow"
    assert not p.describe().callbacks


def test_an_update_that_a_reset_repeats_gives_its_result_once(p):
    p.run()
    p.update(p.take())
    p.tell(update.Acceptance())
    p.call("ResetWorkflowExecution", workflow_execution=p.execution, workflow_task_finish_event_id=4, reason="again")
    p.tell(update.Acceptance())
    assert p.status() == "RUNNING"
    p.signal()
    p.tell(update.Response(meta={"update_id": "u"}, outcome={"failure": {"message": "no"}}))
    assert p.outcome().failure.message == "no"
    assert len(p.describe().callbacks) == 1


def test_updates_and_activities_call_only_permitted_urls_and_again_after_a_restart(processes):
    def to(url):
        return {"request_id": "r", "completion_callbacks": [{"nexus": {"url": url}}]}

    with URLServer() as server:
        allowed = ("--allow-url", f"{server.url}/in/*")
        node = processes.node("--bootstrap", *allowed).wait_until_running()
        p = connect(node, "hooks")
        activity = {"activity_id": "a", "activity_type": {"name": "Pack"}, "task_queue": p.queue, "start_to_close_timeout": LONG}
        p.run()
        assert p.update(to(f"{server.url}/other")).code == Code.INVALID_ARGUMENT
        assert p.attempt("StartActivityExecution", **activity, **to(f"{server.url}/other")).code == Code.INVALID_ARGUMENT

        p.call("StartActivityExecution", **activity, **to(f"{server.url}/in/activity"))
        p.call("RespondActivityTaskCompleted", task_token=p.activity_task().task_token, result=payloads("packed"))
        assert server.next().answer(200).json == "packed"
        p.until(lambda found: found.callbacks[0].info.attempt, "DescribeActivityExecution", activity_id="a")

        p.update(to(f"{server.url}/in/update"))
        p.tell(update.Acceptance())
        p.signal()
        p.tell(update.Response(meta={"update_id": "u"}, outcome={"success": payloads(7)}))
        assert server.next().json == 7
        # Its outcome is no longer among the last events, which a node loads in any case.
        p.signal(input=payloads("x" * 100_000))
        p.complete(p.task())
        p.call("CountWorkflowExecutions")
        node.end()
        processes.node(*allowed, port=node.port).wait_until_running()
        assert server.next().answer(200).json == 7


@pytest.mark.parametrize(("sdk_version", "mark"), [("1.32.0", None), ("1.33.0", b"true")])
def test_a_workflow_signals_with_start_only_in_its_own_namespace(processes, sdk_version, mark):
    """In a cluster that has never had an endpoint."""
    p = NexusPlayer(processes.node("--bootstrap").wait_until_running().channel, "system")
    p.until(lambda found: found.namespace_info.capabilities.standalone_nexus_operation, "DescribeNamespace")

    def operation(**fields):
        usual = {"workflow_id": "other", "workflow_type": {"name": "Cart"}, "task_queue": {"name": "carts"}, "signal_name": "add"}
        data = service.SignalWithStartWorkflowExecutionRequest(**usual | fields).SerializeToString()
        names = {"service": "temporal.api.workflowservice.v1.WorkflowService", "operation": "SignalWithStartWorkflowExecution"}
        return p.operation(endpoint="__temporal_system", input={"data": data}, **names)

    p.start()
    operations = operation(), operation(), operation(namespace="bank"), operation(signal_name="x" * 1_001)
    p.complete(p.task(), *operations, sdk_metadata={"sdk_name": "temporal-python", "sdk_version": sdk_version})
    p.until(lambda found: not found.pending_nexus_operations, "DescribeWorkflowExecution", execution=p.execution)
    assert sorted(p.kinds()[4:]) == ["completed", "completed", "failed", "failed"]
    answers = [service.SignalWithStartWorkflowExecutionResponse.FromString(end.result.data) for kind, end in p.events() if kind == "completed"]
    assert sorted(answer.started for answer in answers) == [False, True]
    assert {end.result.metadata.get("__temporal_system_payload") for kind, end in p.events() if kind == "completed"} == {mark}
    events = p.history(workflow_id="other").history.events
    assert sum(event.HasField("workflow_execution_signaled_event_attributes") for event in events) == 2
