"""A node with the least --memory, and more runs than its cache holds: what is only on disk works as what is in memory."""

import json
import os
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import objects_pb2
import objects_pb2_grpc
import pytest
import raftoral_pb2 as pb

from support import http_client
from support.many_runs import LoadedNode
from support.nodes import PATIENCE, json_payload, wait_for
from support.object_player import ObjectPlayer
from support.temporal_player import command, payloads

FINISH = command("complete_workflow_execution")
# Together more than the cache for runs.
RUN_COUNT, RUN_BYTE_COUNT = 400, 100_000


@pytest.fixture
def loaded(processes):
    loaded = LoadedNode(processes, "--memory", "256MiB")
    assert loaded.metric("raftoral_cache_bytes_max") < RUN_COUNT * RUN_BYTE_COUNT * 0.7
    return loaded


def timer(seconds):
    return command("start_timer", timer_id="1", start_to_fire_timeout={"seconds": seconds})


def input_of(task):
    return json.loads(task.history.events[0].workflow_execution_started_event_attributes.input.payloads[0].data)


def whole_history(loaded, execution, page_size):
    events, token = [], b""
    while True:
        page = loaded.player.call(
            "GetWorkflowExecutionHistory", execution=execution, maximum_page_size=page_size, next_page_token=token
        )
        events += page.history.events
        if not (token := page.next_page_token):
            return events


@pytest.mark.parametrize("is_killed", [pytest.param(False, marks=pytest.mark.variant), True])
def test_each_waiting_run_is_woken(loaded, is_killed):
    inputs = loaded.start(RUN_COUNT, RUN_BYTE_COUNT)
    loaded.complete(loaded.tasks(RUN_COUNT), timer(86_400))
    assert loaded.count("ExecutionStatus = 'Running'") == RUN_COUNT
    wait_for(
        "the cache keeps its limit", lambda: loaded.metric("raftoral_cache_bytes") <= loaded.metric("raftoral_cache_bytes_max")
    )
    if is_killed:
        loaded.restart()
        assert loaded.metric("raftoral_cached_runs") < RUN_COUNT
    loaded.each(
        "SignalWorkflowExecution", [{"workflow_execution": {"workflow_id": name}, "signal_name": "go"} for name in inputs]
    )
    tasks = loaded.tasks(RUN_COUNT)
    assert {task.workflow_execution.workflow_id: input_of(task) for task in tasks} == inputs
    assert {tuple(event.event_id for event in task.history.events) for task in tasks} == {tuple(range(1, 9))}
    loaded.complete(tasks, FINISH)
    assert loaded.count("ExecutionStatus = 'Completed'") == RUN_COUNT


def test_a_backlog_that_is_longer_than_a_queue_in_memory_is_handed_out_once(loaded):
    inputs = loaded.start(2_300)
    tasks = loaded.tasks(100)
    loaded.complete(tasks, FINISH)
    loaded.restart()
    tasks += loaded.tasks(2_200)
    assert sorted(task.workflow_execution.workflow_id for task in tasks) == sorted(inputs)
    assert loaded.metric("raftoral_cache_fetches_total") > 0


def test_timers_of_runs_on_disk_fire(loaded):
    inputs = loaded.start(RUN_COUNT, RUN_BYTE_COUNT)
    loaded.complete(loaded.tasks(RUN_COUNT), timer(3))
    loaded.restart()
    tasks = loaded.tasks(RUN_COUNT)
    assert {task.workflow_execution.workflow_id for task in tasks} == inputs.keys()
    assert all(task.history.events[5].HasField("timer_fired_event_attributes") for task in tasks)


def test_a_long_history_on_disk_is_read_in_pages_and_reset(loaded):
    player = loaded.player
    first = player.run().run_id
    notes = [os.urandom(10_000).hex() for _ in range(300)]
    for note in notes:
        player.signal(input=payloads(note))
    loaded.restart()

    def signals(run_id, page_size):
        events = whole_history(loaded, player.execution | {"run_id": run_id}, page_size)
        assert [event.event_id for event in events] == list(range(1, len(events) + 1))
        inputs = [event.workflow_execution_signaled_event_attributes.input.payloads for event in events]
        return [json.loads(found[0].data) for found in inputs if found]

    for page_size in (7, 0):
        assert signals(first, page_size) == notes
    loaded.restart()
    second = player.call("ResetWorkflowExecution", workflow_execution=player.execution, workflow_task_finish_event_id=4).run_id
    assert second != first and signals(second, 0) == notes
    assert player.task().workflow_execution.run_id == second


