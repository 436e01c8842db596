"""What a node accepts and stores, the official protobuf classes can decode and show as JSON."""

import random

import grpc
import pytest
from google.protobuf import json_format
from google.protobuf.any_pb2 import Any
from google.protobuf.message import DecodeError
from temporalio.api.failure.v1 import Failure
from temporalio.api.update.v1 import Response

from support.nodes import failure
from support.public_api import Caller, encoded, request
from support.temporal_player import Player, command

PAYLOAD = {"metadata": {"encoding": b"json/plain"}, "data": b'"text"', "external_payloads": [{"size_bytes": 300}]}
PAYLOADS = {"payloads": [PAYLOAD, PAYLOAD]}
FAILURE = {
    "message": "größer 💥 \0",
    "application_failure_info": {"type": "E", "details": PAYLOADS, "next_retry_delay": {"seconds": 300, "nanos": 5}},
    "cause": {"stack_trace": "line € 1", "activity_failure_info": {"activity_type": {"name": "A"}, "scheduled_event_id": 5}},
}
CUT_OFF = b"\x0a\x7f"


@pytest.fixture(scope="module")
def call(cluster):
    return Caller(cluster[1])


def refusal(attempt):
    error = failure(attempt)
    assert error.code() == grpc.StatusCode.INVALID_ARGUMENT
    return error.details()


def delay(seconds, nanos=0):
    return encoded(5, encoded(4, encoded(1, seconds) + encoded(2, nanos)))


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (CUT_OFF, "failure.message is cut off"),
        (encoded(5, encoded(3, encoded(1, CUT_OFF))), "failure.application_failure_info.details.payloads.metadata is cut off"),
        (b"\x00\x00", "failure is cut off or is no protobuf"),
        (b"\xfb\x01\xfc\x01", "failure is cut off or is no protobuf"),
        (b"\xf8\x01" + b"\xff" * 9 + b"\x02", "failure is cut off or is no protobuf"),
        (b"\x8a\x80\x80\x80\x10\x00", "failure is cut off or is no protobuf"),
        (encoded(1, 7), "failure.message has the wrong wire type"),
        (encoded(5, encoded(2, b"")), "non_retryable has the wrong wire type"),
        (encoded(4, b"") * 2, "failure.cause occurs twice"),
        *[
            (encoded(1, b"12345678" + text), "failure.message is not UTF-8")
            for text in (
                b"\x80",
                b"\xc0\x80",
                b"\xe0\x9f\xbf",
                b"\xed\xa0\x80",
                b"\xf0\x8f\xbf\xbf",
                b"\xf4\x90\x80\x80",
                b"\xe2\x82",
            )
        ],
        *[
            (delay(*time), "next_retry_delay is outside the range")
            for time in ((315_576_000_001,), (-315_576_000_001,), (0, 10**9), (1, -1), (-1, 1))
        ],
    ],
)
def test_a_malformed_failure_is_refused(call, content, words):
    assert words in refusal(lambda: call("RespondActivityTaskFailed", encoded(2, content)))


def test_a_heartbeat_with_a_time_beyond_the_year_9999_is_refused(call):
    def report(seconds):
        call("RecordWorkerHeartbeat", worker_heartbeat=[{"worker_instance_key": "k", "start_time": {"seconds": seconds}}])

    assert "start_time is outside the range" in refusal(lambda: report(253_402_300_800))
    report(253_402_300_799)
    json_format.MessageToJson(call("ListWorkers"))


@pytest.mark.parametrize(
    ("url", "words"),
    [
        ("type.googleapis.com/temporal.api.update.v1.Response", "messages.body.outcome.success.payloads is cut off"),
        ("type.googleapis.com/temporal.api.update.v1.Response/", "messages.body is no message of the update protocol"),
    ],
)
def test_the_body_of_a_protocol_message_is_checked(call, url, words):
    body = Any(type_url=url, value=encoded(2, encoded(1, CUT_OFF)))
    assert words in refusal(lambda: call("RespondWorkflowTaskCompleted", messages=[{"body": body}]))


def chain(count):
    content = encoded(1, b"first")
    for _ in range(count - 1):
        content = encoded(4, content)
    return content


def test_the_longest_chain_of_causes_can_be_decoded_in_the_deepest_answer(call):
    name = call.start()
    activity = {"activity_id": "a", "activity_type": {"name": "A"}, "task_queue": {"name": name}}
    activity |= {"start_to_close_timeout": {"seconds": 600}, "retry_policy": {"maximum_attempts": 1}}
    commands = [{"schedule_activity_task_command_attributes": activity}]
    options = {"return_new_workflow_task": True, "sticky_attributes": {"worker_task_queue": {"name": name + "-sticky"}}}
    first = call.poll(name).task_token
    second = call(
        "RespondWorkflowTaskCompleted", task_token=first, commands=commands, force_create_new_workflow_task=True, **options
    )
    token = call("PollActivityTaskQueue", task_queue={"name": name}).task_token
    for count in (91, 2_000):
        words = refusal(lambda count=count: call("RespondActivityTaskFailed", encoded(2, chain(count)), task_token=token))
        assert "more than 90 levels deep" in words and len(words) < 200
    call("RespondActivityTaskFailed", encoded(2, chain(90)), task_token=token)
    third = call("RespondWorkflowTaskCompleted", task_token=second.workflow_task.task_token, **options)
    failures = [event.activity_task_failed_event_attributes.failure for event in third.workflow_task.history.events]
    assert Failure.FromString(chain(90)) in failures


