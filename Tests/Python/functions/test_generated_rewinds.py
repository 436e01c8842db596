"""After a rewind, a reader of a stream ends with the values that count, or gets an error. A mock has both histories."""

import itertools
import json
import random

import pytest
from grpc import StatusCode
from raftoral._client.streams import REWIND_COUNT_MAX
from temporalio.api.history.v1 import HistoryEvent

from functions.callers import caller, callers  # noqa: F401
from functions.sites import IS_LONG
from support.grpc_proxy import Proxy

# ruff: noqa: F811
STEPS = "ask#1", "say#1"


class Cluster:
    """A reader gets each history in `lost` until time goes back, and then `events`."""

    def __init__(self):
        self.clock, self.events, self.lost, self.emitted = itertools.count(1), [], [], {}
        for step in STEPS:
            self.add("activity_task_scheduled", activity_id=step)
            self.emitted[step] = [[]]

    def add(self, kind, **fields):
        named = {"event_type": f"EVENT_TYPE_{kind.upper()}", f"{kind}_event_attributes": fields}
        self.events.append(HistoryEvent(event_id=len(self.events) + 1, event_time={"seconds": next(self.clock)}, **named))

    def emit(self, step):
        attempts = self.emitted[step]
        attempts[-1].append(value := next(self.clock))
        label = {"step": step, "began": len(attempts), "attempt": len(attempts), "sequence": len(attempts[-1])}
        parts = {b"raftoral/stream": label, b"json/plain": [value]}
        batch = [{"metadata": {"encoding": name}, "data": json.dumps(part).encode()} for name, part in parts.items()]
        self.add("workflow_execution_signaled", signal_name="raftoral/stream", input={"payloads": batch})

    def finish(self):
        for event_id, attempts in enumerate(self.emitted.values(), 1):
            self.add("activity_task_started", scheduled_event_id=event_id, attempt=len(attempts))
            identity = f"worker batches={len(attempts[-1])}" if attempts[-1] else "worker"
            self.add("activity_task_completed", scheduled_event_id=event_id, identity=identity)
        self.add("workflow_execution_completed")

    def answer(self, call):
        if call.method == "DescribeWorkflowExecution":
            return call.types[1](workflow_execution_info={"execution": {"run_id": "run"}, "history_length": len(self.events)})
        if call.method != "GetWorkflowExecutionHistory":
            return None
        if call.request.next_page_token:
            self.lost.pop()
            call.fail(StatusCode.FAILED_PRECONDITION, "the history is rewound", "HISTORY_REWOUND")
        return call.types[1](history={"events": self.lost[-1] if self.lost else self.events}, next_page_token=b"more" * bool(self.lost))


def shown(chunks):
    values = {step: [] for step in STEPS}
    for chunk in chunks:
        values[chunk["step"]] = [] if chunk["kind"] == "restart" else [*values[chunk["step"]], chunk.get("value")]
    return values


@pytest.mark.parametrize("seed", range(400 if IS_LONG else 8))
def test_a_reader_has_all_values_or_an_error(caller, address, seed):
    cluster, drawn = Cluster(), random.Random(seed)
    for step in (early := drawn.choices(STEPS, k=drawn.randint(3, 9))):
        cluster.emit(step)
    kept_count = drawn.randrange(len(early))
    cluster.lost, cluster.events = [cluster.events], cluster.events[: len(STEPS) + kept_count]
    retried = {step for step in STEPS if drawn.random() < 0.7}
    for step in STEPS:
        for _ in range(drawn.randrange(2)):
            cluster.emit(step)
        if step in retried:
            cluster.emitted[step].append([])
            for _ in range(drawn.randrange(4)):
                cluster.emit(step)
    cluster.finish()

    with Proxy(address, cluster.answer) as mock:
        chunks = caller(mock.address, "stream", after=None)
        if set(early[kept_count:]) - retried:
            assert "DATA_LOSS" in chunks and "lacks values" in chunks
            return
        assert shown(chunks) == (wanted := {step: attempts[-1] for step, attempts in cluster.emitted.items()})
        for index, chunk in enumerate(chunks):
            rest = caller(mock.address, "stream", after=chunk["cursor"])
            if kept_count <= index < len(early) + len(set(early)) - 1:
                assert "DATA_LOSS" in rest and "without `after`" in rest
            else:
                assert shown(chunks[: index + 1] + rest) == wanted


@pytest.mark.parametrize("library", [False, True], ids=["builtin", "library"])
def test_cursors_without_a_time_work_and_rewinds_have_a_limit(caller, address, library):
    cluster = Cluster()
    for step in STEPS:
        cluster.emit(step)
    cluster.finish()
    with Proxy(address, cluster.answer) as mock:
        assert [chunk["step"] for chunk in caller(mock.address, "stream", after="run:3:1")] == ["say#1"]
        cluster.lost = [cluster.events[:3]] * REWIND_COUNT_MAX
        assert caller(mock.address, "stream", after=None, library=library)[-1]["step"] == "say#1"
        cluster.lost = [cluster.events[:3]] * (REWIND_COUNT_MAX + 1)
        assert "the history is rewound" in caller(mock.address, "stream", after=None, library=library)
