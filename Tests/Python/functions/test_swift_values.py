"""Streams and large values between Swift and the other SDKs, in both directions. Tests/Programs/OrderService/Interop.swift is the Swift side."""

import json
import signal
import uuid

import pytest

from backups.memory_bucket import MemoryBucket
from backups.object_stores import with_variables
from functions.sites import Site, interpreter, needs_raftoral, result
from support.nodes import PATIENCE, Program, leader_and_followers, wait_for

pytestmark = [needs_raftoral, pytest.mark.long]
SWIFT_QUEUE = "raftoral/functions"
READ_IN_TYPESCRIPT = """
const [address, id] = process.argv.slice(1);
(async () => {
  const app = new (require("raftoral").App)("readers");
  const connection = await app.connect(address);
  for await (const chunk of app.remote("any", { queue: "any" }).handle(id).stream()) console.log(JSON.stringify(chunk));
  await connection.close();
})();
"""


@pytest.fixture
def swift(services):
    def start(*words, prefix=()):
        services.started.append(started := Program([*prefix, services.program, *map(str, words)], services.directory))
        return started

    return start


def start_swift(site, name, *arguments):
    return site.client.start(site.app.remote(name, queue=SWIFT_QUEUE), *arguments)


def serving(worker):
    wait_for("the Swift worker serves", lambda: "takes runs" in worker.err.text)
    return worker


def printed(reader):
    assert reader.wait() == 0, reader.err.text
    return [(chunk["kind"], chunk["step"], chunk.get("value"), chunk["cursor"]) for chunk in map(json.loads, reader.out.text.splitlines())]


def rows(chunks):
    return [(chunk.kind, chunk.step, chunk.value if isinstance(chunk.value, str) else None, chunk.cursor) for chunk in chunks]


def words(chunks):
    return [value or kind for kind, _, value, _ in chunks]


def test_all_languages_read_a_swift_stream_through_the_loss_of_a_worker_and_a_leader_and_a_reset(processes, services, swift):
    leader, followers = leader_and_followers(processes.cluster(3))
    address = ",".join(node.address for node in [leader, *followers])
    with Site(processes, followers[0].address, "python") as site:
        worker = serving(swift("--worker", address))
        run = start_swift(site, "Speaker")
        processes.started.append(typescript := Program([*interpreter("typescript"), "-e", READ_IN_TYPESCRIPT, address, run.id], site.folder))
        own = swift("--stream", run.id, "--peers", address)
        wait_for("both have read", lambda: all('"b"' in one.out.text or not one.is_running for one in (own, typescript)))
        worker.send(signal.SIGKILL)
        leader.process.kill()
        serving(swift("--worker", address))
        wait_for("the step runs again", lambda: own.out.text.count('"b"') == 2)
        (services.directory / "speak").touch()
        wait_for("the step has ended", lambda: site.events(run, "marker_recorded"))
        # The run waits for a signal, and the reset drops its step.
        fields = {"workflow_execution": {"workflow_id": run.id}, "request_id": str(uuid.uuid4()), "reason": "again"}
        history = site.player(run).call("GetWorkflowExecutionHistory", execution={"workflow_id": run.id}).history.events
        step = next(event.event_id for event in history if event.HasField("marker_recorded_event_attributes"))
        site.player(run).call("ResetWorkflowExecution", workflow_task_finish_event_id=step, **fields)
        run.signal("end")

        chunks = rows(run.stream(after=json.loads(own.out.text.splitlines()[0])["cursor"]))
        assert printed(own)[1:] == printed(typescript)[1:] == chunks
        first = ["a", "b", "restart", "a", "b", "z"]
        assert words(printed(own)) == [*first, "restart", *first, "restart", "a", "b", "z"]
        assert {step for _, step, _, _ in chunks} == {"speak/Ada"}


def test_a_repair_restarts_the_failed_step_and_keeps_the_stream_of_another(processes, services, address, swift):
    with Site(processes, address, "python") as site:
        serving(swift("--worker", address))
        run = start_swift(site, "Duet")
        wait_for("it has failed", lambda: any(one.marker_name == "step/first" for one in site.events(run, "marker_recorded")))
        (services.directory / "join").touch()
        assert words(rows(run.stream())) == ["a", "b"]
        (services.directory / "speak").touch()
        assert "kept: 1" in site.command("workflow", "repair", run.id, "--step", "first", "--yes")
        chunks = printed(swift("--stream", run.id, "--peers", address))
        assert [words(one for one in chunks if one[1] == step) for step in ("first", "second")] == [["a", "restart", "a"], ["b"]]


def test_swift_reads_the_stream_of_a_function_through_a_retry_and_a_reset(processes, address, language, swift):
    with Site(processes, address, language) as site:
        site.worker()
        run = site.start("speaks")
        reader = swift("--stream", run.id, "--peers", address)
        wait_for("it has read", lambda: '"a"' in reader.out.text)
        site.reset(run)
        site.open_gate("speak")
        first, *others = printed(reader)
        assert others == rows(run.stream(after=first[3])) and words(others).count("restart") >= 2 and words(others)[-1] == "z"
        assert printed(swift("--stream", run.id, "--peers", address, "--after", others[-3][3])) == others[-2:]


def test_large_values_pass_between_swift_and_a_function(processes, address, language, swift, tmp_path):
    (store := tmp_path / "store").mkdir()
    with Site(processes, address, language, program="large", store=store) as site:
        site.configure({"store": store})
        site.worker()
        serving(swift("--worker", address, "--store", store))
        run = start_swift(site, "Relay", {"queue": site.queue, "text": (text := "x" * 2_200_000)})
        site.await_events(run, "child_workflow_execution_completed")
        described = site.command("workflow", "describe", run.id, "--output", "json")
        assert len(described) < 10_000
        (history := tmp_path / "history.json").write_text(described)
        for place, verdict in (store, "same"), (site.folder, "is missing from the store"):
            assert (replay := swift("--replay", history, "--store", place)).wait() == 0 and verdict in replay.out.text
        run.signal("more", text + "!")
        is_equal = result(run) == f"{text}s{text}!"
        assert is_equal


def test_a_swift_worker_keeps_large_values_in_a_bucket(processes, address, swift):
    with MemoryBucket() as bucket, Site(processes, address, "python") as site:
        serving(swift("--worker", address, "--store", "s3://bucket/values", prefix=with_variables(bucket.variables)))
        assert start_swift(site, "Weigher", 3_000_000).result(timeout=PATIENCE) == 3_000_000
        assert [len(name.partition("values/")[2]) for name in bucket.objects] == [43] * 3
