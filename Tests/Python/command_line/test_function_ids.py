"""Through the command line and HTTP, the id of a durable function, a signal, an update or a call stands for one request.

The tests play the function's worker by hand. Followers take the requests, so that errors pass from node to node.
"""

import json
import uuid
from urllib.parse import quote

import pytest

from command_line.played_functions import API, SEED, Function, function, node  # noqa: F401
from support import http_client
from support.commands import refusal, succeed
from support.temporal_player import command, payloads

# ruff: noqa: F811
ERROR_INFO = "type.googleapis.com/google.rpc.ErrorInfo"
END, CONTINUE = command("complete_workflow_execution", result=payloads("receipt")), command("continue_as_new_workflow_execution")


def test_a_repeated_start_gets_the_first_outcome_through_either_interface(processes, function):
    succeed(processes, *function.start_flags('{"cents": 900, "to": "Zoë"}'))
    run_id = function.work(END)
    printed = succeed(processes, *function.start_flags('{"to":"Zoë","cents":900}', "--wait"))
    assert f"run {run_id} (already ended)" in printed and "receipt" in printed
    answer = function.start_by_http({"to": "Zoë", "cents": 900}).json
    assert answer["runId"] == run_id and "started" not in answer


def test_another_start_under_the_id_is_refused_unless_it_asks_for_reuse(processes, function):
    assert function.start_by_http(900).status == 200
    run_id = function.work(END)
    printed = refusal(processes, *function.start_flags("500"))
    assert run_id in printed and "--id-reuse allow-duplicate" in printed
    answer = function.start_by_http(500)
    first, reason = answer.json["details"]
    assert answer.status == 409 and first["runId"] == run_id
    assert reason == {"@type": ERROR_INFO, "reason": "ID_IN_USE", "domain": "raftoral", "metadata": {"run_id": run_id, "event_id": "1"}}
    succeed(processes, *function.start_flags("500", "--id-reuse", "allow-duplicate"))
    assert function.work(END) != run_id and function.seed() == b""


def test_a_start_over_http_keeps_its_header_and_cannot_choose_its_seed(function):
    assert function.start_by_http(900, header={"fields": {"tenant": "t", SEED: "forged"}}).status == 200
    fields = function.history().history.events[0].workflow_execution_started_event_attributes.header.fields
    assert fields["tenant"].data == b'"t"' and uuid.UUID(json.loads(fields[SEED].data))


def test_a_copy_runs_its_id_again_without_the_seed(processes, function):
    succeed(processes, *function.start_flags("900"))
    run_id = function.work(END)
    assert uuid.UUID(json.loads(function.seed()))
    succeed(processes, *function.flags("workflow", "start", "--like", function.name, "--allow-repeats"))
    assert function.work(END) != run_id and function.seed() == b""


def test_the_id_of_a_signal_outlasts_continue_as_new(processes, function):
    signal_id = str(uuid.uuid4())
    signal = function.flags("workflow", "signal", function.name, "pay", "--signal-id", signal_id)
    succeed(processes, *function.start_flags("0"))
    succeed(processes, *signal, "--input", "5")
    run_id = function.work(CONTINUE)
    succeed(processes, *signal, "--input", "5")
    assert function.post("/signal/pay", input=[5], requestId=signal_id).status == 200
    assert function.signal_count() == 0
    marked = {"input": [1], "requestId": str(uuid.uuid4()), "header": {"fields": {"raftoral-chosen-id": None}}}
    assert function.post("/signal/pay", **marked).status == 200
    function.work(CONTINUE)
    assert function.post("/signal/pay", **marked | {"input": [2]}).status == 409
    assert f"event 3 of run {run_id}" in refusal(processes, *signal, "--input", "7")
    answer = function.post("/signal/refund", input=[5], requestId=signal_id)
    assert answer.status == 409 and answer.json["details"][0]["metadata"] == {"run_id": run_id, "event_id": "3"}


