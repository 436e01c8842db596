"""Completion callbacks to URLs, and what keeps a node from calling others."""

import json
import subprocess

import grpc
import pytest
from temporalio.api.common.v1 import Payload
from temporalio.api.enums.v1 import CallbackState

from access.certificates import make_certificates
from nexus.nexus_player import NexusPlayer
from support.http_client import metric
from support.nodes import Processes, free_port, leader_and_followers, wait_for
from support.temporal_player import LONG, Player, command, payloads
from support.url_server import URLServer
from temporal_api.temporal_scenes import answer_update, update_messages, update_request

ANY_PORT = ("--allow-url", "http://127.0.0.1:*")
RESULT = command("complete_workflow_execution", result=payloads("done"))


@pytest.fixture(scope="module")
def shared(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("callbacks"))
    try:
        flags = ("--bootstrap", "--in-memory", "--min-retention", "1s", "--admin-address", f"127.0.0.1:{free_port()}")
        yield processes, processes.node(*flags, *ANY_PORT).wait_until_running()
    finally:
        processes.end_all()


@pytest.fixture
def server():
    with URLServer() as started:
        yield started


@pytest.fixture
def p(shared, request):
    return Player(shared[1].channel, request.node.name)


def to(*urls, **header):
    return {"completion_callbacks": [{"nexus": {"url": url, "header": header}} for url in urls]}


def start(p, *urls, **fields):
    """Callbacks need the newest protocol level, which a new cluster reaches after a moment."""
    return p.until(lambda _: True, "StartWorkflowExecution", **p.start_request(**to(*urls) | fields))


def callbacks(p, state, attempt=1, **fields):
    """Once the first one is in this state."""

    def is_ready(found):
        return CallbackState.Name(found.callbacks[0].state).endswith(state) and found.callbacks[0].attempt >= attempt

    return p.until(is_ready, "DescribeWorkflowExecution", execution=p.execution, **fields).callbacks


def test_the_last_run_of_a_chain_reports_its_result_with_the_given_headers(p, server):
    start(p, **to(f"{server.url}/in?key=1", Ticket="42"))
    p.complete(p.task(), command("continue_as_new_workflow_execution"))
    task = p.task()
    assert (callbacks(p, "STANDBY", 0)[0].attempt, server.seen) == (0, [])
    p.complete(task, RESULT)
    got = server.next().answer(204)
    assert (got.path, got.query, got.json) == ("/in", {"key": "1"}, "done")
    assert (got.headers["ticket"], got.headers["nexus-operation-state"]) == ("42", "succeeded")
    assert task.workflow_execution.run_id in got.headers["nexus-link"]
    assert (callbacks(p, "SUCCEEDED")[0].attempt, len(server.seen)) == (1, 1)


def test_a_failure_is_json_and_an_encoded_result_is_sent_whole(p, server):
    start(p, server.url)
    failure = {"message": "no stock", "application_failure_info": {"type": "Stock"}, "cause": {"message": "sold"}}
    p.complete(p.task(), command("fail_workflow_execution", failure=failure))
    got = server.next().answer(200)
    assert (got.headers["nexus-operation-state"], got.json["message"], got.json["cause"]["message"]) == ("failed", "no stock", "sold")
    assert got.json["details"]["applicationFailureInfo"] == {"type": "Stock"}
    start(p, server.url)
    secret = Payload(metadata={"encoding": b"binary/encrypted", "key": b"7"}, data=b"\0\1")
    p.complete(p.task(), command("complete_workflow_execution", result={"payloads": [secret]}))
    got = server.next().answer(200)
    assert (got.headers["content-type"], Payload.FromString(got.body)) == ("application/x-temporal-payload", secret)


def test_a_swift_workflow_has_a_webhook_too(p, server):
    start(p, server.url, workflow_type={"name": "fibonacci"}, task_queue={"name": "raftoral/functions"}, input=payloads({"n": 10}))
    got = server.next().answer(200)
    assert (got.headers["nexus-operation-state"], got.json) == ("succeeded", {"result": 55})


