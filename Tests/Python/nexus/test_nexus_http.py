"""Nexus over HTTP: endpoints with URLs, their completions, and callers outside the cluster."""

import gzip

import pytest

from access.tokens import access_flags, bearer
from nexus import http_scenes
from nexus.http_scenes import RUNNING, complete
from nexus.nexus_player import NexusPlayer
from support.http_client import send
from support.nodes import Processes, leader_and_followers
from support.url_server import URLServer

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
    http_scenes.an_operation_is_cancelled_and_any_node_takes_its_end_once(follower, p, server)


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
    http_scenes.a_caller_outside_starts_and_cancels_operations_of_workers(follower, p)


def test_a_start_needs_a_role_and_a_completion_only_its_token(processes, tmp_path):
    node = processes.node("--bootstrap", "--in-memory", *access_flags(tmp_path)).wait_until_running()
    path = "/namespaces/default/task-queues/q/nexus-services/a/b"
    assert send(node, "POST", path).status == 401
    assert [send(node, "POST", path, **bearer(name)).status for name in ("board", "shop")] == [403, 403]
    assert send(node, "POST", path, request_timeout="soon", **bearer("deploy")).status == 400
    assert "callback token" in send(node, "POST", "/nexus/callback", nexus_operation_state="failed").json["message"]
