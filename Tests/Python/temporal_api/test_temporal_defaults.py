"""Pages, defaults and forms of errors on which programs for Temporal's server rely, through a follower."""

import grpc
import pytest
from temporalio.api.errordetails.v1 import MultiOperationExecutionFailure

from support.temporal_player import Player, command, payloads
from temporal_api.temporal_scenes import answer_update, update_messages, update_request


@pytest.fixture
def p(cluster, request):
    options = [("grpc.max_receive_message_length", 16 << 20), ("grpc.max_metadata_size", 16 << 10)]
    with grpc.insecure_channel(cluster[2].address, options) as channel:
        yield Player(channel, request.node.name)


def reverse_pages(p, **fields):
    pages, token = [], b""
    while token or not pages:
        page = p.call("GetWorkflowExecutionHistoryReverse", execution=p.execution, next_page_token=token, **fields)
        pages.append([event.event_id for event in page.history.events])
        token = page.next_page_token
    return pages


def test_the_reset_command_finds_the_last_task_on_the_last_page(p):
    def step(text):
        p.signal(input=payloads(text))
        p.complete(p.task())

    p.run(*[command("record_marker", marker_name="m")] * 300)
    step("")
    assert [page[-1] for page in reverse_pages(p, maximum_page_size=1)] == [308, 4, 1]
    assert reverse_pages(p, maximum_page_size=250) == [list(range(308, 0, -1))]
    for _ in range(4):
        step("x" * 2_000_000)
    assert [page[0] for page in reverse_pages(p, maximum_page_size=250, client="temporal-cli")] == [324]
    for fields in ({"maximum_page_size": 250}, {"client": "temporal-cli"}):
        assert [event for page in reverse_pages(p, **fields) for event in page] == list(range(324, 0, -1))


@pytest.mark.parametrize("client", ["", "proxy"])
def test_the_reset_command_gets_one_page_or_none_if_a_proxy_changes_its_name(p, client):
    def steps(count):
        for _ in range(count):
            p.signal(input=payloads("x" * 2_000_000))
            p.complete(p.task())

    p.run()
    steps(2)
    assert reverse_pages(p, maximum_page_size=250, client=client) == [list(range(12, 0, -1))]
    steps(3)
    refusal = p.attempt("GetWorkflowExecutionHistoryReverse", execution=p.execution, maximum_page_size=250, client=client)
    assert refusal.code == grpc.StatusCode.FAILED_PRECONDITION and "--event-id" in refusal.message


def test_options_change_for_all_activities_of_a_type_or_for_none(p):
    def change(**options):
        mask = {"paths": list(options)}
        return p.attempt("UpdateActivityOptions", execution=p.execution, type="Pack", activity_options=options, update_mask=mask)

    def options():
        return [activity.activity_options for activity in p.describe().pending_activities]

    p.run(p.schedule("a", schedule_to_close_timeout={"seconds": 7200}), p.schedule("b"))
    before = options()
    # Only "b" would be left without any timeout.
    assert change(start_to_close_timeout=None).code == grpc.StatusCode.INVALID_ARGUMENT
    assert options() == before
    change(heartbeat_timeout={"seconds": 5})
    assert [each.heartbeat_timeout.seconds for each in options()] == [5, 5]


def test_an_update_without_a_stage_waits_for_its_outcome(p):
    p.run()
    update = p.begin("UpdateWorkflowExecution", **update_request(p, "u", wait_policy=None))
    task = p.task()
    answer_update(p, task, update_messages(task, "accept"))
    p.signal()
    answer_update(p, p.task(), update_messages(task, "answer"))
    assert update.response().outcome.HasField("success")


def test_every_error_of_an_update_with_start_has_a_status_for_each_operation(p):
    def begin(update_id="u", **start):
        both = [{"start_workflow": p.start_request(**start)}, {"update_workflow": update_request(p, update_id)}]
        return p.begin("ExecuteMultiOperation", operations=both)

    def codes(call):
        failure = MultiOperationExecutionFailure()
        assert call.outcome().details[0].Unpack(failure)
        names = {code.value[0]: code.name for code in grpc.StatusCode}
        return [names[status.code] for status in failure.statuses]

    for text in ("x" * 3000, "a\0b"):
        assert codes(begin(workflow_id=text)) == ["INVALID_ARGUMENT", "ABORTED"]
        assert codes(begin(text)) == ["ABORTED", "INVALID_ARGUMENT"]
    assert codes(begin(completion_callbacks=[{"nexus": {"url": "http://127.0.0.1:1/"}}])) == ["INVALID_ARGUMENT", "ABORTED"]
    late = begin()
    p.task()
    p.terminate()
    assert codes(late) == ["OK", "NOT_FOUND"]


def test_a_reason_may_have_nul_and_an_id_may_not(p):
    p.start(completion_callbacks=[{"nexus": {"url": "temporal://system", "header": {"reference": "a\0b"}}}])
    refusal = p.attempt("TerminateWorkflowExecution", workflow_execution={"workflow_id": "a\0b"}, reason="a\0b")
    assert "workflow_id" in refusal.message
    p.terminate(reason="a\0b", details=payloads(1))
    ended = p.history().history.events[-1].workflow_execution_terminated_event_attributes
    assert (ended.reason, ended.identity, ended.details.payloads[0].data) == ("a\ufffdb", "player", b"1")


def test_the_long_error_of_a_query_arrives_with_4000_bytes(p):
    p.run()
    query, text = p.begin("QueryWorkflow", execution=p.execution, query={"query_type": "q"}), "x" * 100_000
    failed = {"completed_type": "QUERY_RESULT_TYPE_FAILED", "error_message": text, "failure": {"message": text}}
    p.call("RespondQueryTaskCompleted", task_token=p.task().task_token, **failed)
    assert query.outcome().message == text[:4000]


def test_a_poller_is_described_with_its_build(p):
    p.start()
    p.call("PollWorkflowTaskQueue", task_queue=p.queue, worker_version_capabilities={"build_id": "b7"})
    (poller,) = p.call("DescribeTaskQueue", task_queue=p.queue).pollers
    assert poller.worker_version_capabilities.build_id == "b7"


def test_the_limit_of_all_texts_hides_no_larger_one(p):
    for size, words in ((4000, "allow-url"), (4100, "4096 bytes")):
        url = {"url": "http://127.0.0.1:1/" + "x" * size}
        assert words in p.attempt("CreateNexusEndpoint", spec={"name": "long", "target": {"external": url}}).message
        assert words in p.attempt("StartWorkflowExecution", **p.start_request(completion_callbacks=[{"nexus": url}])).message
    p.call("UpdateNamespace", update_info={"description": "x" * 3000, "data": {"key": "x" * 3000}})
    assert p.attempt("UpdateNamespace", update_info={"description": "x" * 9000}).code == grpc.StatusCode.INVALID_ARGUMENT