def test_an_activity_without_a_workflow_has_a_webhook_too(p, server):
    request = {"activity_id": p.name, "activity_type": {"name": "Pack"}, "task_queue": p.queue, "start_to_close_timeout": LONG}
    p.until(lambda _: True, "StartActivityExecution", **request, **to(server.url))
    p.call("RespondActivityTaskCompleted", task_token=p.activity_task().task_token, result=payloads("packed"))
    assert [server.next().answer(status).json for status in (503, 200)] == ["packed"] * 2


def test_an_update_reports_its_outcome_while_its_workflow_runs(p, server):
    start(p)
    p.complete(p.task())
    request = update_request(p, "u")
    request["request"] |= {"request_id": "1"} | to(server.url)
    call = p.begin("UpdateWorkflowExecution", **request)
    task = p.task()
    answer_update(p, task, update_messages(task, "accept", "answer"))
    call.response()
    assert [server.next().answer(status).json for status in (503, 200)] == [1, 1]
    callbacks(p, "SUCCEEDED", 2)


def test_a_refused_callback_is_sent_again_only_when_an_operator_says_so(shared, p, server):
    start(p, f"{server.url}/secret-path")
    p.terminate()
    server.next().answer(400, {"message": "unknown ticket"})
    assert callbacks(p, "FAILED")[0].last_attempt_failure.message == "HTTP status 400: unknown ticket"
    node = shared[1]
    wait_for("the log line", lambda: "a callback was refused" in node.err.text)
    assert "secret-path" not in node.err.text
    assert metric(node, 'raftoral_outside_calls_total{kind="callback",outcome="failed"}') == 1
    code, text, *_ = shared[0].run("status", "--address", node.address)
    assert (code, "1 callback was given up" in text, "secret-path" in text, len(server.seen)) == (1, True, False, 1)
    for words, status in [(["resend", "--origin", server.url], 400), (["dismiss", "--all"], None), (["resend", p.name], 200)]:
        assert "1 webhook is" in shared[0].run("webhook", *words, "--address", node.address)[1]
        if status:
            server.next().answer(status)
            callbacks(p, "SUCCEEDED" if status == 200 else "FAILED")


def test_the_deletion_of_a_namespace_tells_callers_and_webhooks(shared, server):
    p = NexusPlayer(shared[1].channel, "moved", handler_namespace="former")
    p.until(lambda _: True, "RegisterNamespace", workflow_execution_retention_period={"seconds": 600}, **p.there)
    endpoint = p.create_endpoint()
    p.run(p.operation())
    task = p.nexus_task()
    p.start_handler(task)
    p.accept(task)
    start(p, server.url, **p.there)
    assert p.attempt("DeleteNamespace", **p.there).code == grpc.StatusCode.FAILED_PRECONDITION
    assert p.callbacks()[0].state == CallbackState.CALLBACK_STATE_STANDBY
    p.call("DeleteNexusEndpoint", id=endpoint.id, version=endpoint.version)
    deletion = p.begin("DeleteNamespace", **p.there)
    assert server.next().answer(200).headers["nexus-operation-state"] == "failed"
    deletion.response()
    assert p.events("failed")[-1][1].failure.cause.message == "operation terminated"
    p.terminate()


def test_the_verdict_has_a_terminated_workflow_and_the_schedule_that_has_paused_itself(shared, p):
    processes, node = shared
    there = {"namespace": "stopped"}
    p.until(lambda _: True, "RegisterNamespace", workflow_execution_retention_period={"seconds": 600}, **there)
    start(p, **there)
    task = p.until(lambda task: task.task_token, "PollWorkflowTaskQueue", task_queue=p.queue, **there)
    p.call("RespondWorkflowTaskFailed", task_token=task.task_token, cause="WORKFLOW_TASK_FAILED_CAUSE_GRPC_MESSAGE_TOO_LARGE", **there)
    action = {"workflow_id": "n", "workflow_type": {"name": "N"}, "task_queue": p.queue, "workflow_run_timeout": {"seconds": 1}}
    schedule = {"spec": {}, "action": {"start_workflow": action}, "policies": {"pause_on_failure": True}}
    p.call("CreateSchedule", schedule_id="nightly", schedule=schedule, initial_patch={"trigger_immediately": {}}, **there)

    def problems():
        found = json.loads(processes.run("status", "-n", "stopped", "--address", node.address, "--output", "json")[1])["problems"]
        return [(problem["reason"], problem.get("scheduleID", problem["workflowID"])) for problem in found]

    wait_for("both problems", lambda: problems() == [("ScheduleStopped", "nightly"), ("Terminated", p.name)])
    wait_for("the log line", lambda: "the cluster has terminated a workflow" in node.err.text)
    p.call("PatchSchedule", schedule_id="nightly", patch={"pause": "we know"}, **there)
    p.call("DeleteWorkflowExecution", workflow_execution=p.execution, **there)
    assert problems() == []


