"""ImportService by raw calls at a follower: order, bounds, the leader's job, and what operators and clients see meanwhile."""

import json
import time
import urllib.request

import pytest
import transfer_pb2 as pb
import transfer_pb2_grpc as rpc
from google.protobuf.json_format import MessageToDict
from grpc import StatusCode
from temporalio.api.history.v1 import History

from migration.importer import ENDED, HELD, PRESENT, REFUSED, RESOLVED, Importer, made_run
from support.nodes import PATIENCE, failure, free_port, leader_and_followers, wait_for
from support.temporal_player import Player, payloads

END = ("workflow_execution_terminated", {"reason": "over"})
LARGE_SIGNAL = ("workflow_execution_signaled", {"signal_name": "go", "input": payloads("x" * 1_500_000)})


@pytest.fixture
def importer(cluster):
    return Importer(leader_and_followers(cluster)[1][0])


def test_each_run_has_its_result_and_the_runs_of_an_id_keep_their_order(importer):
    # Their times are equal, so only the order tells the newest.
    chain = [made_run("chain", END) for _ in range(20)]
    crons = [made_run(zone, cron_schedule=f"CRON_TZ={zone} 0 3 * * *") for zone in ("Europe/Berlin", "Moon/Base")]
    runs = [*chain, made_run("broken", ("timer_fired", {"started_event_id": 7})), *crons]
    expected = [ENDED] * 20 + [REFUSED, HELD, REFUSED]
    assert importer.outcomes("CheckRuns", *runs) == expected and not importer.held()
    assert importer.outcomes("ImportRuns", *runs) == expected
    assert importer.call("ImportRuns", runs=[runs[20]]).results[0].event_id == 3
    for method in ("CheckRuns", "ImportRuns"):
        assert importer.outcomes(method, *runs) == [PRESENT] * 20 + expected[20:]
    importer.enter("RELEASING", "RELEASED")
    assert importer.player("chain").describe().workflow_execution_info.execution.run_id == chain[-1].run_id


def test_a_check_finds_the_ids_that_the_cluster_has(importer):
    taken, other = made_run("taken", END), Importer(importer.node, closes=False)
    assert importer.outcomes("ImportRuns", taken) == [ENDED]
    other.player("live").start()
    for method in ("CheckRuns", "ImportRuns"):
        assert other.outcomes(method, taken, made_run("live"), made_run("live", END)) == [REFUSED, REFUSED, ENDED]


def test_bad_and_outdated_requests_are_refused(importer):
    for method, fields in [
        ("ImportRuns", {"runs": [{}] * 1001}),
        ("ImportRuns", {"runs": [{}], "upload_id": "u"}),
        ("ResolveHeldRuns", {"runs": [{"workflow_id": "order"}]}),
        ("MarkRuns", {"runs": [{"workflow_id": "order", "run_id": "1", "stage": "HOLD_STAGE_FENCED"}]}),
        ("ListHeldRuns", {"page_token": b"-1"}),
        ("UpdateImport", {"phase": "IMPORT_PHASE_RELEASED"}),
        ("UploadRun", {"upload_id": "u", "byte_count": 1, "offset": 2**64 - 1}),
    ]:
        assert importer.code(method, **fields) == StatusCode.INVALID_ARGUMENT, method
    assert importer.code("UploadRun", upload_id="u", byte_count=(112 << 20) + 1) == StatusCode.OUT_OF_RANGE
    assert not importer.held(stage=2**31 - 1)
    importer.call("BeginImport", source="127.0.0.1:1")
    assert importer.code("ImportRuns", runs=[made_run("late")]) == StatusCode.FAILED_PRECONDITION


def test_a_large_run_comes_in_pieces_and_alone(importer):
    run = made_run("order", *[LARGE_SIGNAL] * 6)
    whole, size = run.SerializeToString(), 3 << 20

    def piece(offset):
        return {"upload_id": "u", "byte_count": len(whole), "offset": offset, "content": whole[offset : offset + size]}

    assert importer.code("UploadRun", **piece(size)) == StatusCode.ABORTED
    importer.call("UploadRun", **piece(0))
    assert importer.code("UploadRun", upload_id="v", byte_count=100 << 20) == StatusCode.RESOURCE_EXHAUSTED
    assert importer.code("ImportRuns", upload_id="u") == StatusCode.ABORTED
    for offset in (0, size, size, 2 * size):
        importer.call("UploadRun", **piece(offset))
    assert importer.outcomes("ImportRuns", upload_id="u") == [HELD]
    events, token, player = [], b"", importer.player()
    while token or not events:
        page = player.call("GetWorkflowExecutionHistory", execution=player.execution, next_page_token=token)
        events, token = [*events, *page.history.events], page.next_page_token
    assert History(events=events).SerializeToString() == run.history


def test_the_command_sends_a_large_run_in_pieces(processes, importer, tmp_path):
    history = History.FromString(made_run("order", *[LARGE_SIGNAL] * 3, END).history)
    run_id = history.events[0].workflow_execution_started_event_attributes.first_execution_run_id
    (tmp_path / "runs.jsonl").write_text(json.dumps({"workflowId": "order", "runId": run_id, "history": MessageToDict(history)}) + "\n")
    command = processes.launch("import", "--from", "runs.jsonl", "--namespace", "default", "--address", importer.node.address)
    assert command.wait() == 0, command.out.text + command.err.text
    assert Player(importer.node.channel, "order").describe().workflow_execution_info.history_size_bytes == history.ByteSize()


