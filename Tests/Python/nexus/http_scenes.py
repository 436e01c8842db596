"""Nexus over HTTP, which a member of a group and a spare node must serve alike."""

import concurrent.futures

from nexus.nexus_player import TOKEN_HEADER, handler_error
from support.http_client import send
from support.temporal_player import command

RUNNING = {"token": "job", "state": "running"}


def complete(node, request, state, body, **headers):
    return send(node, "POST", "/nexus/callback", body, **request.callback_headers | headers, nexus_operation_state=state)


def an_operation_is_cancelled_and_any_node_takes_its_end_once(follower, p, server):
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


def a_caller_outside_starts_and_cancels_operations_of_workers(follower, p):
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
