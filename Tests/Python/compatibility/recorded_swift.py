"""The workload of a recorded log, in Raftoral's own API: variables and Swift workflows."""

import json

import raftoral_pb2 as pb

from compatibility.releases import RAFT, RULES_LEVEL, SWIFT, TEMPORAL, VARIABLES
from support.nodes import json_payload, wait_for
from support.public_api import encoded

CENTURY_MS = 3_153_600_000_000


def variables(recorder, prefix):
    def call(method, key, **fields):
        return recorder.call(VARIABLES, method, key=prefix + key, **fields)

    first = call("Put", "color", value=b"red", request_id=prefix + "put").revision
    call("Put", "color", value=b"blue", request_id=prefix + "put")
    call("CompareAndSwap", "color", value=b"green", expected_revision=first, request_id=prefix + "swap")
    call("CompareAndSwap", "color", value=b"green", expected_revision=first, request_id=prefix + "swap")
    call("CompareAndSwap", "color", value=b"late", expected_revision=first)
    call("CompareAndSwap", "absent", value=b"late", expected_revision=first)
    for value in (b"first", b"second"):
        call("CompareAndSwap", "lock", value=value)
    call("Put", "gone", value=b"1")
    for request in ("delete", "delete", "another", "put"):
        call("Delete", "gone", request_id=prefix + request)
    keys = ["\u00e9", "e\u0301", "empty", "large", "too large", "k" * 1025]
    for key, value in zip(keys, [b"composed", b"decomposed", b"", b"x" * (1 << 20), b"x" * ((1 << 20) + 1), b"1"]):
        call("Put", key, value=value, request_id=prefix + key[:20])
    for key in ["color", "absent", "lock", "gone", *keys]:
        recorder.view(prefix + key[:20], VARIABLES, "Get", key=prefix + key)
    recorder.view("a repeated request", VARIABLES, "Put", key=prefix + "color", value=b"again", request_id=prefix + "put")


def start(recorder, name, kind, value, request=""):
    return recorder.call(
        SWIFT, "StartWorkflow", workflow_id=name, workflow_type=kind, input=json_payload(json.dumps(value)), request_id=request)


def order(**fields):
    return {"orderID": "A-1", "items": ["chair"], "amountCents": 100, **fields}


def waiting(recorder, name):
    """Starts a workflow, and returns its summary once it waits for a timer."""
    start(recorder, name, "process_order", order(waitMilliseconds=CENTURY_MS))

    def waits():
        found = recorder.ask(SWIFT, "DescribeWorkflow", workflow_id=name)
        return any(step.kind == "timer" for step in found.checkpoints) and found.summary

    return wait_for(f"{name} waits", waits)


def propose(recorder, **command):
    """Proposes a command as the runtime of a node does."""
    return recorder.call(RAFT, "SendMessage", proposes=set(command), command=command)


def workflows(recorder, prefix):
    for name, kind, value, request in [
        ("fibonacci", "fibonacci", {"n": 12}, "start-1"),
        ("fibonacci", "fibonacci", {"n": 5}, "start-1"),
        ("fibonacci", "fibonacci", {"n": 3}, "start-2"),
        ("fails", "ping_pong", {"message": "ünïcode ✓"}, ""),
        ("\u00e9", "ping_pong", {"message": "ping"}, "\u00e9"),
        ("e\u0301", "ping_pong", {"message": "ping"}, "e\u0301"),
        ("shipped", "process_order", order(waitMilliseconds=50), ""),
        ("declined", "process_order", order(failPayment=True), ""),
    ]:
        start(recorder, prefix + name, kind, value, request and prefix + request)
        recorder.ask(SWIFT, "GetWorkflowResult", workflow_id=prefix + name)
    waiting(recorder, prefix + "waits")
    start(recorder, prefix + "waits", "ping_pong", {"message": "ping"})
    recorder.view(
        "a repeated start", SWIFT, "StartWorkflow", workflow_id=prefix + "fibonacci", workflow_type="ping_pong",
        input=json_payload("{}"), request_id=prefix + "start-1")


