"""Checks the Swift workflows, variables and answered requests that a release has stored."""

import json
import sqlite3

import raftoral_pb2 as pb

from support.nodes import fibonacci, json_payload


class Stored:
    """What a release has written: the rows of its backup say what has to be there."""

    def __init__(self, folder):
        self.folder = folder
        listed = json.loads((folder / "workflows.json").read_text())
        self.workflows = {run["workflowID"]: run for run in listed["workflows"]}
        with sqlite3.connect(f"file:{folder}/backup.sqlite?mode=ro&immutable=1", uri=True) as file:
            self.requests = dict(file.execute("SELECT request_id, workflow_id FROM runs"))
            self.answers = file.execute(
                "SELECT kind_code, request_id, flag, revision FROM answers ORDER BY sequence"
            ).fetchall()
            self.steps = {}
            for workflow, *step in file.execute(
                "SELECT workflow_id, records.position, records.kind, records.key, records.value, records.failure,"
                " records.attempt, records.time_ms FROM records JOIN runs USING (run) ORDER BY run, position"
            ):
                self.steps.setdefault(workflow, []).append(tuple(step))
        file.close()


def describe(node, workflow):
    return node.workflows.DescribeWorkflow(pb.DescribeWorkflowRequest(workflow_id=workflow), timeout=60)


def result(node, workflow):
    return node.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(workflow_id=workflow), timeout=60)


def value(node, key):
    answer = node.variables.Get(pb.GetRequest(key=key), timeout=60)
    return (answer.value.decode(), answer.revision) if answer.found else None


def check_workflows(node, stored):
    """Every run with its times, results and steps; those that ran when the release stopped go on."""
    for place in range(1, 6):
        ended = result(node, f"fib-1-{place}")
        assert ended.status == pb.COMPLETED
        assert json.loads(ended.result.data) == {"result": fibonacci(place * 10 + 1)}
    assert json.loads(result(node, "ping-1").result.data) == {"message": "pong"}
    failed = result(node, "fails-1")
    assert (failed.status, failed.failure) == (pb.FAILED, 'expected the message "ping", got "ünïcode ✓"')

    order = result(node, "order-1")
    assert order.status == pb.COMPLETED, order
    receipt = json.loads(order.result.data)
    assert (receipt["orderID"], receipt["status"]) == ("A-1", "shipped")
    assert [receipt["reservation"], receipt["payment"]] == [json.loads(step[3]) for step in stored.steps["order-1"][1:3]]

    listed = node.workflows.ListWorkflows(pb.ListWorkflowsRequest(), timeout=60).workflows
    assert [run.workflow_id for run in listed] == list(stored.workflows)
    for run in listed:
        before = stored.workflows[run.workflow_id]
        assert (run.run_id, run.workflow_type, run.version, run.started_milliseconds, run.stalled) == (
            before["runID"], before["type"], before["version"], before["startedMilliseconds"], "")
        if before["status"] != "running":
            assert run.ended_milliseconds == before["endedMilliseconds"]
        recorded = [
            (step.position, step.kind, step.key, step.value.data if step.HasField("value") else None, step.failure,
             step.attempt, step.recorded_milliseconds)
            for step in describe(node, run.workflow_id).checkpoints
        ]
        steps = stored.steps.get(run.workflow_id, [])
        if run.workflow_id == "order-1":
            # It has gone on from its timer, which has the time at which it fired.
            assert recorded[:3] == steps[:3] and recorded[3][:-1] == steps[3][:-1] and len(recorded) > 4
        else:
            assert recorded == steps, run.workflow_id


def check_variables(node):
    assert value(node, "color") == ("blue", 2)
    assert value(node, "key with ünicode") == ("value-1", 3)
    assert value(node, "gone") is None


def check_requests(node, stored):
    """Requests that the release has answered get the same answers, and nothing happens twice."""
    assert {kind for kind, *_ in stored.answers} == {0, 2}
    for kind, request, flag, revision in stored.answers:
        if kind == 0:
            again = pb.PutRequest(key="color", value=b"again", request_id=request)
            assert node.variables.Put(again, timeout=60).revision == revision
        else:
            assert node.variables.Delete(pb.DeleteRequest(key="color", request_id=request), timeout=60).existed == bool(flag)
    for request, workflow in stored.requests.items():
        again = pb.StartWorkflowRequest(
            workflow_id=workflow, workflow_type="ping_pong", input=json_payload('{"message":"again"}'), request_id=request)
        assert node.workflows.StartWorkflow(again, timeout=60).run_id == stored.workflows[workflow]["runID"]
    check_variables(node)
