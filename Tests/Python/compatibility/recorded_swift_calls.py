"""What Swift workflows in `features-log` do from protocol level 10 on. The scenarios propose the commands as a runtime does."""

import raftoral_pb2 as pb

from compatibility.recorded_run import Run
from compatibility.recorded_steps import COMPOSED, DECOMPOSED, answer, pause_of
from compatibility.recorded_swift import CENTURY_MS, propose, waiting
from compatibility.releases import OPERATOR
from support.nodes import json_payload
from support.public_api import encoded

SCENARIOS = []
# Of `ExecutionCommand`.
ANNOUNCE_CODE = 540
# Bits of `CallTraits`.
HAS_ID, IS_COMPENSATION, RUNS_ONCE, HAS_VALIDATOR = 1 << 0, 1 << 1, 1 << 5, 1 << 8


def scenario(function):
    SCENARIOS.append(function)
    return function


def owned(recorder, name):
    """A new run, and the fields by which its owner names it."""
    summary = waiting(recorder, name)
    return Run(recorder, name), {"run_id": summary.run_id, "epoch": summary.epoch}


def marks(number, traits=HAS_ID):
    return {"id": f"subject {number}", "anchor": 1, "trait_bits": traits, "key_number": number}


@scenario
def marked_calls(recorder):
    _, own = owned(recorder, "swift marks its calls")
    propose(recorder, timer_start={**own, "position": 10, "key": "timer", "duration_milliseconds": CENTURY_MS, "call": marks(10)})
    propose(recorder, signal_wait={**own, "position": 11, "key": "signal", "call": marks(11)})
    for position, announcements in [(12, (1, 3, 2)), (13, (1,))]:
        once = {**own, "position": position, "key": "once", "attempt": 1, "call": marks(position, RUNS_ONCE)}
        for announcement in announcements:
            propose(recorder, checkpoint={**once, "announcement": announcement})
    propose(recorder, checkpoint={**once, "value": json_payload("1")})
    propose(recorder, checkpoint={**once, "announcement": 2})
    undo = {"key": "undo", "value": json_payload("1"), "undone_key": "key of 13", "call": marks(14, IS_COMPENSATION)}
    propose(recorder, checkpoint={**own, "position": 14, **undo})
    run, own = owned(recorder, "swift fails for good")
    propose(recorder, checkpoint={**own, "position": 10, "key": "declined", "failure": "for good", "is_final": True, "call": marks(10)})
    propose(recorder, end={**own, "status": pb.FAILED, "failure": "for good", "is_final": True})
    run.reset(4)


@scenario
def paused_swift_steps(recorder):
    for word in ("waits", "retry", "complete", "fail"):
        run, own = owned(recorder, f"swift step {word}")
        last = {**own, "position": 10, "key": "charge", "failure": "down", "attempt": 3, "begun_count": 11, "call": marks(10)}
        for _ in range(2):
            propose(recorder, checkpoint={**last, "exhaustion": {"on_max_attempts": "pause", "error_type": "Down"}})
        pause = pause_of(run)
        if word != "waits":
            answer(recorder, pause, word)
    run, own = owned(recorder, "swift step uses up its attempts")
    propose(recorder, checkpoint={**last, **own, "exhaustion": {"on_max_attempts": "fail"}})
    propose(recorder, end={**own, "status": pb.FAILED, "failure": "down"})


@scenario
def stalled_and_paused_swift_runs(recorder):
    node = recorder.node.status().node_id
    for name in ("swift stays stalled", "swift is resumed"):
        run, own = owned(recorder, name)
        propose(recorder, stall={**own, "reason": "the run has stopped a node: on purpose"})
        propose(recorder, owner_change={**own, "old_owner_node_id": node, "new_owner_node_id": node, "is_unexecuted": True})
    for _ in range(2):
        run.call("UnpauseWorkflowExecution", workflow_id=run.name, request_id="resume", reason="deployed")
    for name in ("swift stays paused", "swift is unpaused"):
        run, own = owned(recorder, name)
        run.call("PauseWorkflowExecution", workflow_id=name, request_id="pause", reason="why")
        propose(recorder, end={**own, "status": pb.COMPLETED, "result": json_payload("1")})
    run.call("UnpauseWorkflowExecution", workflow_id=run.name, request_id="unpause")


@scenario
def swift_options(recorder):
    recorder.call(OPERATOR, "AddSearchAttributes", search_attributes={"Stage": "INDEXED_VALUE_TYPE_KEYWORD"})
    run, own = owned(recorder, "swift with options")
    for position, value in [(10, '"packed"'), (11, "null"), (12, "7"), (13, '"shipped"')]:
        change = {"kind": pb.SIDE_EFFECT, "value": json_payload("null"), "search_attributes": {"Stage": json_payload(value)}}
        propose(recorder, checkpoint={**own, "position": position, "key": "attributes", **change})
    work = {**own, "task_queue": run.name, "type": "work", "input": json_payload("1")}
    options = {"run_timeout_milliseconds": CENTURY_MS, "priority_key": 1, "fairness_key": "ada", "memo": {"a": json_payload("1")}}
    for position, fields in [(14, options), (15, {"search_attributes": {"Stage": json_payload("7")}})]:
        child = {"key": "child", "workflow_id": f"swift child {position}", "options": fields, "call": marks(position)}
        propose(recorder, delegation={**work, "position": position, **child})
    pausing = {"key": "activity", "attempt_milliseconds": CENTURY_MS, "on_max_attempts": "pause", "call": marks(16)}
    propose(recorder, delegation={**work, "position": 16, **pausing})


@scenario
def verdicts_on_updates(recorder):
    """The run is stalled, because its owner would accept each update at once."""
    run, own = owned(recorder, "swift validates")
    propose(recorder, stall={**own, "reason": "on purpose"})
    for position, update, verdict in [(10, COMPOSED, {}), (11, DECOMPOSED, {}), (12, "rejected", {"failure": "too much"})]:
        propose(recorder, signal_wait={**own, "position": position, "key": "change", "is_update": True, "call": marks(position, HAS_VALIDATOR)})
        run.update(update)
        [admitted] = recorder.indexes_of_last_call()
        for _ in range(2):
            propose(recorder, update_verdict={**own, "admitted_index": admitted, **verdict})


@scenario
def catalog(recorder):
    """The node announces its own workflows at its start. These are those of a member that has left."""
    for versions in ((1, 2), (2,)):
        workflows = b"".join(encoded(2, encoded(1, b"elsewhere") + encoded(2, version)) for version in versions)
        propose(recorder, execution={"command": encoded(ANNOUNCE_CODE, encoded(1, 99) + workflows)})
