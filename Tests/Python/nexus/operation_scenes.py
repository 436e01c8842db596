"""Nexus operations that must behave alike within one group and between groups."""

import grpc
from temporalio.api.enums.v1 import TimeoutType

from nexus.bank_operations import FAILED, RESULT, SUCCEEDED, start_async, states
from support.nodes import wait_for
from support.temporal_player import LONG, SHORT, Refusal, command

Code = grpc.StatusCode
CANCEL = command("request_cancel_nexus_operation", scheduled_event_id=5)


def reset(p, execution, **fields):
    return p.call("ResetWorkflowExecution", workflow_execution=execution, reason="again", **fields)


def a_callback_that_overtakes_the_answer_starts_the_operation_first(p):
    p.run(p.operation())
    task = p.nexus_task()
    p.start_handler(task)
    p.handle(RESULT)
    assert not isinstance(p.accept(task), Refusal)
    (_, scheduled), (_, started), (_, completed) = p.events("completed")
    assert (started.operation_token, completed.result.data, completed.request_id) == ("job", b'"done"', scheduled.request_id)


def callbacks_pass_through_continue_as_new_retries_and_resets(p):
    start_async(p, retry_policy={"initial_interval": SHORT})
    p.handle(command("continue_as_new_workflow_execution", backoff_start_interval=SHORT, retry_policy={"initial_interval": SHORT}))
    p.handle(command("fail_workflow_execution", failure={"message": "once more"}))
    p.handle()
    # This one is attached after the point of the reset.
    p.complete(p.task(), p.operation())
    task = p.nexus_task()
    joined = p.start_handler(task)
    p.accept(task)
    again = reset(p, p.handler | {"run_id": joined.run_id}, workflow_task_finish_event_id=4, **p.there)
    assert p.start_handler(task).run_id == again.run_id
    # A caller in another group gets the answer after the handler's call has returned.
    wait_for("the second start", lambda: len(p.kinds()) >= 4)
    assert p.kinds() == ["scheduled", "started"] * 2
    p.handle(RESULT)
    assert states(p) == [SUCCEEDED] * 2
    assert p.kinds()[4:] == ["completed"] * 2


def a_cancellation_waits_for_the_start_and_is_retried(p):
    p.run(p.operation(), CANCEL)
    p.accept(p.nexus_task())
    task = p.nexus_task()
    assert task.request.cancel_operation.operation_token == "job"
    assert p.succeed(task).code == Code.INVALID_ARGUMENT
    p.fail(task, "UNAVAILABLE")
    p.fail(p.nexus_task(), "NOT_FOUND")
    assert p.kinds("cancel_request_failed") == ["scheduled", "cancel_requested", "started", "cancel_request_failed"]


def a_timeout_leaves_the_handler_running_and_its_late_result_is_dropped(p):
    start_async(p, {"start_to_close_timeout": SHORT, "schedule_to_close_timeout": LONG})
    cause = p.events("timed_out")[-1][1].failure.cause
    assert cause.timeout_failure_info.timeout_type == TimeoutType.TIMEOUT_TYPE_START_TO_CLOSE
    p.handle(RESULT)
    assert states(p) == [FAILED]
    assert p.kinds() == ["scheduled", "started", "timed_out"]


def a_waiting_request_follows_its_endpoint_and_fails_with_it(p):
    p.run(p.operation(), p.operation())
    p.call("UpdateNexusEndpoint", id=p.made.id, version=1, spec=p.spec(task_queue="moved") | {"name": f"{p.endpoint}-new"})
    p.succeed(p.nexus_task({"name": "moved"}))
    p.events("completed")
    assert p.attempt("DeleteNamespace", **p.there).code == Code.FAILED_PRECONDITION
    assert p.attempt("DeleteNexusEndpoint", id=p.made.id, version=1).code == Code.FAILED_PRECONDITION
    p.call("DeleteNexusEndpoint", id=p.made.id, version=2)
    assert p.events("failed")[-1][1].failure.cause.nexus_handler_failure_info.type == "NOT_FOUND"


def an_answer_beyond_a_limit_fails_its_operation(p):
    p.run(p.operation(), p.operation())
    p.succeed(p.nexus_task(), "x" * (2 << 20))
    p.events("failed")
    p.accept(p.nexus_task(), operation_token="x" * 4097)
    wait_for("the second failure", lambda: p.kinds().count("failed") == 2)
    result, token = (event.failure.cause.message for name, event in p.events() if name == "failed")
    assert "result has" in result and "4096 bytes" in token
