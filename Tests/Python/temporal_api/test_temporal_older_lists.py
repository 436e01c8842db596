"""The list calls that Temporal had before ListWorkflowExecutions."""

import grpc
import pytest
from google.protobuf.timestamp_pb2 import Timestamp
from temporalio.api.enums.v1 import IndexedValueType, WorkflowExecutionStatus

from support.nodes import failure, wait_for
from support.public_api import Caller

OPEN, CLOSED, SCAN = "ListOpenWorkflowExecutions", "ListClosedWorkflowExecutions", "ScanWorkflowExecutions"
# What Go sends for a time that is not set.
UNSET = {"seconds": -62_135_596_800}


def info(call, name):
    return call("DescribeWorkflowExecution", execution={"workflow_id": name}).workflow_execution_info


@pytest.fixture(scope="module")
def call(cluster):
    call = Caller(cluster[1])
    for name, kind in [("terminated", "A"), ("completed", "B"), ("first", "A"), ("it's", "B")]:
        call.start(workflow_id=name, workflow_type={"name": kind})
    commands = [{"complete_workflow_execution_command_attributes": {}}]
    call("RespondWorkflowTaskCompleted", task_token=call.poll("completed").task_token, commands=commands)

    def is_later():
        call("SignalWorkflowExecution", workflow_execution={"workflow_id": "first"}, signal_name="s")
        signals = [event for event in call.events("first") if event.HasField("workflow_execution_signaled_event_attributes")]
        return signals[-1].event_time.ToNanoseconds() > info(call, "completed").close_time.ToNanoseconds()

    wait_for("the cluster's clock to advance", is_later)
    call("TerminateWorkflowExecution", workflow_execution={"workflow_id": "terminated"})
    return call


def listed(call, method, **fields):
    return [found.execution.workflow_id for found in call(method, **fields).executions]


def test_open_and_closed_workflows_are_filtered_by_id_type_and_status(call):
    assert listed(call, OPEN) == ["it's", "first"]
    assert listed(call, OPEN, execution_filter={"workflow_id": "it's"}) == ["it's"]
    assert listed(call, OPEN, execution_filter={"workflow_id": "completed"}) == []
    assert listed(call, OPEN, type_filter={"name": "A"}) == ["first"]
    assert listed(call, CLOSED) == ["terminated", "completed"]
    run_id = info(call, "completed").execution.run_id
    assert listed(call, CLOSED, execution_filter={"workflow_id": "completed", "run_id": run_id}) == ["completed"]
    assert listed(call, CLOSED, execution_filter={"workflow_id": "terminated", "run_id": run_id}) == []
    assert listed(call, CLOSED, type_filter={"name": "B"}) == ["completed"]
    terminated = WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_TERMINATED
    assert listed(call, CLOSED, status_filter={"status": terminated}) == ["terminated"]


def test_times_select_open_workflows_by_their_start_and_closed_ones_by_their_end(call):
    end, start = info(call, "terminated").close_time, info(call, "first").start_time
    before = Timestamp()
    before.FromNanoseconds(end.ToNanoseconds() - 1)
    assert listed(call, CLOSED, start_time_filter={"earliest_time": end, "latest_time": end}) == ["terminated"]
    assert listed(call, CLOSED, start_time_filter={"latest_time": before}) == ["completed"]
    assert listed(call, OPEN, start_time_filter={"earliest_time": start, "latest_time": UNSET}) == ["it's", "first"]
    assert listed(call, OPEN, start_time_filter={"earliest_time": end}) == []


@pytest.mark.parametrize(
    ("method", "fields", "expected"),
    [
        (OPEN, {"maximum_page_size": 1}, ["it's", "first"]),
        (CLOSED, {"maximum_page_size": 1}, ["terminated", "completed"]),
        (SCAN, {"page_size": 1, "query": "WorkflowType = 'A'"}, ["first", "terminated"]),
    ],
)
def test_a_list_continues_with_its_token(call, method, fields, expected):
    first = call(method, **fields)
    assert [found.execution.workflow_id for found in first.executions] == expected[:1]
    assert listed(call, method, next_page_token=first.next_page_token, **fields) == expected[1:]


@pytest.mark.parametrize("method", [OPEN, CLOSED, SCAN, "ListWorkflowExecutions"])
def test_a_damaged_token_and_that_of_a_history_are_refused(call, method):
    of_history = call("GetWorkflowExecutionHistory", execution={"workflow_id": "first"}, maximum_page_size=1).next_page_token
    for token in (b"\xff\xff", b"\x08\x00", b"\x78\x01", of_history):
        error = failure(lambda token=token: call(method, next_page_token=token))
        assert error.code() == grpc.StatusCode.INVALID_ARGUMENT and "next_page_token" in error.details()


@pytest.mark.parametrize(
    ("method", "fields"),
    [
        (OPEN, {"start_time_filter": {"earliest_time": {"seconds": 2}, "latest_time": {"seconds": 1}}}),
        (CLOSED, {"start_time_filter": {"earliest_time": {"seconds": 2}, "latest_time": {"seconds": 1}}}),
        (CLOSED, {"status_filter": {}}),
        (CLOSED, {"status_filter": {"status": WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_RUNNING}}),
    ],
)
def test_a_filter_that_nothing_can_match_is_refused(call, method, fields):
    assert failure(lambda: call(method, **fields)).code() == grpc.StatusCode.INVALID_ARGUMENT


def test_search_attributes_are_those_of_the_system_and_the_registered_ones(call):
    call("AddSearchAttributes", search_attributes={"Amount": IndexedValueType.INDEXED_VALUE_TYPE_DOUBLE})
    keys = call("GetSearchAttributes").keys
    assert keys["Amount"] == IndexedValueType.INDEXED_VALUE_TYPE_DOUBLE
    assert keys["StartTime"] == IndexedValueType.INDEXED_VALUE_TYPE_DATETIME
