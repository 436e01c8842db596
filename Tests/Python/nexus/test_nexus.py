"""Nexus within the cluster: what the comparison with Temporal's server (temporal_nexus_scenes.py) does not show."""

import hashlib
import json
import time

import diagnosis_pb2
import diagnosis_pb2_grpc
import grpc
import pytest

from nexus import operation_scenes
from nexus.bank_operations import FAILED, RESULT, SUCCEEDED, connect, start_async, states
from nexus.nexus_player import TOKEN_HEADER
from nexus.operation_scenes import CANCEL, reset
from support.nodes import PATIENCE, Processes, failure, leader_and_followers, wait_for
from support.temporal_player import Refusal, payload

Code = grpc.StatusCode


@pytest.fixture(scope="module")
def shared(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("nexus"))
    try:
        yield processes, processes.node("--bootstrap").wait_until_running()
    finally:
        processes.end_all()


@pytest.fixture
def p(shared, request):
    return connect(shared[1], "".join(filter(str.isalnum, request.node.name)))


# Once


def test_a_new_leader_repeats_the_request_and_the_result_arrives_once(processes):
    leader, (follower, _) = leader_and_followers(processes.cluster(3))
    p = connect(follower, "kept")
    p.run(p.operation())
    first = p.nexus_task()
    started = p.start_handler(first)
    leader.end()
    second = p.nexus_task()
    assert second.request.start_operation == first.request.start_operation
    assert p.start_handler(second).run_id == started.run_id
    assert p.accept(first).code == Code.NOT_FOUND
    p.accept(second)
    p.handle(RESULT)
    assert p.kinds("completed") == ["scheduled", "started", "completed"]
    assert states(p) == [SUCCEEDED]


def test_endpoints_tokens_and_waiting_requests_outlast_a_restart(processes):
    node = processes.node("--bootstrap").wait_until_running()
    p = connect(node, "restarted")
    p.run(p.operation(), p.operation())
    early = p.nexus_task()
    p.accept(early)
    # A list makes the node store its state.
    p.call("ListWorkflowExecutions")
    node.end()
    p.channel = processes.node(port=int(node.address.rpartition(":")[2])).wait_until_running().channel
    p.succeed(p.nexus_task())
    assert p.call("GetNexusEndpoint", id=p.made.id).endpoint == p.made
    p.start_handler(early)
    p.handle(RESULT)
    assert states(p) == [SUCCEEDED]
    assert p.kinds() == ["scheduled", "scheduled", "started", "completed", "completed"]


def test_a_callback_that_overtakes_the_answer_starts_the_operation_first(p):
    operation_scenes.a_callback_that_overtakes_the_answer_starts_the_operation_first(p)


def test_callbacks_pass_through_continue_as_new_retries_and_resets(p):
    operation_scenes.callbacks_pass_through_continue_as_new_retries_and_resets(p)


@pytest.mark.parametrize("ends_first", [False, True])
def test_a_caller_that_is_reset_gets_the_result_without_a_second_handler(p, ends_first):
    p.run(p.operation())
    p.signal()
    p.complete(p.task())
    task = p.nexus_task()
    p.start_handler(task)
    p.accept(task)
    if ends_first:
        p.handle(RESULT)
    reset(p, p.execution, workflow_task_finish_event_id=9)
    if not ends_first:
        p.handle(RESULT)
    assert p.kinds("completed") == ["scheduled", "started", "completed"]
    assert not p.describe().pending_nexus_operations


def test_a_caller_that_is_reset_gets_the_result_that_came_after_its_end(p):
    p.run(p.operation())
    p.signal()
    p.complete(p.task())
    task = p.nexus_task()
    p.start_handler(task)
    p.accept(task)
    p.terminate()
    p.handle(RESULT)
    wait_for("the caller has refused the callback", lambda: states(p) == [FAILED])
    plan = diagnosis_pb2_grpc.RepairServiceStub(p.channel).PlanRepair(diagnosis_pb2.PlanRepairRequest(namespace=p.namespace, workflow_id=p.name))
    assert "was open when the run ended" in plan.obstacle
    reset(p, p.execution, workflow_task_finish_event_id=9)
    assert p.kinds() == ["scheduled", "started", "completed"]