def test_a_callback_that_keeps_failing_is_a_problem_until_its_workflow_is_deleted(shared, p, server):
    processes, node = shared
    start(p, server.url)
    p.terminate()
    for _ in range(2):
        server.next().answer(503)
    assert callbacks(p, "", 2)[0].last_attempt_failure.message == "HTTP status 503"

    def problems():
        return json.loads(processes.run("status", "--address", node.address, "--output", "json")[1])["problems"]

    [problem] = problems()
    assert (problem["reason"], problem["cause"], problem["count"]) == ("CallbackFails", server.url, 1)
    assert [run.execution.workflow_id for run in p.call("ListWorkflowExecutions", query=problem["query"]).executions] == [p.name]
    wait_for("the metric", lambda: metric(node, "raftoral_failing_callbacks") == 1)
    p.call("DeleteWorkflowExecution", workflow_execution=p.execution)
    assert p.attempt("DescribeWorkflowExecution", execution=p.execution).code == grpc.StatusCode.NOT_FOUND
    assert problems() == []


def test_a_run_outlasts_its_retention_only_for_the_attempt_under_way(p, server):
    there = {"namespace": "brief"}
    p.until(lambda _: True, "RegisterNamespace", workflow_execution_retention_period={"seconds": 1}, **there)
    for name, urls in [(p.name, [server.url]), ("plain", [])]:
        start(p, *urls, workflow_id=name, **there)
        p.terminate(workflow_execution={"workflow_id": name}, **there)
    got = server.next()

    def is_gone(name):
        return getattr(p.attempt("DescribeWorkflowExecution", execution={"workflow_id": name}, **there), "code", None) is not None

    wait_for("the end of the retention", lambda: is_gone("plain"))
    assert not is_gone(p.name)
    got.answer(503)
    wait_for("the run is gone", lambda: is_gone(p.name))


def test_a_server_that_does_not_answer_has_16_calls_and_delays_no_other(shared, p, server):
    with URLServer() as silent:
        start(p, *[silent.url] * 20, server.url)
        p.terminate()
        server.next().answer(200)
        held = [silent.next() for _ in range(16)]
        wait_for("only these are open", lambda: metric(shared[1], "raftoral_outside_calls_open") == 16)
        for request in held:
            request.answer(200)
        for _ in range(4):
            silent.next().answer(200)
        wait_for("all are sent", lambda: {c.state for c in p.describe().callbacks} == {CallbackState.CALLBACK_STATE_SUCCEEDED})


def test_the_backlog_of_a_silent_path_delays_no_other_path(processes, server):
    p = Player(processes.node("--bootstrap", "--in-memory", *ANY_PORT).wait_until_running().channel, "backlog")
    start(p, *[f"{server.url}/silent"] * 1010, f"{server.url}/healthy")
    p.terminate()
    assert "/healthy" in [server.next().path for _ in range(16)]


def test_an_authority_that_is_only_in_the_systems_bundle_is_trusted(processes, tmp_path):
    certificates, bundle = make_certificates(tmp_path / "certs", NAMES="localhost"), "/etc/ssl/certs/ca-certificates.crt"
    mounted = ("unshare", "--mount", "sh", "-c", f'mount --bind "$0" {bundle} && exec "$@"', str(certificates / "ca.pem"))
    if subprocess.run([*mounted, "true"], capture_output=True, check=False).returncode:
        pytest.skip("it needs Debian's bundle, and a mount namespace of its own")
    node = processes.node("--bootstrap", "--in-memory", "--allow-url", "https://localhost:*", prefix=mounted).wait_until_running()
    with URLServer(certificates) as server:
        p = Player(node.channel, "bundle")
        start(p, server.url.replace("127.0.0.1", "localhost"))
        p.terminate()
        server.next().answer(200)
        assert callbacks(p, "SUCCEEDED")[0].attempt == 1


