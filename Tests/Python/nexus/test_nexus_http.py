"""Nexus over HTTP: endpoints with URLs, their completions, and callers outside the cluster."""

import concurrent.futures
import gzip

import pytest

from access.test_http_access import access_flags, bearer
from nexus.nexus_player import TOKEN_HEADER, NexusPlayer, handler_error
from support.http_client import send
from support.nodes import Processes, leader_and_followers
from support.temporal_player import command
from support.url_server import URLServer

RUNNING = {"token": "job", "state": "running"}
ADVERTISED = "http://flows.localhost:1/base"


@pytest.fixture(scope="module")
def follower(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("nexus-http"))
    try:
        flags = ("--in-memory", "--allow-url", "http://127.0.0.1:*", "--advertise-url", ADVERTISED)
        yield leader_and_followers(processes.cluster(2, *flags))[1][0]
    finally:
        processes.end_all()


@pytest.fixture
def p(follower, request):
    return NexusPlayer(follower.channel, "".join(filter(str.isalnum, request.node.name))[:150])


@pytest.fixture
def server(p):
    with URLServer() as started:
        p.create_endpoint(target={"external": {"url": f"{started.url}/nexus?key=1"}})
        yield started


def complete(node, request, state, body, **headers):
    return send(node, "POST", "/nexus/callback", body, **request.callback_headers | headers, nexus_operation_state=state)


def test_a_start_is_repeated_with_its_request_id_until_it_has_a_result(p, server):
    p.run(p.operation(service="Shop/EU", nexus_header={"Tenant": "7", "Nexus-Request-Id": "mine"}))
    first = server.next().answer(201, {"state": "running"})
    second = server.next().answer(200, "brewed", content_type="application/json; charset=utf-8")
    assert (second.path, second.json, second.headers["tenant"]) == ("/nexus/Shop%2FEU/order", "tea", "7")
    assert second.query == {"key": "1", "callback": f"{ADVERTISED}/nexus/callback"}
    (_, scheduled), (_, completed) = p.events("completed")
    assert first.headers.get_all("nexus-request-id") == second.headers.get_all("nexus-request-id") == [scheduled.request_id]
    assert (dict(completed.result.metadata), completed.result.data) == ({"encoding": b"json/plain"}, b'"brewed"')


@pytest.mark.parametrize(
    ("status", "body", "headers", "end", "words"),
    [
        (424, {"message": "sold\0 out"}, {"nexus_operation_state": "failed"}, "failed", "sold out"),
        (424, {"message": "withdrawn"}, {"nexus_operation_state": "canceled"}, "canceled", "withdrawn"),
        (404, b"<html>", {}, "failed", "HTTP status 404"),
        (500, {"message": "for good"}, {"nexus_request_retryable": "false"}, "failed", "for good"),
        (200, b"\xff", {"content_type": "application/x-temporal-payload"}, "failed", "no payload"),
        pytest.param(200, b"x" * (2 << 20 | 1), {}, "failed", "has more than 2097152 bytes", id="long"),
    ],
)
def test_a_response_ends_the_operation(p, server, status, body, headers, end, words):
    p.run(p.operation())
    server.next().answer(status, body, **headers)
    assert words in p.events(end)[-1][1].failure.cause.message


def test_a_compressed_result_is_decoded(p, server):
    p.run(p.operation())
    server.next().answer(200, gzip.compress(b'"hi"'), content_type="application/json", content_encoding="gzip")
    assert p.events("completed")[-1][1].result.data == b'"hi"'


def test_names_and_headers_cannot_lead_a_request_elsewhere(p, server):
    p.run(p.operation(service=".."), p.operation(nexus_header={"Host": "other"}), p.operation(nexus_header={"a": "\n"}))

    def failures(page):
        events = [event.nexus_operation_failed_event_attributes for event in page.history.events]
        return [event.failure.cause.message for event in events if event.HasField("failure")]

    page = p.until(lambda page: len(failures(page)) == 3, "GetWorkflowExecutionHistory", execution=p.execution)
    assert all("cannot be sent" in message for message in failures(page))
    assert server.seen == []


