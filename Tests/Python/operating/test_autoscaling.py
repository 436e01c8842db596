"""The calls by which KEDA's Temporal scaler reads a backlog: docs/operating/kubernetes.md."""

from temporalio.api.workflowservice import v1 as temporal

from support.nodes import PATIENCE, wait_for


def test_both_ways_to_read_a_backlog_count_tasks_without_a_worker(processes):
    stub = temporal.WorkflowServiceStub(processes.node("--bootstrap", "--in-memory").wait_until_running().channel)
    queue, types = {"namespace": "default", "task_queue": {"name": "shop", "kind": 1}}, [1, 2, 3]
    for name in "abc":
        start = temporal.StartWorkflowExecutionRequest(workflow_id=name, request_id=name, workflow_type={"name": "T"}, **queue)
        stub.StartWorkflowExecution(start, timeout=PATIENCE)

    def describe(**fields):
        return stub.DescribeTaskQueue(temporal.DescribeTaskQueueRequest(report_stats=True, **queue, **fields), timeout=PATIENCE)

    wait_for("the backlog", lambda: sum(describe(task_queue_type=kind).stats.approximate_backlog_count for kind in types) == 3)
    [version] = describe(api_mode="DESCRIBE_TASK_QUEUE_MODE_ENHANCED", task_queue_types=types).versions_info.values()
    assert sum(info.stats.approximate_backlog_count for info in version.types_info.values()) == 3