def commands_of_runtimes(recorder, prefix):
    """Commands that the sample workflows never send: repeated, late and conflicting ones."""
    for status in (pb.COMPLETED, pb.FAILED, pb.CANCELLED, pb.TIMED_OUT):
        run = waiting(recorder, f"{prefix}ends-{status}")
        own = {"run_id": run.run_id, "epoch": run.epoch}
        step = {**own, "position": 10, "key": "step", "value": json_payload("1"), "attempt": 1}
        if status == pb.COMPLETED:
            for change in (
                {}, {"value": json_payload("2")}, {"key": "other"}, {"position": 11, "epoch": 9},
                {"position": 11, "kind": pb.SIDE_EFFECT}, {"position": 12, "kind": pb.VARIABLE},
                {"position": 13, "value": None, "failure": "for good"}, {"position": 60_000}, {"run_id": "1-999999"},
            ):
                propose(recorder, checkpoint={**step, **change})
            propose(recorder, timer_fire={"run_id": run.run_id, "position": 3})
            propose(recorder, timer_fire={"run_id": run.run_id, "position": 10})
            propose(recorder, timer_start={**own, "position": 14, "key": "long", "duration_milliseconds": 10**15})
            propose(recorder, owner_change={**own, "epoch": 9, "old_owner_node_id": 1, "new_owner_node_id": 1})
        if status == pb.TIMED_OUT:
            propose(recorder, stall={**own, "reason": "another step is recorded"})
            propose(recorder, checkpoint=step)
        outcome = {"result": json_payload("7")} if status == pb.COMPLETED else {"failure": "on purpose"}
        for _ in range(2):
            propose(recorder, end={**own, "status": status, **outcome})
        propose(recorder, checkpoint={**step, "position": 20})


def messages(recorder, prefix):
    """From protocol level 5 on: signals, updates, activities and children of Swift workflows."""
    name = prefix + "messages"
    run = waiting(recorder, name)
    own = {"run_id": run.run_id, "epoch": run.epoch}
    propose(recorder, signal_wait={**own, "position": 10, "key": "first"})
    for signal, request in [("first", "1"), ("first", "1"), ("second", "2"), ("second", "3")]:
        recorder.call(SWIFT, "SignalWorkflow", workflow_id=name, name=signal, value=json_payload(request), request_id=request)
    propose(recorder, signal_wait={**own, "position": 11, "key": "second", "duration_milliseconds": CENTURY_MS})
    propose(recorder, signal_wait={**own, "position": 12, "key": "change", "is_update": True})
    recorder.call(
        TEMPORAL, "UpdateWorkflowExecution", workflow_execution={"workflow_id": name}, wait_policy={"lifecycle_stage": 1},
        request={"meta": {"update_id": "1"}, "input": {"name": "change"}})
    delegation = {**own, "task_queue": name, "type": "work", "input": json_payload("1"), "attempt_milliseconds": CENTURY_MS}
    propose(recorder, delegation={**delegation, "position": 13, "key": "activity"})
    task = recorder.call(TEMPORAL, "PollActivityTaskQueue", task_queue={"name": name})
    recorder.call(TEMPORAL, "RespondActivityTaskCompleted", task_token=task.task_token)
    propose(recorder, delegation={**delegation, "position": 14, "key": "child", "workflow_id": name + "-child"})
    recorder.call(SWIFT, "TerminateWorkflow", workflow_id=name, reason="enough")
    recorder.call(SWIFT, "SignalWorkflow", workflow_id=name, name="late")
    waiting(recorder, prefix + "cancelled")
    recorder.call(SWIFT, "CancelWorkflow", workflow_id=prefix + "cancelled", reason="not needed")
    recorder.ask(SWIFT, "GetWorkflowResult", workflow_id=prefix + "cancelled")


def chains(recorder, prefix):
    """From protocol level 7 on: options, continue-as-new, messages to other workflows, and what an owner reports."""
    name = prefix + "chain"
    run = waiting(recorder, name)
    own, index = {"run_id": run.run_id, "epoch": run.epoch}, int(run.run_id.split("-")[1])
    other = {**own, "workflow_id": name + "-child", "input": json_payload("1")}
    child = {"task_queue": name, "type": "work", "parent_end": pb.PARENT_END_ABANDON}
    propose(recorder, delegation={**other, **child, "position": 10, "key": "child"})
    propose(recorder, delegation={**other, "position": 11, "key": "hello", "is_signal": True})
    events = recorder.ask(TEMPORAL, "DescribeWorkflowExecution", execution={"workflow_id": name}).workflow_execution_info
    trouble = encoded(46, encoded(1, index) + encoded(2, run.epoch) + encoded(3, encoded(1, 3) + encoded(8, b"step")))
    park = encoded(31, encoded(1, index) + encoded(2, events.history_length))
    # A new leader may repeat the last two, which have brought the cluster to this level.
    for command in (trouble, park, encoded(22, b""), encoded(25, encoded(1, RULES_LEVEL))):
        propose(recorder, execution={"command": command})
    following = {"workflow_type": "fibonacci", "version": 1, "input": json_payload('{"n": 3}')}
    propose(recorder, end={**own, "status": pb.COMPLETED, "next": following})
    recorder.ask(SWIFT, "GetWorkflowResult", workflow_id=name)
    for options in ({"id_reuse": pb.ID_REUSE_REJECT}, {"delay_milliseconds": CENTURY_MS, "memo": {"a": json_payload("1")}}):
        recorder.call(SWIFT, "StartWorkflow", workflow_id=name, options=options, **following)
    recorder.call(SWIFT, "SignalWorkflow", workflow_id=name, name="without a value")


SCENARIOS = [variables, workflows, commands_of_runtimes, messages, chains]