def test_a_result_waits_for_the_end_of_a_workflow_task_that_cancels_the_operation(p):
    start_async(p)
    task = p.task()
    p.handle(RESULT)
    p.complete(task, CANCEL)
    assert p.kinds() == ["scheduled", "started", "cancel_requested", "completed"]


def test_many_callers_of_one_workflow_all_get_its_result(p):
    p.run(*[p.operation()] * 30)
    for _ in range(30):
        task = p.nexus_task()
        p.start_handler(task)
        p.accept(task)
    p.call("TerminateWorkflowExecution", workflow_execution=p.handler, **p.there)
    assert states(p) == [SUCCEEDED] * 30
    assert len({event.scheduled_event_id for name, event in p.events() if name == "failed"}) == 30


def test_requests_beyond_the_leaders_memory_leave_in_order(p):
    for number in range(40):
        p.run(*[p.operation(input=payload(number))] * 30, workflow_id=f"{p.name}-{number}")
    inputs = []
    for _ in range(40):
        tasks = [p.nexus_task() for _ in range(30)]
        inputs += [int(task.request.start_operation.payload.data) for task in tasks]
        done = {"start_operation": {"sync_success": {}}}
        for call in [p.begin("RespondNexusTaskCompleted", task_token=task.task_token, response=done, **p.there) for task in tasks]:
            call.response()
    assert inputs == [number for number in range(40) for _ in range(30)]


# Cancellation, timeouts and endpoints


def test_a_cancellation_waits_for_the_start_and_is_retried(p):
    operation_scenes.a_cancellation_waits_for_the_start_and_is_retried(p)


def test_a_timeout_leaves_the_handler_running_and_its_late_result_is_dropped(p):
    operation_scenes.a_timeout_leaves_the_handler_running_and_its_late_result_is_dropped(p)


def test_a_waiting_request_follows_its_endpoint_and_fails_with_it(p):
    operation_scenes.a_waiting_request_follows_its_endpoint_and_fails_with_it(p)


def test_the_list_of_endpoints_has_pages(p):
    for suffix in "ab":
        p.create_endpoint(name=p.endpoint + suffix)
    pages = [p.call("ListNexusEndpoints", page_size=2)]
    while pages[-1].next_page_token:
        pages.append(p.call("ListNexusEndpoints", page_size=2, next_page_token=pages[-1].next_page_token))
    assert len(pages) > 1 and [one for page in pages for one in page.endpoints] == list(p.call("ListNexusEndpoints").endpoints)


def test_links_survive_the_way_through_their_urls(shared):
    p = connect(shared[1], "links")
    p.execution = {"workflow_id": "a/b ?&%+ü"}
    started = p.run(p.operation(), **p.execution)
    task = p.nexus_task()
    p.accept(task, links=[{"url": "https://example.com", "type": "other"}, *task.request.start_operation.links])
    [link] = [link.workflow_event for event in p.history("nexus_operation_started").history.events for link in event.links]
    assert (link.workflow_id, link.run_id, link.event_ref.event_id) == (p.execution["workflow_id"], started.run_id, 5)


def test_the_failures_of_older_sdks_are_understood(p):
    p.run(p.operation(), p.operation())
    p.answer(p.nexus_task(), start_operation={"operation_error": {"operation_state": "canceled", "failure": {"message": "one"}}})
    details = b'{"applicationFailureInfo": {"type": "NoStock"}}'
    own = {"message": "two", "metadata": {"type": "temporal.api.failure.v1.Failure"}, "details": details}
    error = {"error_type": "INTERNAL", "failure": own, "retry_behavior": 2}
    p.call("RespondNexusTaskFailed", task_token=p.nexus_task().task_token, error=error, **p.there)
    assert [(name, event.failure.cause.message) for name, event in p.events("failed")[2:]] == [("canceled", "one"), ("failed", "two")]
    assert p.events()[-1][1].failure.cause.cause.application_failure_info.type == "NoStock"


