"""Temporal's HTTP API, the calls under /api/rpc, and the files of the page."""

import base64
import json
import re
import subprocess
import sys
import tomllib
from urllib.parse import quote

import pytest

from support.http_client import GET, NAMESPACE, PUT, START, call, send
from support.nodes import PATIENCE, free_port, leader_and_followers, wait_for
from support.reference_data import REPOSITORY, reference_folder


@pytest.fixture(scope="module")
def node(cluster):
    """A follower, which forwards."""
    return leader_and_followers(cluster)[1][0]


def started_with(node, name, query=""):
    event = call(node, "GET", f"{NAMESPACE}/workflows/{name}/history{query}")["history"]["events"][0]
    return event["workflowExecutionStartedEventAttributes"]["input"]


def payload(encoding, data=None):
    encoded = lambda value: base64.b64encode(value).decode()
    return {"metadata": {"encoding": encoded(encoding)}} | ({"data": encoded(data)} if data else {})


def test_the_cases_of_temporal_pass_at_a_follower(node):
    program = reference_folder("temporal") / "http_cases.py"
    done = subprocess.run(
        [sys.executable, program, f"http://{node.address}", node.address], check=False, capture_output=True, text=True, timeout=600
    )
    assert re.search(r"^\d\d passed, 0 failed$", done.stdout, re.MULTILINE), done.stdout + done.stderr


def test_numbers_in_payloads_keep_their_digits(node):
    values = '[9223372036854775807,{"n":[-18446744073709551617,0.10000000000000000001,1E400]},[]]'
    call(node, "POST", f"{NAMESPACE}/workflows/digits", f'{json.dumps(START)[:-1]}, "input": {values}}}'.encode())
    assert f'"input":{values}'.encode() in send(node, "GET", f"{NAMESPACE}/workflows/digits/history").body


def test_payloads_without_a_shorthand_keep_their_full_form(node):
    binary, broken = payload(b"binary/plain", b"\xff"), payload(b"json/plain", b"NaN")
    # A value that would be read as a payload.
    misleading = payload(b"json/plain", json.dumps(binary).encode())
    call(node, "POST", f"{NAMESPACE}/workflows/full", START | {"input": [1, binary, broken, misleading]})
    assert started_with(node, "full") == {"payloads": [1, binary, broken, misleading]}
    typed = {"_protoMessageType": "shop.Order", "id": 7}
    call(node, "POST", f"{NAMESPACE}/workflows/special", START | {"input": [None, typed]})
    assert started_with(node, "special") == [payload(b"binary/null"), typed]


def test_an_answer_without_shorthand_can_be_sent_back(node):
    empty = {"payloads": [payload(b"binary/plain")]}
    call(node, "POST", f"{NAMESPACE}/workflows/empty?noPayloadShorthand", START | {"input": empty})
    assert started_with(node, "empty", "?noPayloadShorthand") == empty


def test_the_url_overrides_the_body(node):
    name = "a/b c?é#%41+"
    path = f"{NAMESPACE}/workflows/{quote(name, safe='')}"
    run = call(node, "POST", path, START | {"workflowId": "other", "namespace": "other"})["runId"]
    assert call(node, "GET", f"{path}?execution.run_id={run}")["workflowExecutionInfo"]["execution"]["workflowId"] == name
    other = run[:-12] + "0" * 12
    assert send(node, "POST", f"{path}/terminate", {"workflowExecution": {"runId": other}}).outcome == (404, 5)
    assert send(node, "POST", f"{path}/terminate?workflowExecution.runId={other}").outcome == (404, 5)
    call(node, "POST", f"{path}/terminate", {"workflowExecution": {"workflowId": "other", "runId": run}})


def test_schedules_batch_jobs_and_namespaces(node):
    call(node, "POST", "/api/v1/namespaces", {"namespace": "shop", "workflowExecutionRetentionPeriod": "86400s"})
    shop = "/api/v1/namespaces/shop"
    schedule = {"spec": {"cronString": ["0 5 * * *"]}, "action": {"startWorkflow": START | {"workflowId": "s", "input": [1]}}}
    call(node, "POST", f"{shop}/schedules/daily", {"schedule": schedule})
    assert call(node, "GET", f"{shop}/schedules/daily")["schedule"]["action"]["startWorkflow"]["input"] == [1]
    times = "startTime=2090-01-01T00:00:00Z&endTime=2090-01-02T05:30:00%2B01:00"
    assert call(node, "GET", f"{shop}/schedules/daily/matching-times?{times}") == {"startTime": ["2090-01-01T05:00:00Z"]}
    call(node, "DELETE", f"{shop}/schedules/daily")
    assert send(node, "GET", f"{shop}/schedules/daily").outcome == (404, 5)
    call(node, "POST", f"{shop}/workflows/w", START)
    job = {"executions": [{"workflowId": "w"}], "reason": "a test", "terminationOperation": {}}
    call(node, "POST", f"{shop}/batch-operations/job", job)
    wait_for("the job ends", lambda: call(node, "GET", f"{shop}/batch-operations/job").get("completeOperationCount") == "1")