def test_an_abandoned_upload_gives_its_room_back(importer):
    importer.call("UploadRun", upload_id="abandoned", byte_count=112 << 20)
    request = pb.UploadRunRequest(namespace=importer.namespace, upload_id="next", byte_count=1, content=b"\xff")
    upload = rpc.ImportServiceStub(importer.node.channel).UploadRun
    assert failure(lambda: upload(request)).code() == StatusCode.RESOURCE_EXHAUSTED
    wait_for("room", lambda: upload.future(request).code() == StatusCode.OK)
    assert importer.code("ImportRuns", upload_id="next") == StatusCode.INVALID_ARGUMENT


def test_reads_are_unavailable_while_the_source_may_know_better(importer):
    ended = made_run("ended", END)
    importer.call("ImportRuns", runs=[ended, made_run("order")])
    query = {"query": {"query_type": "state"}}
    reads = [
        ("DescribeWorkflowExecution", {}),
        ("GetWorkflowExecutionHistory", {"history_event_filter_type": 2}),
        ("QueryWorkflow", query),
    ]

    def codes(name, calls):
        return {importer.player().attempt(method, execution={"workflow_id": name}, **fields).code for method, fields in calls}

    assert codes("missing", reads) == codes("ended", reads) == codes("order", reads[2:]) == {StatusCode.UNAVAILABLE}
    importer.player("ended").describe(run_id=ended.run_id)
    importer.player().describe()
    importer.enter("RELEASING", "RELEASED")
    assert codes("missing", reads) == {StatusCode.NOT_FOUND}


@pytest.mark.parametrize(
    ("phases", "left"),
    [(("RELEASING", "RELEASED"), ["SAVED", "COPIED", "failed"]), (("UNDOING", "DISCARDING", "UNDONE"), ["failed"])],
)
def test_the_leader_leaves_doubtful_runs_to_an_operator(importer, phases, left):
    importer.call(
        "ImportRuns", runs=[made_run(stage, stage=stage) for stage in ("SAVED", "FENCED", "COPIED")] + [made_run("failed")]
    )
    (failed,) = importer.held(workflow_id="failed")
    failed.stage, failed.problem = pb.HOLD_STAGE_FAILED, "it has reappeared"
    assert importer.outcomes("MarkRuns", failed) == [HELD] and importer.held(stage=failed.stage) == [failed]
    assert importer.outcomes("ResolveHeldRuns", failed) == [REFUSED]
    importer.enter(*phases)
    assert sorted(run.workflow_id for run in importer.held()) == sorted(left)
    assert importer.outcomes("ResolveHeldRuns", failed) == [RESOLVED]
    importer.player("failed").signal()
    assert importer.outcomes("ResolveHeldRuns", failed, *importer.held(), deletes=True) == [REFUSED] + [RESOLVED] * (
        len(left) - 1
    )
    assert not importer.held()


def test_a_new_leader_finishes_the_release_without_the_command(processes):
    leader, (follower, _) = leader_and_followers(processes.cluster(3))
    importer, count = Importer(follower), 600
    assert importer.outcomes("ImportRuns", *(made_run(f"order-{number}") for number in range(count))) == [HELD] * count
    assert len({run.run_id for run in importer.held()}) == count
    importer.enter("RELEASING")
    leader.end()
    importer.enter("RELEASED")
    record = importer.call("GetImport")
    assert (record.held_count, record.released_count, importer.held()) == (0, count, [])
    importer.player().task()


def test_status_and_metrics_show_an_unfinished_import_with_its_deadline(processes):
    port = free_port()
    importer = Importer(processes.node("--bootstrap", "--admin-address", f"127.0.0.1:{port}").wait_until_running())
    importer.call("ImportRuns", runs=[made_run("order", stage="SAVED"), made_run("other")])
    deadline = importer.call("GetImport").deadline_milliseconds

    def status(*flags):
        command = processes.launch("status", "--address", importer.node.address, *flags)
        return command.wait(), command.out.text

    def metrics():
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE) as answer:
            return answer.read().decode()

    code, text = status()
    assert code == 1 and "1 import is unfinished" in text and "from 127.0.0.1:1" in text and "2d left" in text
    assert time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(deadline // 1000)) in text
    problems = json.loads(status("--output", "json")[1])["problems"]
    found = {
        (
            one["reason"],
            one["cause"],
            one.get("deadlineMilliseconds"),
            importer.player().call("CountWorkflowExecutions", query=one["query"]).count,
        )
        for one in problems
    }
    assert found == {("Held", "saved", None, 1), ("Held", "fenced", None, 1), ("Import", "", deadline, 2)}
    assert f"raftoral_import_deadline_seconds {deadline // 1000}\n" in metrics()
    importer.enter("UNDOING", "DISCARDING", "UNDONE")
    assert not json.loads(status("--output", "json")[1])["problems"] and "raftoral_import_deadline_seconds 0\n" in metrics()
