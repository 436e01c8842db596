"""The limits of payloads, histories, signals and updates that an admin sets for a namespace."""


import grpc
import pytest
import raftoral_pb2 as pb

from support import run_options
from support.nodes import PATIENCE, failure, leader_and_followers
from support.temporal_player import command
from tenants.quota_tenant import END, KIB, MIB, Tenant, blob, is_invalid, is_refused, marker

USAGE = 64
at_the_bound = pytest.mark.skipif(not run_options.IS_FULL, reason="make release-check PARTS=bounds runs it")


@pytest.fixture
def p(processes, cluster, request):
    return Tenant(processes, leader_and_followers(cluster)[1][0], request.node.name)


def test_values_beyond_the_bounds_change_nothing(p):
    wrong = {"running": ["0", "1.5", "many"], "payload-bytes": ["4MiB", "15KiB", "none"], "stored-bytes": ["9" * 400, "1XB"]}
    for name, values in wrong.items():
        for value in values:
            assert " from " in p.command("create", f"--max-{name}", value, code=USAGE)
    assert "not found" in p.command("update", "--max-running", 1, code=3)
    p.command("create")
    defaults = p.usage().limits
    for limits in ({"speed": 1}, {"running": -1}, {"history_events": 2**63 - 1}):
        request = pb.SetNamespaceLimitsRequest(namespace=p.name, limits=limits | {"signals": 5})
        refusal = failure(lambda request=request: p.node.workflows.SetNamespaceLimits(request, timeout=PATIENCE))
        assert refusal.code() == grpc.StatusCode.INVALID_ARGUMENT and min(limits) in refusal.details()
    assert p.usage(retention_seconds=2**63 - 1).limits == defaults


@pytest.mark.parametrize("size", [16 * KIB, 3 * MIB])
def test_payloads_pass_up_to_their_limit(p, size):
    p.command("create", "--max-payload-bytes", size)
    told = p.call("DescribeNamespace").namespace_info.limits
    assert (told.blob_size_limit_error, told.memo_size_limit_error) == (size, min(size, 2 * MIB))
    fits, exceeds = blob(size), blob(size + 100)
    assert is_invalid(p.try_start("other", input=exceeds), "exceeds limit")
    p.run(p.schedule(input=fits), p.schedule("b"), input=fits)
    assert is_invalid(p.try_signal(input=exceeds), "exceeds limit")
    p.signal(input=fits)
    for result in (fits, exceeds):
        p.call("RespondActivityTaskCompleted", task_token=p.activity_task().task_token, result=result)
    too_large = [command("complete_workflow_execution", result=exceeds)]
    assert is_invalid(p.attempt("RespondWorkflowTaskCompleted", task_token=p.task().task_token, commands=too_large), "exceeds limit")
    p.complete(p.task(), command("complete_workflow_execution", result=fits))
    large, token = [], b""
    while token or not large:
        page = p.call("GetWorkflowExecutionHistory", execution=p.execution, next_page_token=token)
        assert page.ByteSize() < 4 * MIB
        large += [event for event in page.history.events if event.ByteSize() > size - 100]
        token = page.next_page_token
    assert len(large) == 5


@pytest.mark.parametrize(
    ("flag", "limit", "count", "size"),
    [
        ("events", 100, 30, 60),
        ("bytes", 64 * KIB, 1, 18 * KIB),
        pytest.param("events", 204_800, 10_000, 60, marks=at_the_bound),
        pytest.param("bytes", 100 * MIB, 1, 2 * MIB - 4 * KIB, marks=at_the_bound),
    ],
)
def test_a_history_grows_to_its_limit_and_can_be_reset(p, flag, limit, count, size):
    p.command("create", f"--max-history-{flag}", limit)
    p.run()
    sizes = []
    while not (info := p.info()).HasField("close_time"):
        sizes.append(info.history_length if flag == "events" else info.history_size_bytes)
        p.signal()
        task = p.task()
        p.complete(task, *[marker(size)] * count)
    assert sizes[-1] < limit <= (info.history_length if flag == "events" else info.history_size_bytes)
    assert task.next_page_token or task.history.events[-1].workflow_task_started_event_attributes.suggest_continue_as_new
    # On a slow machine, the reset of a large history outlasts its first call.
    reset = {"workflow_execution": p.execution, "workflow_task_finish_event_id": task.started_event_id + 1, "request_id": "reset"}
    p.until(lambda answer: answer.run_id, "ResetWorkflowExecution", **reset)
    p.complete(p.task(), END)


@pytest.mark.parametrize("limit", [1, pytest.param(40_000, marks=at_the_bound)])
def test_a_run_takes_signals_up_to_their_limit(p, limit):
    p.command("create", "--max-signals", limit)
    p.start()
    signal = {"workflow_execution": p.execution, "signal_name": "go"}
    for first in range(0, limit, 100):
        for call in [p.begin("SignalWorkflowExecution", **signal) for _ in range(min(100, limit - first))]:
            call.response()
    assert is_invalid(p.try_signal(), f"has got {limit} signals")
    p.complete(p.task(), END)


@pytest.mark.parametrize("limit", [1, pytest.param(4_000, marks=at_the_bound)])
def test_a_run_takes_updates_up_to_their_limit(p, limit):
    p.command("create", "--max-updates", limit)
    p.run()
    for number in range(limit):
        p.update(f"u{number}", "accept", "answer")
    assert is_refused(p.try_update("last"), grpc.StatusCode.FAILED_PRECONDITION, f"({limit})")


@pytest.mark.parametrize("limit", [1, pytest.param(100, marks=at_the_bound)])
def test_a_run_has_open_updates_up_to_their_limit(p, limit):
    p.command("create", "--max-open-updates", limit)
    p.run()
    for number in range(limit):
        p.update(f"u{number}", "accept")
    assert is_refused(p.try_update("last"), words=f"({limit})")


def test_a_lower_limit_spares_running_workflows_and_a_higher_one_applies_at_once(p):
    p.command("create")
    p.run(p.schedule(), *[marker()] * 120)
    p.command("update", "--max-history-events", 100, "--max-payload-bytes", "16KiB", "--max-signals", 1)
    failed = p.call("RespondActivityTaskFailed", task_token=p.activity_task().task_token, failure={"message": "x" * 20 * KIB})
    assert not failed.failures
    p.signal()
    p.signal()
    task = p.task()
    p.complete(task, marker(20 * KIB))
    assert not is_refused(p.try_reset(task.started_event_id + 1))
    p.complete(p.task(), command("continue_as_new_workflow_execution"))
    assert [is_invalid(p.try_signal(), "1 signals") for _ in range(2)] == [False, True]
    p.command("update", "--max-signals", "default")
    p.signal()
    p.command("update", "--max-signals", 1)
    p.signal()
