"""What Swift workflows in `features-log` do from protocol level 11 on. The scenarios propose the commands as a runtime does."""

import json
import time

import raftoral_pb2 as pb

from compatibility.recorded_run import Run
from compatibility.recorded_swift import CENTURY_MS, order, propose, waiting
from compatibility.recorded_swift_calls import marks, owned
from compatibility.recorded_temporal import let_pass, wait_until_ended
from compatibility.releases import SWIFT
from support.nodes import json_payload

SCENARIOS = []


def scenario(function):
    SCENARIOS.append(function)
    return function


@scenario
def streams_of_swift_steps(recorder):
    _, own = owned(recorder, "swift emits")
    # The last attempt of each step says how many batches it has emitted: all that have arrived, more, or none.
    for position, outcome in [(10, (2, 1)), (11, (2, 3)), (12, (3, 0))]:
        step = {**own, "position": position, "key": "write", "call": marks(position)}
        for serial, sequence in [(1, 1), (1, 2), (1, 2), (2, 1), (1, 3)]:
            propose(recorder, emitted_batch={**step, "attempt": serial, "serial": serial, "sequence": sequence, "values": json_payload("[1]")})
        serial, count = outcome
        propose(recorder, checkpoint={**step, "attempt": serial, "value": json_payload("1"), "stream_serial": serial, "stream_batch_count": count})
    propose(recorder, emitted_batch={**step, "attempt": 4, "serial": 4, "sequence": 1})
    propose(recorder, emitted_batch={**step, "position": 13})


@scenario
def step_queues(recorder):
    recorder.call(SWIFT, "SetLimit", limit={"task_queue": "swift mail", "count": 1})
    _, own = owned(recorder, "swift queues its steps")
    steps = [{**own, "position": position, "key": "send", "attempt": 1, "call": marks(position)} for position in range(10, 14)]
    for step in (*steps, steps[0]):
        propose(recorder, checkpoint={**step, "slot": {"queue": "swift mail", "number": 1, "attempt": 1}})
    # The leader grants each slot that is freed, so the third step ends with one, and the fourth waits.
    propose(recorder, checkpoint={**steps[0], "value": json_payload("1")})
    let_pass(recorder, 0.5)
    propose(recorder, checkpoint={**steps[1], "slot": {"number": 2, "attempt": 1}})
    let_pass(recorder, 0.5)


@scenario
def swift_waits_and_ends(recorder):
    _, own = owned(recorder, "swift waits for dates")
    date = round(time.time() * 1000) + CENTURY_MS
    propose(recorder, timer_start={**own, "position": 10, "key": "timer", "end_milliseconds": date, "call": marks(10)})
    propose(recorder, signal_wait={**own, "position": 11, "key": "signal", "end_milliseconds": date, "call": marks(11)})
    waiting(recorder, "swift is cancelled by another")
    cancellation = {"key": "cancel", "workflow_id": "swift is cancelled by another", "is_cancellation": True}
    propose(recorder, delegation={**own, "position": 12, **cancellation, "call": marks(12)})
    child = {"key": "child", "workflow_id": "swift child with a key", "task_queue": "elsewhere", "type": "work", "run_key": "ada"}
    propose(recorder, delegation={**own, "position": 13, **child, "input": json_payload("1"), "call": marks(13)})
    run, own = owned(recorder, "swift passes its signals on")
    for number, name in enumerate("bab"):
        recorder.call(SWIFT, "SignalWorkflow", workflow_id=run.name, name=name, value=json_payload(str(number)), request_id=f"signal {number}")
    sleeper = {"workflow_type": "process_order", "version": 1, "input": json_payload(json.dumps(order(waitMilliseconds=CENTURY_MS)))}
    propose(recorder, end={**own, "status": pb.COMPLETED, "next": {**sleeper, "run_key": "ada"}})
    recorder.call(SWIFT, "SignalWorkflow", workflow_id=run.name, name="b", value=json_payload("7"), request_id="signal 0")
    recorder.call(SWIFT, "StartWorkflow", workflow_id="swift times out", options={"timeout_milliseconds": 1000}, **sleeper)
    wait_until_ended(Run(recorder, "swift times out"))