def test_an_update_gets_its_first_outcome_and_never_acts_again_without_it(processes, function):
    update = function.flags("workflow", "update", function.name, "pay", "--update-id", "payment-7")
    succeed(processes, *function.start_flags("0"))
    function.work()
    first = processes.launch(*update, "--input", "5")
    run_id = function.work()
    assert first.wait() == 0
    function.signal()
    function.work(CONTINUE)
    assert run_id in succeed(processes, *update, "--input", "5")
    assert "in use by an update" in refusal(processes, *update, "--input", "7")
    function.call("DeleteWorkflowExecution", workflow_execution={"workflow_id": function.name, "run_id": run_id})
    assert "does not run again" in refusal(processes, *update, "--input", "5")


def test_a_call_of_an_object_is_refused_with_another_method_or_input(processes, function):
    def call(method, cents):
        flags = "--task-queue", function.name, "--input", cents, "--id", "order-8", "--no-wait", "--output", "json"
        return function.flags("object", "call", "Account", "ada", method, *flags)

    first, again = (json.loads(succeed(processes, *call("withdraw", 300))) for _ in range(2))
    assert first["started"] and again == first | {"started": False}
    for other in call("refund", 300), call("withdraw", 500):
        assert first["runUUID"] in refusal(processes, *other)


def test_a_seed_survives_a_restore_and_differs_between_clusters(processes, function):
    def seed_at(node):
        function = Function(processes, node, "order-7")
        assert function.start_by_http(900).json["started"]
        return function.seed()

    old = processes.node("--bootstrap", "--data-dir", "old").wait_until_running()
    Function(processes, old, "earlier").start()
    succeed(processes, "backup", "--out", "backup", "--address", old.address)
    lost = seed_at(old)
    old.end()
    succeed(processes, "restore", "--from", "backup", "--data-dir", "new", "--address", old.address)
    assert seed_at(processes.node("--data-dir", "new", port=old.port).wait_until_running()) == lost
    assert seed_at(function.node) not in (lost, b"")


def reasons(answer):
    return [detail["reason"] for detail in answer.json["details"] if detail["@type"] == ERROR_INFO]


def test_a_page_from_before_a_restore_is_refused_with_its_reason(processes):
    old = processes.node("--bootstrap", "--data-dir", "old").wait_until_running()
    function = Function(processes, old, "order")
    function.start()
    succeed(processes, "backup", "--out", "backup", "--address", old.address)
    function.signal()
    token = http_client.call(old, "GET", f"{API}/order/history?waitNewEvent=true")["nextPageToken"]
    old.end()
    succeed(processes, "restore", "--from", "backup", "--data-dir", "new", "--address", old.address)
    new = processes.node("--data-dir", "new", port=old.port).wait_until_running()
    assert reasons(http_client.send(new, "GET", f"{API}/order/history?nextPageToken={quote(token, safe='')}")) == ["HISTORY_REWOUND"]


def test_a_full_backlog_and_an_unknown_swift_type_have_their_reasons(processes, function):
    succeed(processes, *function.flags("namespace", "create", "narrow", "--max-key-backlog", "1"))
    path, call = "/api/v1/namespaces/narrow/workflows/raftoral%2Fobject%2FAccount%2Fada%2F", {"taskQueue": function.queue}
    answers = [http_client.send(function.node, "POST", path + name, call | {"workflowType": {"name": "Account"}}) for name in "abc"]
    assert [answer.status for answer in answers] == [200, 200, 429] and reasons(answers[2]) == ["BACKLOG_FULL"]
    assert reasons(function.post(workflowType={"name": "pay"}, taskQueue={"name": "raftoral/functions"})) == ["UNKNOWN_WORKFLOW_TYPE"]
    for options in (), ("--delay", "1s"):
        assert "give the --task-queue" in refusal(processes, *function.flags("workflow", "start", "--type", "pay", *options))


@pytest.mark.parametrize(
    "cron, remedy",
    [("0 0 9 * * *", "0 0 9 * * * *"), ("TZ=UTC 0 9 1 * MON # first", "0 0 9 1 * MON *"), ("0 9 1 * MON 2040", "0 0 9 1 * MON 2040")],
)
def test_an_ambiguous_cron_expression_is_refused_with_one_that_works(processes, function, cron, remedy):
    create = function.flags("schedule", "create", uuid.uuid4().hex, "--type", "pay", "--task-queue", "none", "--paused")
    assert f"'{remedy}'" in refusal(processes, *create, "--cron", cron)
    succeed(processes, *create, "--cron", remedy, "--cron", "0 9 * * MON 2040")
