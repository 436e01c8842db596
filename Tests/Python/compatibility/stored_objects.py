"""Objects, paused steps and dismissed failures in many states: one version stores them, and a later one continues."""

import base64
import json

import grpc

from compatibility.recorded_objects import Call, saga
from compatibility.recorded_run import CENTURY, Run, fail
from compatibility.recorded_steps import PAUSE, answer, exhaust, pause_of, paused_steps_of
from compatibility.recorder import Recorder
from compatibility.releases import OBJECTS, REPAIRS, TEMPORAL, differences
from compatibility.stored_runs import command
from support.nodes import wait_for

BANK = "bank"
# The two layouts of an export: one file, and a folder.
EXPORTS = ("export/bank.jsonl", "export/bank")
# Keys as they stand in the id of a call.
STATES = {"ada": 1000, "a%2Fb%25": 1, "\u00e9": 2, "e\u0301": 3}
LINE = ("holds", "first", "second", "shared")
CALLERS = ("parent", "joiner")


def history(run):
    return run.recorder.ask(TEMPORAL, "GetWorkflowExecutionHistory", namespace=BANK, execution=run.execution).history.events


def state_of(task):
    """The state that has come with the key."""
    signals = [event.workflow_execution_signaled_event_attributes for event in task.history.events]
    return json.loads([each for each in signals if each.signal_name == "raftoral/state"][-1].input.payloads[0].data)


def start_all(processes, node):
    """Returns what `finish_all` expects."""
    command(processes, node, "namespace", "create", BANK, "--retention", "forever")
    recorder = Recorder(node)
    for key, value in STATES.items():
        call = Call(recorder, key, "paid", BANK)
        call.start()
        call.store(value)
    debit = Call(recorder, "saga", "debit", BANK)
    Run(recorder, "saga", BANK).begin(debit.as_child(**saga(b"first")))
    debit.store(-1)
    Call(recorder, "ada", "holds", BANK).begin()
    Call(recorder, "ada", "delayed", BANK).start(workflow_start_delay=CENTURY)
    for name in ("first", "second"):
        Call(recorder, "ada", name, BANK).start()
    for name in CALLERS:
        Run(recorder, name, BANK).begin(Call(recorder, "ada", "shared", BANK).as_child()).step()
    pause_of(exhaust(Run(recorder, "paused", BANK), PAUSE))
    pause_of(exhaust(Run(recorder, "paused single attempt", BANK), PAUSE, attempts=1))
    Run(recorder, "dismissed", BANK).begin(fail())
    recorder.call(REPAIRS, "DismissFailure", namespace=BANK, workflow_id="dismissed", reason="settled by hand")

    recorder.view("all", OBJECTS, "ListObjects", namespace=BANK)
    for each in recorder.ask(OBJECTS, "ListObjects", namespace=BANK).objects:
        recorder.view(each.key, OBJECTS, "DescribeObject", namespace=BANK, object_class=each.object_class, key=each.key)
    calls = [Call(recorder, "ada", name, BANK).name for name in ("paid", "delayed", *LINE)]
    for name in (*calls, debit.name, *CALLERS, "saga", "paused", "paused single attempt", "dismissed"):
        recorder.view(name, TEMPORAL, "GetWorkflowExecutionHistory", namespace=BANK, execution={"workflow_id": name})
    views = [view | {"answer": recorder.caller.view(view["method"], base64.b64decode(view["request"]))} for view in recorder.views]
    assert not [view for view in views if "error" in view["answer"]]
    return views


def finish_all(processes, node, expected):
    recorder = Recorder(node)
    for view in expected:
        found = recorder.caller.view(view["method"], base64.b64decode(view["request"]))
        assert not list(differences(found, view["answer"])), view["about"]
    for key in STATES:
        assert not Call(recorder, key, "paid", BANK).start().started, "a used id"
    assert "a saga has called" in Run(recorder, "saga", BANK).reset(4).details()

    calls = [Call(recorder, "ada", name, BANK) for name in LINE]
    calls[0].signal()
    for count, call in enumerate(calls):
        task = call.poll()
        assert state_of(task) == STATES["ada"] + count, call.name
        call.store(state_of(task) + 1, task=task)
    assert json.loads(calls[0].read().state.data) == STATES["ada"] + len(LINE)
    for name in CALLERS:
        caller = Run(recorder, name, BANK)
        wait_for(f"{name} has the result", lambda caller=caller: not caller.describe().pending_children)
        assert sum(event.HasField("child_workflow_execution_completed_event_attributes") for event in history(caller)) == 1
    assert len(history(Call(recorder, "ada", "delayed", BANK))) == 1

    paused, single = (Run(recorder, name, BANK) for name in ("paused", "paused single attempt"))
    assert [(step.attempt_count, step.is_single_attempt) for run in (paused, single) for step in paused_steps_of(run).steps] == [(2, False), (1, True)]
    for run, word in ((paused, "retry"), (single, "complete")):
        assert not isinstance(answer(recorder, pause_of(run), word), grpc.RpcError)
    assert paused.poll_activity().attempt == 3
    assert any(event.HasField("activity_task_completed_event_attributes") for event in history(single))
    assert "settled by hand" in command(processes, node, "workflow", "describe", "dismissed", "--namespace", BANK)