# Namespaces and tokens


def test_a_task_is_answered_only_in_the_handlers_namespace(p):
    p.run(p.operation())
    assert not p.call("PollNexusTaskQueue", within=1, task_queue=p.queue).task_token
    task = p.nexus_task()
    done = {"start_operation": {"sync_success": {}}}
    assert "different namespace" in p.attempt("RespondNexusTaskCompleted", task_token=task.task_token, response=done).message
    assert not isinstance(p.succeed(task), Refusal)


def test_the_callers_task_goes_to_no_worker_of_the_handlers_namespace(p):
    start_async(p)
    p.complete(p.task())
    poll = p.begin("PollWorkflowTaskQueue", within=2, task_queue=p.queue, **p.there)
    p.handle(RESULT)
    assert p.task().workflow_execution.workflow_id == p.name
    assert not poll.response().task_token


@pytest.mark.parametrize("place", [-1, -40])
def test_a_changed_callback_token_ends_no_operation(p, place):
    p.run(p.operation())
    task = p.nexus_task()
    digits = list(task.request.start_operation.callback_header[TOKEN_HEADER])
    digits[place] = "1" if digits[place] == "0" else "0"
    p.call("StartWorkflowExecution", **p.handler_request(task, **{TOKEN_HEADER: "".join(digits)}))
    p.handle(RESULT)
    assert (states(p), p.kinds()) == ([FAILED], ["scheduled"])


def test_a_role_for_one_namespace_neither_changes_endpoints_nor_takes_anothers_tasks(processes, tmp_path):
    (tmp_path / "access").write_text(f"token shop sha256:{hashlib.sha256(b'secret-of-shop').hexdigest()} admin:default")
    (tmp_path / "token").write_text("a-token-of-the-cluster")
    flags = ["--access-file", tmp_path / "access", "--cluster-token-file", tmp_path / "token"]
    node = processes.node("--bootstrap", *flags).wait_until_running()
    endpoints = [f"operatorservice.v1.OperatorService/{verb}NexusEndpoint" for verb in ("Create", "Update", "Delete", "Get")]
    tasks = [f"workflowservice.v1.WorkflowService/{name}" for name in ("PollNexusTaskQueue", "RespondNexusTaskCompleted")]
    for path in endpoints + tasks:
        call = node.channel.unary_unary(f"/temporal.api.{path}")
        metadata = [("authorization", "Bearer secret-of-shop")]
        # Field 1 of the calls about tasks is the namespace.
        error = failure(lambda: call(b"\x0a\x04bank" if path in tasks else b"", metadata=metadata, timeout=PATIENCE))  # noqa: B023
        assert error.code() == Code.PERMISSION_DENIED, path


# Limits


@pytest.mark.parametrize(
    ("fields", "count", "words"),
    [
        ({}, 31, "30 Nexus operations are open"),
        ({"endpoint": "none"}, 1, 'endpoint "none" not found'),
        ({"nexus_header": {"a": "x" * 8192}}, 1, "NexusHeader exceeds size limit"),
        ({"nexus_header": {"Request-Timeout": "1s"}}, 1, "disallowed header"),
        ({"input": {"data": bytes(2 << 20)}}, 1, "Input size exceeds limit"),
    ],
)
def test_a_command_beyond_a_limit_fails_its_task(p, fields, count, words):
    p.start()
    assert words in p.attempt("RespondWorkflowTaskCompleted", task_token=p.task().task_token, commands=[p.operation(**fields)] * count).message
    assert not p.kinds()


def test_an_answer_beyond_a_limit_fails_its_operation(p):
    operation_scenes.an_answer_beyond_a_limit_fails_its_operation(p)