def test_a_node_calls_only_what_its_present_patterns_permit(processes, server):
    with URLServer() as forbidden:
        proxies = ("env", f"http_proxy={forbidden.url}", f"all_proxy={forbidden.url}", "no_proxy=")
        node = processes.node("--bootstrap", "--allow-url", f"{server.url}/in", prefix=proxies).wait_until_running()
        p = Player(node.channel, "guarded")
        start(p, f"{server.url}/in")
        port = forbidden.server_port
        for fields in [
            to(f"{forbidden.url}/in"), to(f"{server.url}/inner"), to(f"{server.url}/in/%2e%2e/x"), to("file:///in"),
            to(f"{server.url}@127.0.0.1:{port}/in"), to(f"{server.url}/in", host="other"), to(f"{server.url}/in", a="1\r\nb: 2"),
        ]:  # fmt: skip
            refusal = p.attempt("StartWorkflowExecution", **p.start_request(workflow_id="other", **fields))
            assert refusal.code == grpc.StatusCode.INVALID_ARGUMENT, fields
        spec = {"name": "other", "target": {"external": {"url": f"{forbidden.url}/in"}}}
        assert "--allow-url" in p.attempt("CreateNexusEndpoint", spec=spec).message
        p.terminate()
        server.next().answer(307, location=forbidden.url)
        assert "redirects are not followed" in callbacks(p, "")[0].last_attempt_failure.message
        node.end()
        node = processes.node(port=node.port).wait_until_running()
        p = Player(node.channel, "guarded")
        assert "no --allow-url" in callbacks(p, "", 2)[0].last_attempt_failure.message
        assert "no --allow-url" in p.attempt("StartWorkflowExecution", **p.start_request(**to(f"{server.url}/in"))).message
        assert forbidden.seen == []


def test_a_certificate_must_be_of_a_known_authority_and_name_the_host(processes, tmp_path):
    certificates = make_certificates(tmp_path / "certs", NAMES="localhost")
    flags = ("--bootstrap", "--in-memory", "--allow-url", "https://127.0.0.1:*", "--allow-url", "https://localhost:*")
    trusting, other = processes.node(*flags, "--url-ca", certificates / "ca.pem"), processes.node(*flags)
    with URLServer(certificates) as server:
        named = server.url.replace("127.0.0.1", "localhost")
        for node, url, words in [(other, named, "issuer"), (trusting, server.url, "subject name"), (trusting, named, None)]:
            p = Player(node.wait_until_running().channel, url)
            start(p, url)
            p.terminate()
            if words:
                assert words in callbacks(p, "")[0].last_attempt_failure.message
        assert server.next().answer(200).headers["host"] == named.removeprefix("https://")
        callbacks(p, "SUCCEEDED")


def test_a_new_leader_sends_what_the_last_one_has_left(processes, server):
    leader, followers = leader_and_followers(processes.cluster(3, *ANY_PORT))
    p = Player(followers[0].channel, "handed-over")
    start(p, *(f"{server.url}/{name}" for name in ("done", "refused", "open")))
    p.complete(p.task(), RESULT)
    first = {request.path: request for request in (server.next() for _ in range(3))}
    first["/done"].answer(200)
    callbacks(p, "SUCCEEDED")
    first["/refused"].answer(503)
    leader.end()
    assert {server.next().answer(200).path for _ in range(2)} == {"/refused", "/open"}
    p.until(lambda found: {c.state for c in found.callbacks} == {CallbackState.CALLBACK_STATE_SUCCEEDED},
            "DescribeWorkflowExecution", execution=p.execution)  # fmt: skip
    assert [request.path for request in server.seen].count("/done") == 1