def mutated(data, chance):
    data = bytearray(data)
    for _ in range(chance.choice([1, 1, 2, 3])):
        place = chance.randrange(len(data))
        odd = chance.choice([0, 0x7F, 0x80, 0xFF, chance.randrange(256), data[place] ^ 1 << chance.randrange(8)])
        data[place : place + 1] = chance.choice([[odd]] * 6 + [[], [odd, data[place]]])
    return bytes(data)


def completion():
    body = Any()
    body.Pack(Response(meta={"update_id": "u"}, outcome={"failure": FAILURE}))
    marker = {"marker_name": "m", "details": {"d": PAYLOADS}, "failure": FAILURE}
    commands = [{"record_marker_command_attributes": marker, "user_metadata": {"summary": PAYLOAD}}]
    return {"commands": commands, "messages": [{"id": "m", "body": body}], "sdk_metadata": {"lang_used_flags": [1, 300]}}


@pytest.mark.parametrize(
    ("method", "fields"),
    [
        (
            "SignalWorkflowExecution",
            {"input": PAYLOADS, "header": {"fields": {"h": PAYLOAD}}, "links": [{"workflow": {"reason": "é"}}]},
        ),
        ("StartWorkflowExecution", {"memo": {"fields": {"m": PAYLOAD}}, "priority": {"fairness_key": "ü", "fairness_weight": 2}}),
        ("RespondActivityTaskFailed", {"failure": FAILURE, "last_heartbeat_details": PAYLOADS}),
        ("RespondWorkflowTaskCompleted", completion()),
    ],
)
def test_no_mutation_passes_that_the_official_classes_cannot_decode(call, method, fields):
    """A request that passes the check fails afterwards, because its namespace does not exist."""
    chance, message = random.Random(method), request(method, **fields)
    data, passed_count = message.SerializeToString(deterministic=True), 0
    for _ in range(1_000):
        sent = mutated(data, chance) + request(method, namespace="absent").SerializeToString()
        code = failure(lambda sent=sent: call.send(method, sent)).code()
        assert code in (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.INVALID_ARGUMENT), sent
        if code == grpc.StatusCode.NOT_FOUND:
            passed_count += 1
            try:
                json_format.MessageToJson(type(message).FromString(sent))
            except (DecodeError, json_format.Error, ValueError) as error:
                pytest.fail(f"{sent} passes: {error}")
    assert 50 < passed_count < 950


def test_histories_and_lists_stay_readable_after_mutated_requests(call):
    chance, name, accepted_count = random.Random(1), call.start(), 0
    signal = request("SignalWorkflowExecution", input=PAYLOADS, header={"fields": {"h": PAYLOAD}})
    start = request("StartWorkflowExecution", memo={"fields": {"m": PAYLOAD}}, user_metadata={"summary": PAYLOAD})
    target = {"workflow_execution": {"workflow_id": name}, "signal_name": "s"}
    for _ in range(100):
        for message, send in ((signal, lambda extra: call("SignalWorkflowExecution", extra, **target)), (start, call.start)):
            try:
                send(mutated(message.SerializeToString(deterministic=True), chance))
                accepted_count += 1
            except grpc.RpcError as error:
                assert error.code() in (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.INVALID_ARGUMENT)
    assert 20 < accepted_count < 180
    json_format.MessageToJson(call.poll(name))
    json_format.MessageToJson(call("ListWorkflowExecutions"))


@pytest.mark.parametrize("field", ["identity", "worker_instance_key"])
@pytest.mark.parametrize("method", ["PollWorkflowTaskQueue", "PollActivityTaskQueue", "ShutdownWorker"])
def test_the_identity_and_key_of_a_worker_have_at_most_1000_bytes(call, method, field):
    queue = "long" if method == "ShutdownWorker" else {"name": "long"}
    # After its shutdown, the polls of a worker are answered at once.
    worker = {"identity": "i" * 1000, "worker_instance_key": "k" * 1000}
    call("ShutdownWorker", **worker)
    call(method, task_queue=queue, **worker)
    worker["worker_instance_key"] = "of a running worker"
    worker[field] = "x" * 1001
    assert field in refusal(lambda: call(method, task_queue=queue, **worker))


def test_keys_that_unicode_calls_equivalent_are_kept_or_refused(cluster):
    one, other = {"Jos\u00e9": PAYLOAD}, {"Jose\u0301": PAYLOAD}
    player = Player(cluster[1].channel, "equivalent keys")
    refused = player.attempt("StartWorkflowExecution", **player.start_request(memo={"fields": one | other}))
    assert refused.code == grpc.StatusCode.INVALID_ARGUMENT and "memo.fields has the key 'Jos" in refused.message

    player.start(memo={"fields": one}, header={"fields": one | other})
    task = player.task()
    assert set(task.history.events[0].workflow_execution_started_event_attributes.header.fields) == set(one | other)
    upsert = command("modify_workflow_properties", upserted_memo={"fields": other})
    refused = player.attempt("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=[upsert])
    assert "another Unicode normalization" in refused.message
    player.complete(player.task(), command("modify_workflow_properties", upserted_memo={"fields": one}))
    assert set(player.describe().workflow_execution_info.memo.fields) == set(one)