def test_the_children_of_one_task_share_their_fetches(loaded):
    loaded.player.start()
    loaded.restart()
    task = loaded.player.task()
    before = loaded.metric("raftoral_cache_fetches_total")
    names = [f"child-{number}" for number in range(400)]
    starts = [command("start_child_workflow_execution", workflow_id=name, workflow_type={"name": "Child"}) for name in names]
    loaded.player.complete(task, *starts)
    wait_for("all children run", lambda: loaded.count("WorkflowType = 'Child'") == len(names))
    assert loaded.metric("raftoral_cache_fetches_total") - before < 20


def read_by_grpc(loaded, count):
    stub = objects_pb2_grpc.ObjectServiceStub(loaded.node.channel)
    request = objects_pb2.ReadObjectRequest(namespace="default", object_class="Account", key="main")
    reads = [stub.ReadObject.future(request, timeout=PATIENCE) for _ in range(count)]
    return [reads.pop().result().ByteSize() for _ in range(count)]


def read_by_http(loaded, count):
    body = json.dumps({"namespace": "default", "objectClass": "Account", "key": "main"}).encode()

    def read(_):
        answer = http_client.send(loaded.node, "POST", "/api/rpc/raftoral.ObjectService/ReadObject", body)
        assert answer.status == 200, answer.body[:300]
        return len(answer.body)

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(read, range(count)))


@pytest.mark.parametrize("read", [read_by_grpc, read_by_http])
def test_many_readers_of_one_large_state_wait_instead_of_filling_the_memory(loaded, read):
    ObjectPlayer(loaded.node.channel).put("main", os.urandom(450_000).hex())
    sizes = read(loaded, 300)
    assert len(set(sizes)) == 1 and sizes[0] > 900_000
    assert loaded.metric("raftoral_wire_postponed_reads_total") > 0
    status = Path(f"/proc/{loaded.node.process.pid}/status").read_text()
    assert int(re.search(r"VmHWM:\s+(\d+)", status)[1]) <= 256 << 10


def test_swift_workflows_wait_on_disk(loaded):
    def start(name, wait):
        order = {"orderID": name, "items": [os.urandom(RUN_BYTE_COUNT // 2).hex()], "amountCents": 1, "waitMilliseconds": wait}
        request = pb.StartWorkflowRequest(workflow_id=name, workflow_type="process_order", input=json_payload(json.dumps(order)))
        loaded.node.workflows.StartWorkflow(request, timeout=PATIENCE)

    def result(name):
        return loaded.node.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(workflow_id=name), timeout=PATIENCE)

    patient, due = [f"patient-{number}" for number in range(RUN_COUNT)], [f"due-{number}" for number in range(10)]
    for name in patient:
        start(name, 86_400_000)
    assert loaded.count() == RUN_COUNT
    wait_for("runs leave memory", lambda: loaded.metric("raftoral_cached_runs") < RUN_COUNT)
    for name in due:
        start(name, 2_000)
    loaded.restart()
    assert [json.loads(result(name).result.data)["orderID"] for name in due] == due
    for name in patient[::10]:
        loaded.node.workflows.CancelWorkflow(pb.CancelWorkflowRequest(workflow_id=name), timeout=PATIENCE)
        assert result(name).status == pb.CANCELLED
    assert loaded.count("ExecutionStatus = 'Running'") == RUN_COUNT - len(patient[::10])


@pytest.mark.parametrize(
    "flags, reason",
    [
        (("--memory", "255MiB"), "from 256MiB"),
        (("--memory", "2"), "from 256MiB"),
        (("--memory", "9" * 30 + "GiB"), "from 256MiB"),
        (("--memory", "much"), "such as 512MiB or 2GiB"),
        (("--min-retention", "0s"), "from 1s"),
    ],
)
def test_wrong_sizes_are_refused(processes, flags, reason):
    for words in (("dev", "--port", 0), ("serve", "--address", "127.0.0.1:0", "--bootstrap")):
        code, _, err = processes.run(*words, *flags)
        assert code == 64 and reason in err, err
