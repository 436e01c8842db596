"""Whether running workflows can continue with other code: asked of a cluster, and of a history in a file."""

import json

import pytest
import raftoral_pb2 as pb

from support.nodes import json_payload, wait_for


@pytest.fixture
def order(services):
    """A service with an order that waits for its approval."""
    node = services.node("--bootstrap").wait_until_running()
    order = json_payload(json.dumps({"cents": 500, "items": ["tea"], "patienceMilliseconds": [3_600_000, 0]}))
    node.workflows.StartWorkflow(
        pb.StartWorkflowRequest(workflow_id="order", workflow_type="BuyOrder", input=order), timeout=60)

    def waits():
        described = node.workflows.DescribeWorkflow(pb.DescribeWorkflowRequest(workflow_id="order"), timeout=60)
        return [step.key for step in described.checkpoints] == ["charge", "approval"]

    wait_for("the order waits", waits)
    return node


def test_running_workflows_are_checked(processes, order):
    node = processes.node("--bootstrap").wait_until_running()
    start = ["workflow", "start", "--type", "fibonacci", "--id", "f", "--address", node.address]
    assert processes.run(*start, "--input", '{"n": 50, "stepDelayMilliseconds": 600000}')[0] == 0
    code, out, _ = processes.run("workflow", "replay-check", "--address", node.address)
    assert (code, out) == (0, "✓ 1 running workflow can continue with this program\n")

    code, out, err = processes.run("workflow", "replay-check", "--address", order.address)
    assert (code, out) == (1, '✗ order (BuyOrder v1): workflow "BuyOrder" version 1 is not registered\n')
    assert err == "✗ 1 of 1 running workflow cannot continue with this program\n"
    code, out, _ = processes.run("workflow", "replay-check", "--address", order.address, "--output", "json")
    assert [found["workflowID"] for found in json.loads(out)["divergences"]] == ["order"]


@pytest.mark.parametrize("encoding, line_end", [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\n")])
def test_a_saved_history_is_replayed(processes, services, order, tmp_path, encoding, line_end):
    describe = ["workflow", "describe", "order", "--output", "json", "--address", order.address]
    code, text, err = processes.run(*describe)
    assert code == 0, err
    file = tmp_path / "order.json"
    file.write_text(text, encoding=encoding, newline=line_end)
    assert services.run("--replay", file)[1] == "same\n"
    file.write_text(text.replace('"charge"', '"pay"'), encoding=encoding, newline=line_end)
    assert "the history holds the step \"pay\", the code asks for the step \"charge\"" in services.run("--replay", file)[1]
    file.write_text("[]")
    assert "cannot read the history" in services.run("--replay", file)[1]