def test_calls_by_name(node):
    assert call(node, "POST", PUT, {"key": "named", "value": "AAE="})["revision"].isdigit()
    assert call(node, "POST", GET, {"key": "named"})["value"] == "AAE="
    assert len(call(node, "POST", "/api/rpc/raftoral.ClusterService/Status")["members"]) == 3
    temporal = "/api/rpc/temporal.api.workflowservice.v1.WorkflowService"
    assert call(node, "POST", f"{temporal}/ListClosedWorkflowExecutions", {"executionFilter": {"workflowId": "none"}}) == {}
    assert send(node, "GET", PUT).outcome == (501, 12)
    for method in ["raftoral.RaftService/Forward", "raftoral.ClusterService/Join", "grpc.health.v1.Health/Watch", "no/Such"]:
        assert send(node, "POST", f"/api/rpc/{method}", {}).outcome == (404, 5)


def test_a_missing_feature_is_named(node):
    answer = send(node, "GET", f"{NAMESPACE}/workflow-rules")
    assert answer.outcome == (501, 12) and "workflow rules" in answer.json["message"]


def test_no_get_changes_anything():
    """By the roles of the methods that have such a route."""
    sys.path.insert(0, str(REPOSITORY / "scripts/generators"))
    from request_table import service_files

    table, roles = tomllib.loads((REPOSITORY / "proto/methods.toml").read_text()), {}
    for file in service_files():
        rows = table[f"{file.package}.{file.service[0].name}"]
        for method in file.service[0].method:
            # Field 2 of the option google.api.http.
            if method.name in rows and re.search(rb"\x12./(api|cluster|namespaces)", method.options.SerializeToString(), re.DOTALL):
                roles[method.name] = rows[method.name]["role"]
    assert "DescribeSchedule" in roles and set(roles.values()) <= {"reader", "reader or worker"}


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b'{"input": [' + b"[" * 100_000, "nested more than 256"),
        (b'{"links": [' + b"{}," * 100_000 + b"{}]}", "more than 100000 values"),
        (b'{"input": ["' + b"x" * ((4 << 20) - 20) + b'"]}', "as protobuf"),
        (b'{"identity": "\xe9"}', "not UTF-8"),
        (b'{"identity": "\\ud800"}', "surrogate"),
        ("{}".encode("utf-16"), "save it as UTF-8"),
        (b'{"identity": "a", "identity": "b"}', "twice"),
        (b'{"retryPolicy": {"maximumAttempts": 2147483648}}', "retryPolicy.maximumAttempts"),
        (b"{} {}", "expected the end at byte 4"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_bad_json_is_refused_with_its_cause(node, body, text):
    answer = send(node, "POST", f"{NAMESPACE}/workflows/bad", body)
    assert answer.outcome == (400, 3) and text in answer.json["message"], answer.body


def test_a_byte_order_mark_and_any_line_ends_are_read(node):
    text = json.dumps(START | {"input": [{"a": 1}]}, indent=1).replace("\n", "\r\n")
    call(node, "POST", f"{NAMESPACE}/workflows/saved", text.encode("utf-8-sig"))
    assert started_with(node, "saved", "?noPayloadShorthand") == {"payloads": [payload(b"json/plain", b'{"a":1}')]}


@pytest.mark.parametrize("query", ["pageSize=x", "pageSize=1&page_size=2", "query=%FF", "&".join(["a=1"] * 65)])
def test_bad_parameters_are_refused(node, query):
    assert send(node, "GET", f"{NAMESPACE}/workflows?{query}").outcome == (400, 3)


def test_a_call_ends_at_its_deadline(node):
    call(node, "POST", f"{NAMESPACE}/workflows/unasked", START)
    assert send(node, "POST", f"{NAMESPACE}/workflows/unasked/query/q", grpc_timeout="200m").outcome == (504, 4)


def test_each_file_of_the_page_is_served_as_it_is(node):
    files = list((REPOSITORY / "Sources/2-Server/Page/files").iterdir())
    for file in [file for file in files if file.suffix in (".html", ".js", ".css", ".svg")]:
        answer = send(node, "GET", f"/page/{file.name}")
        assert answer.body == file.read_bytes() and answer.headers.get_content_maintype() in ("text", "image")
    index = send(node, "GET", "/")
    assert index.body == send(node, "GET", "/page/index.html").body and index.headers.get_content_type() == "text/html"
    assert index.headers["content-security-policy"].startswith("default-src 'self'; frame-ancestors 'none'")
    assert (index.headers["x-content-type-options"], index.headers["cache-control"]) == ("nosniff", "no-cache")
    assert send(node, "GET", "/", if_none_match=index.headers["etag"]).status == 304
    assert send(node, "GET", "/", if_none_match='"other"').status == 200
    assert send(node, "GET", "/page/..%2Fpage_files.c").status == 404
    assert send(node, "GET", "/api/v1/system-info").headers["cache-control"] == "no-store"
    assert f"url=http://{node.address}/" in node.err.text


def test_flags_turn_the_page_and_http_off(processes):
    def dev(*flags):
        port = free_port()
        program = processes.launch("dev", "--port", port, *flags)
        program.address = f"127.0.0.1:{port}"
        wait_for("it runs", lambda: "Press Ctrl+C" in program.out.text)
        return program

    plain, headless = dev(), dev("--headless")
    assert f"Web UI:    http://{plain.address}/\n" in plain.out.text and "Web UI:    none\n" in headless.out.text
    assert [send(headless, "GET", path).status for path in ("/", "/api/v1/system-info")] == [404, 200]
    node = processes.node("--bootstrap", "--no-http").wait_until_running()
    for version in ("--http1.1", "--http2-prior-knowledge"):
        command = ["curl", "-sf", version, f"http://{node.address}/api/v1/system-info"]
        assert subprocess.run(command, check=False, capture_output=True, timeout=PATIENCE).returncode != 0
    assert node.status().node_id == 1
