"""The command line and HTTP cannot give a durable function or an object a value that its SDK could not read."""

import json

from command_line.played_functions import API, function, node  # noqa: F401
from support import http_client
from support.commands import refusal, succeed

# ruff: noqa: F811
FITTING, DEEP = ("[" * depth + "]" * depth for depth in (200, 201))
EXCESS = "nested more than 200 levels"


def test_a_call_of_an_object_is_refused(processes, function):
    call = function.flags("object", "call", "Settings", "ada", "save", "--task-queue", function.name, "--no-wait")
    assert EXCESS in refusal(processes, *call, "--input", DEEP)
    succeed(processes, *call, "--input", FITTING)
    start = {"workflowType": {"name": "Settings"}, "taskQueue": function.queue, "input": ["save", json.loads(DEEP)]}
    answer = http_client.send(function.node, "POST", f"{API}/raftoral%2Fobject%2FSettings%2Fada%2F1", start)
    assert answer.status == 400 and EXCESS in answer.json["message"]


def test_a_message_to_a_function_is_refused(processes, function):
    succeed(processes, *function.start_flags("0"))
    function.work()
    for kind in "signal", "update", "query":
        assert EXCESS in refusal(processes, *function.flags("workflow", kind, function.name, "pay", "--input", DEEP))
    assert [function.post("/signal/pay", input=[json.loads(value)]).status for value in (DEEP, FITTING)] == [400, 200]
    assert function.signal_count() == 1


def test_a_workflow_of_temporal_takes_any_depth(processes, function):
    succeed(processes, *function.start_flags(DEEP))
    function.complete(function.until(lambda task: task.task_token, "PollWorkflowTaskQueue", task_queue=function.queue))
    assert function.post("/signal/pay", input=[json.loads(DEEP)]).status == 200
    assert function.signal_count() == 1
