"""The scenes of schedules, batch jobs and the settings of queues. temporal_scenes.py says what a scene is."""

from temporal_player import LONG, payloads
from temporal_scenes import ATTRIBUTES, MEMO, scene


@scene
def schedules(p):
    own, other = {"schedule_id": p.name}, {"schedule_id": "other"}
    action = {"workflow_id": p.name, "workflow_type": {"name": "Order"}, "task_queue": p.queue, "input": payloads(1)}
    spec = {"interval": [{"interval": LONG}], "start_time": {"seconds": 4_000_000_000}}
    schedule = {"spec": spec, "action": {"start_workflow": action}, "state": {"notes": "n"}}
    p.call("CreateSchedule", schedule=schedule, memo=MEMO, search_attributes=ATTRIBUTES, **own)
    p.attempt("CreateSchedule", schedule=schedule, **own)
    p.attempt("CreateSchedule", schedule=schedule | {"spec": {"cron_string": ["never"]}}, **other)
    p.call("DescribeSchedule", **own)
    p.call("ListScheduleMatchingTimes", start_time={"seconds": 4_000_000_000}, end_time={"seconds": 4_000_010_000}, **own)
    p.call("UpdateSchedule", schedule=schedule | {"state": {"notes": "changed"}}, **own)
    p.until(lambda found: found.schedule.state.notes == "changed", "DescribeSchedule", **own)
    p.call("PatchSchedule", patch={"pause": "why", "trigger_immediately": {}}, **own)
    p.until(lambda found: found.schedule.state.paused and found.info.running_workflows, "DescribeSchedule", **own)
    p.until(lambda page: page.schedules and page.schedules[0].info.recent_actions, "ListSchedules")
    p.call("CountSchedules")
    p.task()
    p.call("DeleteSchedule", **own)
    for method in ("DescribeSchedule", "DeleteSchedule"):
        p.attempt(method, **other)
    p.attempt("PatchSchedule", patch={"pause": "why"}, **other)


@scene
def pauses(p):
    own = {"workflow_id": p.name, "reason": "r"}
    p.attempt("PauseWorkflowExecution", **own)
    p.run()
    p.attempt("UnpauseWorkflowExecution", **own)
    p.signal()
    p.call("PauseWorkflowExecution", **own)
    p.attempt("PauseWorkflowExecution", **own)
    p.describe()
    p.call("QueryWorkflow", execution=p.execution, query={"query_type": "state"})
    p.call("UnpauseWorkflowExecution", **own)
    p.task()


@scene
def batch_jobs(p):
    query = {"visibility_query": f"WorkflowId STARTS_WITH '{p.name}'", "reason": "r"}
    for name in "abc":
        p.start(workflow_id=f"{p.name}-{name}")
    p.until(lambda counted: counted.count == 3, "CountWorkflowExecutions", query=query["visibility_query"])
    signal = {"signal_operation": {"signal": "go", "identity": "player"}}
    p.attempt("StartBatchOperation", job_id="wrong", **query)
    p.attempt("StartBatchOperation", job_id="wrong", reason="r", **signal)
    p.call("StartBatchOperation", job_id="fast", **query, **signal)
    p.until(lambda job: job.HasField("close_time"), "DescribeBatchOperation", job_id="fast")
    p.until(lambda page: page.operation_info and page.operation_info[0].HasField("close_time"), "ListBatchOperations")
    p.call("StartBatchOperation", job_id="slow", max_operations_per_second=0.01, **query, **signal)
    p.call("StopBatchOperation", job_id="slow", reason="enough")
    p.attempt("DescribeBatchOperation", job_id="other")
    p.attempt("StopBatchOperation", job_id="other", reason="r")


@scene
def queue_settings(p):
    p.call("ListTaskQueuePartitions", task_queue=p.queue)
    own = {"task_queue": p.name, "task_queue_type": "TASK_QUEUE_TYPE_ACTIVITY"}
    rate = {"rate_limit": {"requests_per_second": 5}, "reason": "r"}
    p.call("UpdateTaskQueueConfig", update_queue_rate_limit=rate, update_fairness_key_rate_limit_default=rate, **own)
    p.call("UpdateTaskQueueConfig", update_queue_rate_limit={"reason": "none"}, set_fairness_weight_overrides={"a": 2}, **own)
    p.attempt("UpdateTaskQueueConfig", update_queue_rate_limit=rate, **own | {"task_queue_type": "TASK_QUEUE_TYPE_WORKFLOW"})
