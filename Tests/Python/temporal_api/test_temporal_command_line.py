"""The `temporal` command line against a node with a Python worker. It has the Go SDK inside, which reads submessages that Python
never touches, and panics when one is missing."""

import json

import pytest

from support.nodes import Processes, wait_for
from support.temporal_program import launch, output, worker


class CommandLine:
    def __init__(self, processes, address):
        self.processes, self.address = processes, address

    def launch(self, words, *arguments):
        return launch(self.processes, *words.split(), *arguments, "--address", self.address)

    def text(self, words, *arguments):
        return output(self.launch(words, *arguments))

    def json(self, words, *arguments):
        return json.loads(self.text(words, *arguments, "--output", "json"))

    def error(self, words, *arguments):
        """What a command that fails has printed. A panic has the exit code 2."""
        program = self.launch(words, *arguments)
        assert program.wait() == 1, program.out.text + program.err.text
        return program.out.text + program.err.text

    def start(self, name, queue="commands"):
        return self.json(f"workflow start -w {name} --type Counter --task-queue {queue}")["runId"]


@pytest.fixture(scope="module")
def temporal(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("command-line"))
    try:
        node = processes.node("--bootstrap").wait_until_running()
        worker(processes, node.address)
        yield CommandLine(processes, node.address)
    finally:
        processes.end_all()


def test_a_workflow_is_updated_queried_and_signaled(temporal):
    temporal.start("counter")
    assert temporal.json("workflow update execute -w counter --name add --input 2")["result"] == 2
    assert "the amount is negative" in temporal.error("workflow update execute -w counter --name add --input=-1")
    temporal.text("workflow update start -w counter --name add --input 3 --update-id three --wait-for-stage accepted")
    assert temporal.json("workflow update result -w counter --update-id three")["result"] == 5
    assert temporal.json("workflow query -w counter --name current")["queryResult"] == [5]
    assert "expected but not found" in temporal.error("workflow query -w counter --name other")
    assert "Stack for" in temporal.text("workflow stack -w counter")
    temporal.text("workflow signal -w counter --name finish")
    assert temporal.json("workflow result -w counter")["result"] == 5
    assert "WorkflowExecutionUpdateCompleted" in temporal.text("workflow show -w counter")


def test_workflows_without_memo_and_search_attributes_are_described_listed_and_counted(temporal):
    run = temporal.start("plain", queue="listed")
    assert run in temporal.text("workflow describe -w plain")
    assert "plain" in temporal.text("workflow list --query", "TaskQueue = 'listed'")
    assert temporal.json("workflow count --query", "TaskQueue = 'listed'") == {"count": "1"}
    temporal.text("workflow terminate -w plain --reason enough")
    assert "CloseTime" in temporal.text("workflow describe -w plain")
    assert "workflow failed" in temporal.error("workflow result -w plain")
    assert "workflow not found" in temporal.error("workflow describe -w unknown")


def test_a_canceled_workflow_is_reset(temporal):
    first = temporal.start("canceled")
    temporal.text("workflow update execute -w canceled --name add --input 1")
    temporal.text("workflow cancel -w canceled")
    assert "CANCELED" in temporal.error("workflow result -w canceled")
    second = temporal.json("workflow reset -w canceled --type LastWorkflowTask --reason again")["runId"]
    assert second != first
    assert temporal.json("workflow describe -w canceled")["workflowExecutionInfo"]["execution"]["runId"] == second


def test_the_history_of_a_failing_task_ends_with_the_failure(temporal):
    temporal.text("workflow start -w misspelt --type Cuonter --task-queue commands")

    def is_repeated():
        return temporal.json("workflow describe -w misspelt")["pendingWorkflowTask"]["attempt"] > 1

    wait_for("the task is repeated", is_repeated)
    assert temporal.json("workflow show -w misspelt")["events"][-1]["eventType"] == "EVENT_TYPE_WORKFLOW_TASK_FAILED"


@pytest.mark.parametrize("mode", ["", "--legacy-mode"])
def test_task_queues_are_described_with_their_workers(temporal, mode):
    wait_for("the worker polls", lambda: "the-worker" in temporal.text(f"task-queue describe --task-queue commands {mode}"))
    assert "the-worker" not in temporal.text(f"task-queue describe --task-queue unknown {mode}")


def test_the_backlog_of_a_task_queue_is_described(temporal):
    temporal.start("waiting", queue="backlog")
    described = temporal.json("task-queue describe --task-queue backlog --task-queue-type workflow")
    assert [stats["approximateBacklogCount"] for stats in described["stats"]] == [1]


def test_a_task_queue_without_settings_has_no_configuration(temporal):
    queue = "--task-queue configured --task-queue-type activity"
    assert "No configuration found" in temporal.text(f"task-queue config get {queue}")
    temporal.text(f"task-queue config set {queue} --queue-rps-limit 7")
    assert "7.00 rps" in temporal.text(f"task-queue config get {queue}")


def test_the_one_cluster_is_listed_under_the_name_that_scripts_give(temporal):
    [cluster] = temporal.json("operator cluster list")
    assert (cluster["clusterName"], cluster["address"]) == ("active", temporal.address)
    assert cluster["clusterId"] == temporal.json("operator cluster describe")["clusterId"]
    temporal.text("operator namespace create --namespace moved --cluster active --active-cluster active")
    assert "there is no cluster 'standby'" in temporal.error("operator namespace create --namespace other --cluster standby")
