"""The scenes of schedules, batch jobs and the settings of queues. temporal_scenes.py says what a scene is."""

from support.temporal_player import LONG, payload, payloads
from temporal_api.temporal_scenes import ATTRIBUTES, MEMO, scene
from workflow_features.versioned_player import PINNED, VersionedPlayer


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
def activities_without_a_workflow(p):
    own = {"activity_id": p.name}
    start = own | {"activity_type": {"name": "Pack"}, "task_queue": p.queue, "start_to_close_timeout": LONG, "input": payloads(1)}
    parts = dict.fromkeys(["include_input", "include_outcome", "include_heartbeat_details", "include_last_failure"], True)
    query = f"ActivityId = '{p.name}'"
    p.attempt("DescribeActivityExecution", **own)
    p.call("StartActivityExecution", search_attributes=ATTRIBUTES, schedule_to_close_timeout=LONG, **start)
    p.attempt("StartActivityExecution", **start)
    p.call("PauseActivityExecution", **own)
    p.call("DescribeActivityExecution", **own | parts)
    p.call("UnpauseActivityExecution", **own)
    token = p.activity_task().task_token
    p.call("RecordActivityTaskHeartbeat", task_token=token, details=payloads(2))
    p.call("RespondActivityTaskCompleted", task_token=token, result=payloads(3))
    p.call("PollActivityExecution", **own)
    p.call("DescribeActivityExecution", **own | parts)
    p.until(lambda page: page.executions and page.executions[0].HasField("close_time"), "ListActivityExecutions", query=query)
    p.call("CountActivityExecutions", query=f"{query} GROUP BY ExecutionStatus")
    for method in ("RequestCancelActivityExecution", "TerminateActivityExecution"):
        p.attempt(method, **own)
        p.call("StartActivityExecution", start_delay=LONG, **start)
        p.call(method, reason="r", **own)
        p.call("DescribeActivityExecution", **own | parts)
    p.call("DeleteActivityExecution", **own)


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


def route_twice(p, method, **fields):
    """The second call changes nothing, so its response names the same version as the previous one."""
    first = p.call(method, **fields)
    # A slow server of Temporal repeats the change within itself, and then gives the second response to the first call.
    if first.previous_deployment_version.build_id == fields["build_id"]:
        first.ClearField("previous_version")
        first.ClearField("previous_deployment_version")
    assert p.call(method, **fields).previous_deployment_version.build_id == fields["build_id"]


@scene
def worker_deployments(p):
    versioned = VersionedPlayer(p.channel, p.name)
    versioned.join("1", kinds=["Workflow"])
    route_twice(p, "SetWorkerDeploymentCurrentVersion", **versioned.version("1"))
    p.call("CreateWorkerDeploymentVersion", deployment_version=versioned.version("2"))
    route_twice(p, "SetWorkerDeploymentRampingVersion", **versioned.version("2"), ignore_missing_task_queues=True)
    p.call("SetWorkerDeploymentManager", deployment_name=p.name, manager_identity="player")
    entries = {"upsert_entries": {"commit": payload("abc")}}
    p.call("UpdateWorkerDeploymentVersionMetadata", deployment_version=versioned.version("1"), **entries)
    p.call("DescribeWorkerDeploymentVersion", deployment_version=versioned.version("1"))
    p.call("DescribeWorkerDeployment", deployment_name=p.name)
    p.until(lambda page: any(each.ramping_version_summary.version for each in page.worker_deployments), "ListWorkerDeployments")
    p.start(versioning_override=versioned.pin("1"))
    task = p.until(
        lambda task: task.task_token, "PollWorkflowTaskQueue", task_queue=p.queue, deployment_options=versioned.options("1")
    )
    p.call(
        "RespondWorkflowTaskCompleted",
        task_token=task.task_token,
        deployment_options=versioned.options("1"),
        versioning_behavior=PINNED,
    )
    change = {"workflow_execution_options": {"priority": {"priority_key": 1}}, "update_mask": {"paths": ["priority"]}}
    p.call("UpdateWorkflowExecutionOptions", workflow_execution=p.execution, **change)
    p.history()
    p.describe()
    other = {"deployment_name": p.name + "_other", "build_id": "1"}
    p.attempt("DescribeWorkerDeploymentVersion", deployment_version=other)
    p.call("CreateWorkerDeployment", deployment_name=other["deployment_name"])
    p.attempt("CreateWorkerDeployment", deployment_name=other["deployment_name"])
    p.call("DeleteWorkerDeploymentVersion", deployment_version=other)
    p.call("DeleteWorkerDeployment", deployment_name=other["deployment_name"])