def test_an_operation_is_cancelled_and_any_node_takes_its_end_once(follower, p, server):
    p.run(p.operation())
    start = server.next().answer(201, RUNNING)
    p.complete(p.task(), command("request_cancel_nexus_operation", scheduled_event_id=5))
    cancel = server.next().answer(202)
    assert (cancel.path, cancel.headers["nexus-operation-token"]) == ("/nexus/Shop/order/cancel", "job")
    p.events("cancel_request_completed")
    token = start.callback_headers[TOKEN_HEADER]
    forged = {TOKEN_HEADER: token[:-1] + ("0" if token[-1] != "0" else "1")}
    assert complete(follower, start, "canceled", None, **forged).status == 400
    assert complete(follower, start, "running", None).status == 400
    assert complete(follower, start, "canceled", b"{").status == 400
    assert [complete(follower, start, "canceled", {"message": "stopped"}).status for _ in range(2)] == [200, 404]
    assert p.events("canceled")[-1][1].failure.cause.message == "stopped"


def test_a_completion_may_overtake_the_response_and_keeps_a_failure_of_temporal(follower, p, server):
    p.run(p.operation())
    start = server.next()
    details = {"applicationFailureInfo": {"type": "Stock"}, "cause": {"message": "sold"}}
    failure = {"message": "no stock", "metadata": {"type": "temporal.api.failure.v1.Failure"}, "details": details}
    assert complete(follower, start, "failed", failure, nexus_operation_token="early").status == 200
    start.answer(201, RUNNING)
    _, (_, started), (_, failed) = p.events("failed")
    cause = failed.failure.cause
    assert (started.operation_token, cause.message, cause.application_failure_info.type) == ("early", "no stock", "Stock")
    assert cause.cause.message == "sold"


def test_a_caller_outside_starts_and_cancels_operations_of_workers(follower, p):
    path = f"{p.create_endpoint().url_prefix}/Shop/order"
    with concurrent.futures.ThreadPoolExecutor() as pool:

        def post(path, **headers):
            return pool.submit(send, follower, "POST", path, "tea", content_type="application/json", **headers), p.nexus_task()

        call, task = post(f"{path}?callback=there", nexus_request_id="1", nexus_callback_a="b", tenant="7", authorization="secret")
        start = task.request.start_operation
        assert (start.request_id, start.callback, dict(start.callback_header), start.payload.data) == ("1", "there", {"a": "b"}, b'"tea"')
        assert set(task.request.header) == {"tenant", "request-timeout", "Request-Timeout"}
        p.accept(task)
        assert (call.result().status, call.result().json) == (201, RUNNING)
        call, task = post(f"{path}/cancel", nexus_operation_token="job")
        assert task.request.cancel_operation.operation_token == "job"
        p.answer(task, cancel_operation={})
        assert call.result().status == 202
        call, task = post(f"/namespaces/default/task-queues/{p.name}/nexus-services/Shop/order")
        p.succeed(task)
        assert (call.result().status, call.result().json) == (200, "done")
        assert "content-security-policy" not in call.result().headers
        call, task = post(path)
        page = {"metadata": {"encoding": b"unknown/nexus-content", "type": b"text/html"}, "data": b"<p>"}
        p.answer(task, start_operation={"sync_success": {"payload": page}})
        assert "content-security-policy" in call.result().headers
        call, task = post(path, temporal_nexus_failure_support="true")
        p.answer(task, start_operation={"failure": {"message": "no"}})
        error = call.result().json
        assert (call.result().status, error["metadata"]["type"], error["details"]) == (424, "nexus.OperationError", {"state": "failed"})
        call, task = post(path)
        p.attempt("RespondNexusTaskFailed", task_token=task.task_token, failure=handler_error("CONFLICT", "taken"))
        assert (call.result().status, call.result().json["message"]) == (409, "taken")
    for wrong, headers, status in [
        (path, {"request_timeout": "100ms"}, 520), (path, {"request_timeout": "soon"}, 400), (f"{path}/cancel", {}, 400),
        (f"{path}%00", {}, 400), (f"{path}/other", {}, 404), ("/nexus/endpoints/none/services/a/b", {}, 404),
        ("/namespaces/none/task-queues/q/nexus-services/a/b", {}, 404), (path, {"content_encoding": "gzip"}, 400),
    ]:  # fmt: skip
        assert send(follower, "POST", wrong, **headers).status == status, wrong


def test_a_start_needs_a_role_and_a_completion_only_its_token(processes, tmp_path):
    node = processes.node("--bootstrap", "--in-memory", *access_flags(tmp_path)).wait_until_running()
    path = "/namespaces/default/task-queues/q/nexus-services/a/b"
    assert send(node, "POST", path).status == 401
    assert [send(node, "POST", path, **bearer(name)).status for name in ("board", "shop")] == [403, 403]
    assert send(node, "POST", path, request_timeout="soon", **bearer("deploy")).status == 400
    assert "callback token" in send(node, "POST", "/nexus/callback", nexus_operation_state="failed").json["message"]