def test_callbacks_and_endpoints_have_limits(p):
    def start(count, header="", **fields):
        callbacks = [{"nexus": {"url": "temporal://system", "header": {"a": header}}}] * count
        return p.attempt("StartWorkflowExecution", **p.start_request(completion_callbacks=callbacks, **fields))

    assert [start(*fields).code for fields in ((2001,), (1, "x" * 16384), (200, "x" * 16000))] == [Code.INVALID_ARGUMENT] * 3
    assert start(2000).started
    join = {"attach_request_id": True, "attach_completion_callbacks": True}
    assert start(1, workflow_id_conflict_policy=2, on_conflict_options=join).code == Code.FAILED_PRECONDITION
    for fields in ({"name": "n" * 201}, {"name": "long", "description": {"data": bytes(20_000)}}):
        assert p.attempt("CreateNexusEndpoint", spec=p.spec() | fields).code == Code.INVALID_ARGUMENT


def test_all_endpoints_together_have_a_limit(processes):
    p = connect(processes.node("--bootstrap", "--in-memory").wait_until_running(), "many")
    spec = p.spec() | {"description": {"data": bytes(16 << 10)}}
    answers = [p.attempt("CreateNexusEndpoint", spec=spec | {"name": f"large-{number}"}) for number in range(1024)]
    assert not any(isinstance(answer, Refusal) for answer in answers[:1000])
    assert answers[-1].code == Code.FAILED_PRECONDITION and "delete one" in answers[-1].message


# For operators


@pytest.mark.long
def test_an_unanswered_attempt_is_repeated_and_its_run_is_stuck_without_a_handler(p):
    p.run(p.operation())
    lost = p.nexus_task()
    query = f"RaftoralWaitReason = 'NoHandler' AND RaftoralWaitActivity = '{p.endpoint}'"
    wait_for("the reason", lambda: time.sleep(1) or p.call("CountWorkflowExecutions", query=query).count == 1, 2 * PATIENCE)
    assert p.succeed(lost).code == Code.NOT_FOUND
    again = p.nexus_task()
    assert again.request.start_operation == lost.request.start_operation
    p.succeed(again)
    assert p.kinds("completed") == ["scheduled", "completed"]


def test_a_run_says_which_operation_it_waits_for(p, shared):
    def shown():
        return shared[0].run("workflow", "describe", p.name, "--address", shared[1].address)[1]

    p.run(p.operation())
    assert f'a handler of Nexus endpoint "{p.endpoint}"' in shown()
    for _ in range(2):
        p.fail(p.nexus_task(), "INTERNAL")
    assert f'Operation Shop/order at Nexus endpoint "{p.endpoint}" keeps failing: INTERNAL "planned"' in shown()
    query = f"RaftoralWaitReason = 'OperationFails' AND RaftoralWaitActivity = '{p.endpoint}'"
    assert p.call("CountWorkflowExecutions", query=query).count == 1
    p.accept(p.nexus_task())
    p.complete(p.task())
    assert "operation Shop/order" in shown()


def test_the_commands_manage_an_endpoint(p, shared):
    def endpoint(*words):
        return shared[0].run("endpoint", *words, "--address", shared[1].address)

    assert endpoint("create", "pay", "--target-namespace", "bank", "--target-task-queue", "old", "--description", "Pays\x1b")[0] == 0
    assert "target queue new in namespace bank" in endpoint("update", "pay", "--target-task-queue", "new")[1]
    shown = json.loads(endpoint("describe", "pay", "--output", "json")[1])
    assert (shown["version"], shown["description"]) == (2, "Pays\x1b")
    assert "queue new in namespace bank" in endpoint("list")[1] and "\x1b" not in endpoint("list")[1]
    assert endpoint("delete", "pay")[0] == 0
    code, _, error = endpoint("describe", "pay")
    assert code != 0 and "no Nexus endpoint 'pay'" in error
