"""What operators do to runs also reaches those of Swift workers: schedules, ends, repairs, answers to steps, and a restore."""

import collections
import json

import raftoral_pb2 as pb

from support.commands import succeed
from support.nodes import Program, json_payload, wait_for

ORDER = json.dumps({"cents": 5, "items": ["tea"], "patienceMilliseconds": [3_600_000, 0]})


def test_operators_reach_the_runs_of_a_worker_also_after_a_restore(processes, services, tmp_path):
    node = processes.cluster(1)[0]
    (ledger := tmp_path / "world").touch()
    services.started.append(worker := Program([services.program, "--worker", node.address], tmp_path))
    wait_for("the worker serves", lambda: "takes runs" in worker.err.text)

    def command(*words):
        return succeed(processes, *words, "-a", node.address)

    def acts():
        return collections.Counter(line.rsplit(" ", 1)[0] for line in ledger.read_text().splitlines())

    def result(name):
        return node.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(workflow_id=name), timeout=60)

    command("schedule", "create", "nightly", "--type", "Shipment", "--input", '"tea"')
    command("schedule", "trigger", "nightly")
    wait_for("the scheduled run", lambda: any(act.startswith("ship nightly") for act in acts()))
    command("workflow", "start", "--type", "BuyOrder", "--id", "late", "--input", ORDER, "--execution-timeout", "2s")
    for name in ("repaired", "waiting"):
        command("workflow", "start", "--type", "BuyOrder", "--id", name, "--input", ORDER)
    for name in ("retried", "completed"):
        command("workflow", "start", "--type", "Wire", "--id", name, "--input", "null")
    assert result("late").status == pb.TIMED_OUT
    wait_for("all have begun", lambda: {"charge repaired", "charge waiting", "wire retried", "wire completed"} <= set(acts()))
    wait_for("its charge is recorded", lambda: "approval" in command("workflow", "history", "repaired"))
    command("workflow", "terminate", "repaired")
    command("workflow", "repair", "repaired", "--yes")
    wait_for("its charge is recorded", lambda: "approval" in command("workflow", "history", "waiting"))

    command("backup", "--out", "backup.db")
    node.end()
    succeed(processes, "restore", "--from", "backup.db", "--data-dir", "restored", "--address", node.address, "--yes")
    node = processes.node("--data-dir", "restored", port=node.port).wait_until_running()
    command("release", "--yes")
    wait_for("both single attempts are in doubt", lambda: command("step", "list").count("may have acted") == 2)
    (tmp_path / "answer").touch()
    pauses = {row.split()[0]: row.split()[2] for row in command("step", "list").splitlines()[1:]}
    command("step", "retry", "retried", "--pause", pauses["retried"])
    command("step", "complete", "completed", "--result", "7", "--pause", pauses["completed"])
    for name in ("repaired", "waiting"):
        node.workflows.SignalWorkflow(pb.SignalWorkflowRequest(workflow_id=name, name="approval", value=json_payload("true")), timeout=60)
    results = [json.loads(result(name).result.data) for name in ("retried", "completed", "repaired", "waiting")]
    assert results == [1, 7, ["parcel with tea"], ["parcel with tea"]]
    once = ["charge repaired", "ship repaired/tea", "charge waiting", "ship waiting/tea", "wire completed"]
    assert {act: count for act, count in acts().items() if "nightly" not in act and "late" not in act} == {
        "wire retried": 2, **dict.fromkeys(once, 1)}
    assert acts()["refund late"] == acts()["charge late"] <= 1
    command("cluster", "verify")
    command("export", "--out", "runs.jsonl", "--query", "ExecutionStatus = 'Completed'")
    assert len((tmp_path / "runs.jsonl").read_text().splitlines()) >= 7
