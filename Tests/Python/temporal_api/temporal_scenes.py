"""Scenes that lead through every served call of Temporal's API, in its typical states and with its errors.

A scene gets a `Player`. It must make the same calls in the same order on every server, and wait for what servers do on their own.
"""

from temporalio.api.update import v1 as updates

from support.temporal_player import LONG, SHORT, command, packed, payload, payloads

SCENES = {}
HEADER = {"fields": {"trace": payload("t")}}
MEMO = {"fields": {"note": payload("n")}}
ATTRIBUTES = {"indexed_fields": {"KeyA": payload("a")}}
SUMMARY = {"summary": payload("s")}
FAILURE = {"message": "no", "application_failure_info": {"type": "Wrong"}}
RETRIES = {"initial_interval": SHORT, "maximum_attempts": 2}
CLOSE_EVENT = "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT"
NO_RUN = "00000000-0000-4000-8000-000000000000"
COMPLETE = command("complete_workflow_execution")
# Long polls end with an empty answer before this deadline, in seconds.
BRIEF = 4


def scene(function):
    SCENES[function.__name__] = function
    return function


# The server


@scene
def server(p):
    p.call("GetSystemInfo")
    p.call("GetClusterInfo")
    p.call("ListClusters")
    found = p.call("DescribeNamespace")
    p.call("DescribeNamespace", namespace="", id=found.namespace_info.id)
    p.attempt("DescribeNamespace", namespace="")
    p.attempt("DescribeNamespace", namespace="", id=NO_RUN)
    p.attempt("DescribeNamespace", id=found.namespace_info.id)
    p.attempt("DescribeNamespace", namespace="other")
    listed = p.call("ListNamespaces").namespaces
    # Temporal's server has a namespace for its own workflows.
    listed.sort(key=lambda one: one.namespace_info.name != "default")
    del listed[1:]


@scene
def namespaces(p):
    own, day = {"namespace": "scene"}, {"workflow_execution_retention_period": {"seconds": 86_400}}
    p.attempt("RegisterNamespace", **own)
    p.call("RegisterNamespace", description="d", owner_email="ada@example.com", data={"a": "1"}, **own, **day)
    p.attempt("RegisterNamespace", **own, **day)
    p.call("DescribeNamespace", **own)
    p.call("UpdateNamespace", update_info={"data": {"b": "2"}}, config={"workflow_execution_retention_ttl": LONG}, **own)
    p.attempt("UpdateNamespace", namespace="other")
    p.call("DeprecateNamespace", **own)
    p.call("DescribeNamespace", **own)
    p.attempt("DeleteNamespace", namespace="other")
    p.call("DeleteNamespace", **own)


@scene
def deletion(p):
    p.attempt("DeleteWorkflowExecution", workflow_execution=p.execution)
    p.start()
    p.call("DeleteWorkflowExecution", workflow_execution=p.execution)


@scene
def search_attributes(p):
    p.call("AddSearchAttributes", search_attributes={"Added": "INDEXED_VALUE_TYPE_DOUBLE"})
    p.until(lambda found: "Added" in found.custom_attributes, "ListSearchAttributes")
    p.call("RemoveSearchAttributes", search_attributes=["Added"])
    p.attempt("RemoveSearchAttributes", search_attributes=["Never"])
    p.attempt("RemoveSearchAttributes", search_attributes=["WorkflowId"])
    p.attempt("RemoveSearchAttributes")
    p.attempt("AddSearchAttributes")
    p.attempt("AddSearchAttributes", search_attributes={"WorkflowId": "INDEXED_VALUE_TYPE_INT"})
    p.attempt("AddSearchAttributes", search_attributes={"Untyped": "INDEXED_VALUE_TYPE_UNSPECIFIED"})
    p.attempt("ListSearchAttributes", namespace="other")


@scene
def workers(p):
    beat = {"worker_instance_key": p.name, "task_queue": p.name, "status": "WORKER_STATUS_RUNNING"}
    query = f"TaskQueue = '{p.name}'"
    p.call("ListWorkers", query=query)
    p.call("RecordWorkerHeartbeat", worker_heartbeat=[beat])
    p.call("ListWorkers", query=query)
    beat |= {
        "worker_identity": "w", "host_info": {"host_name": "h", "process_id": "1", "worker_grouping_key": "g"},
        "sdk_name": "temporal-go", "sdk_version": "1.38.0", "start_time": {"seconds": 1}, "heartbeat_time": {"seconds": 2},
        "deployment_version": {"deployment_name": "d", "build_id": "b"}, "plugins": [{"name": "p"}], "drivers": [{"type": "t"}],
    }  # fmt: skip
    p.call("RecordWorkerHeartbeat", worker_heartbeat=[beat])
    p.call("ListWorkers", query=query)
    p.call("CountWorkers", query=query)
    p.attempt("ListWorkers", query="what is this")
    for status in ("WORKER_STATUS_SHUTTING_DOWN", "WORKER_STATUS_SHUTDOWN"):
        p.call("ShutdownWorker", sticky_task_queue="sticky", worker_heartbeat=beat | {"status": status})
        p.attempt("DescribeWorker", worker_instance_key=p.name)


@scene
def task_queues(p):
    enhanced = {"api_mode": "DESCRIBE_TASK_QUEUE_MODE_ENHANCED", "report_pollers": True, "report_stats": True}

    def describe():
        p.call("DescribeTaskQueue", task_queue=p.queue)
        p.call(
            "DescribeTaskQueue", task_queue=p.queue, task_queue_type="TASK_QUEUE_TYPE_ACTIVITY", include_task_queue_status=True
        )
        p.call("DescribeTaskQueue", task_queue=p.queue, report_stats=True, report_config=True)
        p.call("DescribeTaskQueue", task_queue=p.queue, **enhanced)

    describe()
    p.run(p.schedule())
    p.activity_task()
    describe()
    p.attempt("DescribeTaskQueue")


@scene
def polls_without_tasks(p):
    for method in ("PollWorkflowTaskQueue", "PollActivityTaskQueue"):
        assert p.until(lambda _: True, method, task_queue=p.queue, within=BRIEF).ByteSize() == 0
        p.attempt(method)
        p.attempt(method, task_queue=p.queue, namespace="other")


@scene
def lists(p):
    query = f"WorkflowId = '{p.name}'"
    by_id = {"execution_filter": {"workflow_id": p.name}}

    def has_one(page):
        return len(page.executions) == 1

    p.call("ListWorkflowExecutions", query=query)
    p.call("CountWorkflowExecutions", query=query)
    p.run()
    p.until(has_one, "ListWorkflowExecutions", query=query)
    p.until(has_one, "ListOpenWorkflowExecutions", **by_id)
    p.terminate()
    p.until(has_one, "ListWorkflowExecutions", query=f"{query} AND ExecutionStatus = 'Terminated'")
    p.until(has_one, "ListClosedWorkflowExecutions", **by_id)
    p.until(has_one, "ScanWorkflowExecutions", query=query)
    p.call("CountWorkflowExecutions", query=f"{query} GROUP BY ExecutionStatus")
    p.call("GetSearchAttributes")
    p.start(workflow_id=f"{p.name}-full", memo=MEMO, search_attributes=ATTRIBUTES)
    p.until(has_one, "ListWorkflowExecutions", query=f"WorkflowId = '{p.name}-full'")
    p.attempt("ListWorkflowExecutions", query="what is this")
    p.attempt("CountWorkflowExecutions", query="what is this")


# Starts and ends


@scene
def plain_workflow(p):
    p.start()
    p.describe()
    task = p.task()
    p.describe()
    p.call("GetWorkflowExecutionHistory", execution=p.execution, client="temporal-cli")
    p.call("GetWorkflowExecutionHistoryReverse", execution=p.execution)
    p.complete(task)
    p.describe()
    p.signal()
    p.complete(p.task(), COMPLETE)
    p.describe()
    p.history()


@scene
def workflow_with_all_options(p):
    p.start(
        input=payloads(1), header=HEADER, memo=MEMO, search_attributes=ATTRIBUTES, user_metadata=SUMMARY, retry_policy=RETRIES,
        workflow_execution_timeout=LONG, workflow_run_timeout=LONG, priority={"priority_key": 2},
    )  # fmt: skip
    p.complete(
        p.task(),
        command("record_marker", marker_name="m", details={"d": payloads(1)}, header=HEADER, failure=FAILURE),
        command("upsert_workflow_search_attributes", search_attributes={"indexed_fields": {"NumA": payload(1)}}),
        command("modify_workflow_properties", upserted_memo=MEMO),
        sdk_metadata={"lang_used_flags": [1], "sdk_name": "temporal-go"},
        metering_metadata={"nonfirst_local_activity_execution_attempts": 1},
    )
    p.describe()
    p.signal(input=payloads(2), header=HEADER)
    p.complete(p.task(), command("complete_workflow_execution", result=payloads(3)))
    p.describe()
    p.history()


@scene
def refused_starts(p):
    for wrong in ({"workflow_id": ""}, {"workflow_type": None}, {"task_queue": None}, {"cron_schedule": "never"}):
        p.attempt("StartWorkflowExecution", **p.start_request(**wrong))
    p.attempt("StartWorkflowExecution", **p.start_request(namespace="other"))
    p.attempt("StartWorkflowExecution", **p.start_request(workflow_id="x" * 1001))
    p.attempt("StartWorkflowExecution", **p.start_request(workflow_run_timeout={"seconds": -1}))
    p.attempt("StartWorkflowExecution", **p.start_request(retry_policy={"backoff_coefficient": 0.5}))
    p.attempt("StartWorkflowExecution", **p.start_request(search_attributes={"indexed_fields": {"NumA": payload("one")}}))
    p.attempt("StartWorkflowExecution", "Blob data size exceeds limit", **p.start_request(input=payloads("x" * 2_200_000)))
    too_large = p.start_request(input=payloads("x" * 4_300_000))
    p.attempt("StartWorkflowExecution", "grpc: received message larger than max", **too_large)


@scene
def repeated_starts(p):
    p.start(request_id="first")
    p.start(request_id="first")
    p.attempt("StartWorkflowExecution", "Workflow execution is already running", **p.start_request())
    p.start(workflow_id_conflict_policy="WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING")
    p.start(
        workflow_id_conflict_policy="WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING", on_conflict_options={"attach_request_id": True}
    )
    p.describe()
    p.complete(p.task(), COMPLETE)
    for policy in ("REJECT_DUPLICATE", "ALLOW_DUPLICATE_FAILED_ONLY"):
        request = p.start_request(workflow_id_reuse_policy=f"WORKFLOW_ID_REUSE_POLICY_{policy}")
        p.attempt("StartWorkflowExecution", "Workflow execution already finished", **request)


@scene
def eager_start(p):
    p.complete(p.start(request_eager_execution=True).eager_workflow_task, COMPLETE)
    p.history()


@scene
def delayed_start(p):
    p.start(workflow_start_delay=LONG)
    p.describe()
    p.attempt("QueryWorkflow", execution=p.execution, query={"query_type": "state"}, within=60)
    p.terminate(reason="enough", details=payloads(1))
    p.attempt("QueryWorkflow", execution=p.execution, query={"query_type": "state"})
    p.history()


@scene
def signal_with_start(p):
    p.call("SignalWithStartWorkflowExecution", **p.start_request(signal_name="go"))
    p.call("SignalWithStartWorkflowExecution", **p.start_request(signal_name="go", signal_input=payloads(1)))
    p.attempt("SignalWithStartWorkflowExecution", **p.start_request())
    p.complete(p.task(), COMPLETE)
    refused = p.start_request(signal_name="go", workflow_id_reuse_policy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE")
    p.attempt("SignalWithStartWorkflowExecution", **refused)


@scene
def cancellation(p):
    p.run()
    p.call("RequestCancelWorkflowExecution", workflow_execution=p.execution, reason="enough")
    p.describe()
    p.complete(p.task(), command("cancel_workflow_execution"))
    p.history()


@scene
def workflow_timeout(p):
    p.start(workflow_run_timeout={"seconds": 1})
    p.history("workflow_execution_timed_out")
    p.describe()


@scene
def retried_workflow(p):
    fail = command("fail_workflow_execution", failure=FAILURE)
    first = p.run(fail, retry_policy=RETRIES)
    p.complete(p.task(), fail)
    p.history(run_id=first.run_id)
    p.history()
    p.describe()


@scene
def continue_as_new(p):
    first = p.run(command("continue_as_new_workflow_execution"))
    options = {
        "input": payloads(1),
        "header": HEADER,
        "memo": MEMO,
        "search_attributes": ATTRIBUTES,
        "workflow_run_timeout": LONG,
    }
    second = p.task()
    p.complete(second, command("continue_as_new_workflow_execution", **options))
    p.task()
    p.history(run_id=first.run_id)
    p.history(run_id=second.workflow_execution.run_id)
    p.describe()


@scene
def cron(p):
    first = p.run(command("complete_workflow_execution", result=payloads(1)), cron_schedule="@every 1s")
    p.task()
    p.history(run_id=first.run_id)


@scene
def reset(p):
    first = p.run()
    p.signal()
    request = {"workflow_execution": p.execution | {"run_id": first.run_id}, "reason": "again"}
    p.attempt("ResetWorkflowExecution", workflow_task_finish_event_id=99, **request)
    p.attempt("ResetWorkflowExecution", workflow_task_finish_event_id=1, **request)
    p.call("ResetWorkflowExecution", workflow_task_finish_event_id=4, **request)
    p.task()
    p.describe()
    p.describe(run_id=first.run_id)
    p.history(run_id=first.run_id)


def calls_about(p, execution):
    """Every call that names a run."""
    by_id = execution | {"activity_id": "a"}
    options = {"activity_options": {"heartbeat_timeout": LONG}, "update_mask": {"paths": ["heartbeat_timeout"]}}
    p.attempt("SignalWorkflowExecution", workflow_execution=execution, signal_name="go")
    p.attempt("RequestCancelWorkflowExecution", workflow_execution=execution)
    p.attempt("TerminateWorkflowExecution", workflow_execution=execution)
    p.attempt("UpdateWorkflowExecution", **update_request(p, "u", workflow_execution=execution))
    p.attempt("PollWorkflowExecutionUpdate", update_ref={"workflow_execution": execution, "update_id": "u"})
    for method in ("DescribeWorkflowExecution", "GetWorkflowExecutionHistory", "GetWorkflowExecutionHistoryReverse"):
        p.attempt(method, execution=execution)
    p.attempt("ResetStickyTaskQueue", execution=execution)
    p.attempt(
        "QueryWorkflow", execution=execution, query={"query_type": "q"}, query_reject_condition="QUERY_REJECT_CONDITION_NOT_OPEN"
    )
    for method in ("RecordActivityTaskHeartbeatById", "RespondActivityTaskCompletedById", "RespondActivityTaskCanceledById"):
        p.attempt(method, **by_id)
    p.attempt("RespondActivityTaskFailedById", failure=FAILURE, **by_id)
    for verb in ("Pause", "Unpause", "Reset"):
        p.attempt(f"{verb}Activity", execution=execution, id="a")
        p.attempt(f"{verb}ActivityExecution", **by_id)
    p.attempt("UpdateActivityOptions", execution=execution, id="a", **options)
    p.attempt("UpdateActivityExecutionOptions", **by_id, **options)


@scene
def unknown_workflow(p):
    calls_about(p, p.execution)
    p.attempt("ResetWorkflowExecution", workflow_execution=p.execution, workflow_task_finish_event_id=4)
    p.attempt("ResetWorkflowExecution", workflow_execution={}, workflow_task_finish_event_id=4)


@scene
def unknown_run(p):
    p.start()
    calls_about(p, p.execution | {"run_id": NO_RUN})


@scene
def ended_workflow(p):
    p.run(COMPLETE)
    calls_about(p, p.execution)


@scene
def no_workflow_id(p):
    calls_about(p, {})


# Histories


@scene
def history_pages(p):
    def page(method="GetWorkflowExecutionHistory", **fields):
        return p.until(lambda _: True, method, execution=p.execution, **fields)

    p.run()
    page(history_event_filter_type=CLOSE_EVENT, within=BRIEF)
    following = page(wait_new_event=True).next_page_token
    page(wait_new_event=True, next_page_token=following, within=BRIEF)
    waiting = page(wait_new_event=True, history_event_filter_type=CLOSE_EVENT, within=BRIEF).next_page_token
    page("GetWorkflowExecutionHistoryReverse")
    p.start(workflow_id=f"{p.name}-other")
    other = {"workflow_id": f"{p.name}-other"}
    p.attempt("GetWorkflowExecutionHistory", execution=other, next_page_token=following)
    p.attempt("GetWorkflowExecutionHistory", execution=p.execution | {"run_id": NO_RUN}, next_page_token=following)
    for method in ("GetWorkflowExecutionHistory", "GetWorkflowExecutionHistoryReverse"):
        p.attempt(method, execution=p.execution, next_page_token=b"\xff\xff")
    p.terminate()
    page(wait_new_event=True, next_page_token=following)
    page(wait_new_event=True, history_event_filter_type=CLOSE_EVENT, next_page_token=waiting)


# Workflow tasks


@scene
def failing_workflow_task(p):
    def histories():
        for client in ("temporal-go", "temporal-cli", "temporal-ui"):
            p.call("GetWorkflowExecutionHistory", execution=p.execution, client=client)
            p.call("GetWorkflowExecutionHistoryReverse", execution=p.execution, client=client)
        p.describe()

    def fail(task):
        cause = "WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR"
        p.call("RespondWorkflowTaskFailed", task_token=task.task_token, cause=cause, failure=FAILURE)

    p.run()
    p.signal()
    fail(p.task())
    histories()
    task = p.task()
    histories()
    fail(task)
    task = p.task()
    p.attempt("QueryWorkflow", execution=p.execution, query={"query_type": "state"})
    p.attempt("UpdateWorkflowExecution", **update_request(p, "u"))
    p.complete(task, COMPLETE)
    p.history()


@scene
def workflow_task_timeout(p):
    p.start(workflow_task_timeout={"seconds": 1})
    task = p.task()
    p.history("workflow_task_timed_out")
    p.attempt("RespondWorkflowTaskCompleted", task_token=task.task_token)
    p.attempt("RespondWorkflowTaskFailed", task_token=task.task_token)


@scene
def refused_commands(p):
    wrong = {
        "BadScheduleActivityAttributes": p.schedule(start_to_close_timeout=None),
        "BadStartTimerAttributes": command("start_timer"),
        "BadCancelTimerAttributes": command("cancel_timer", timer_id="none"),
    }
    for words, one in wrong.items():
        p.start(workflow_id=f"{p.name}-{words}")
        p.attempt("RespondWorkflowTaskCompleted", words, task_token=p.task().task_token, commands=[one])
        p.history(workflow_id=f"{p.name}-{words}")
        p.terminate(workflow_execution={"workflow_id": f"{p.name}-{words}"})


@scene
def closing_under_signals(p):
    p.start()
    task = p.task()
    p.signal()
    p.attempt("RespondWorkflowTaskCompleted", "UnhandledCommand", task_token=task.task_token, commands=[COMPLETE])
    task = p.task()
    p.attempt("SignalWorkflowExecution", workflow_execution=p.execution, signal_name="go")
    p.complete(task, COMPLETE)


@scene
def wrong_tokens(p):
    methods = ["RespondWorkflowTaskCompleted", "RespondWorkflowTaskFailed", "RespondQueryTaskCompleted"]
    methods += ["RecordActivityTaskHeartbeat", *(f"RespondActivityTask{end}" for end in ("Completed", "Failed", "Canceled"))]
    for method in methods:
        p.attempt(method)
        p.attempt(method, task_token=b"\xff\xff")


@scene
def sticky_queue(p):
    queue = {"name": f"{p.name}-sticky", "kind": "TASK_QUEUE_KIND_STICKY", "normal_name": p.name}
    sticky = {"sticky_attributes": {"worker_task_queue": queue, "schedule_to_start_timeout": {"seconds": 120}}}
    p.start()
    answer = p.complete(p.task(), return_new_workflow_task=True, force_create_new_workflow_task=True, **sticky)
    p.complete(answer.workflow_task, **sticky)

    def through_sticky_queue(action):
        """Servers use the queue only while a worker polls it."""
        poll = p.begin("PollWorkflowTaskQueue", task_queue=queue)
        p.until(lambda found: found.pollers, "DescribeTaskQueue", task_queue=queue)
        return action(), poll.response()

    _, task = through_sticky_queue(p.signal)
    p.complete(task, **sticky)
    query, task = through_sticky_queue(lambda: p.begin("QueryWorkflow", execution=p.execution, query={"query_type": "state"}))
    p.call("RespondQueryTaskCompleted", task_token=task.task_token, completed_type="QUERY_RESULT_TYPE_ANSWERED")
    query.response()
    p.call("ResetStickyTaskQueue", execution=p.execution)
    p.signal()
    p.task()


@scene
def timers(p):
    long = command("start_timer", timer_id="long", start_to_fire_timeout=LONG) | {"user_metadata": SUMMARY}
    p.run(long, command("start_timer", timer_id="short", start_to_fire_timeout=SHORT), command("record_marker", marker_name="m"))
    p.complete(p.task(), command("cancel_timer", timer_id="long"), COMPLETE)
    p.history()


# Activities


@scene
def activity_by_token(p):
    p.run(p.schedule())
    p.describe()
    token = p.activity_task().task_token
    p.describe()
    p.call("RecordActivityTaskHeartbeat", task_token=token, details=payloads(1))
    p.describe()
    p.attempt("RespondActivityTaskCanceled", task_token=token)
    p.call("RespondActivityTaskCompleted", task_token=token)
    for method in ("RecordActivityTaskHeartbeat", "RespondActivityTaskCompleted", "RespondActivityTaskCanceled"):
        p.attempt(method, task_token=token)
    p.attempt("RespondActivityTaskFailed", task_token=token, failure=FAILURE)
    p.task()


@scene
def activity_with_retries(p):
    options = {"input": payloads(1), "header": HEADER, "heartbeat_timeout": LONG, "schedule_to_close_timeout": LONG}
    p.run(p.schedule(retry_policy=RETRIES, priority={"priority_key": 2}, **options) | {"user_metadata": SUMMARY})
    p.call(
        "RespondActivityTaskFailed", task_token=p.activity_task().task_token, failure=FAILURE, last_heartbeat_details=payloads(2)
    )
    p.activity_task()
    p.describe()
    p.call("RecordActivityTaskHeartbeatById", **p.execution, activity_id="a", details=payloads(3))
    p.call("RespondActivityTaskFailedById", **p.execution, activity_id="a", failure=FAILURE)
    p.task()


@scene
def activity_between_attempts(p):
    p.run(p.schedule(retry_policy={"initial_interval": LONG}))
    p.call("RespondActivityTaskFailed", task_token=p.activity_task().task_token, failure=FAILURE)
    p.describe()
    p.terminate()
    p.describe()


@scene
def activity_with_too_large_result(p):
    p.run(p.schedule("a"))
    p.attempt("RespondActivityTaskCompleted", task_token=p.activity_task().task_token, result=payloads("x" * 2_200_000))
    p.complete(p.task(), p.schedule("b"))
    p.attempt("RecordActivityTaskHeartbeat", task_token=p.activity_task().task_token, details=payloads("x" * 2_200_000))
    p.complete(p.task(), p.schedule("c"))
    failure = {"message": "x" * 2_200_000, "application_failure_info": {"non_retryable": True}}
    p.attempt("RespondActivityTaskFailed", task_token=p.activity_task().task_token, failure=failure)
    p.history()


@scene
def canceled_activities(p):
    p.run(p.schedule("a"))
    for name in ("a", "b"):
        token = p.activity_task().task_token
        p.signal()
        task = p.task()
        scheduled = [
            event.event_id for event in task.history.events if event.HasField("activity_task_scheduled_event_attributes")
        ]
        p.complete(task, command("request_cancel_activity_task", scheduled_event_id=scheduled[-1]))
        p.call("RecordActivityTaskHeartbeat", task_token=token)
        p.describe()
        if name == "a":
            p.call("RespondActivityTaskCanceled", task_token=token, details=payloads(1))
            p.complete(p.task(), p.schedule("b"))
    p.call("RespondActivityTaskCanceledById", **p.execution, activity_id="b")
    p.complete(p.task(), p.schedule("c"))
    p.call("RespondActivityTaskCompletedById", **p.execution, activity_id="c", result=payloads(1))
    p.task()


@scene
def activity_timeouts(p):
    p.run(p.schedule("a", task_queue={"name": "nobody"}, schedule_to_start_timeout=SHORT))
    p.complete(p.task(), p.schedule("b", start_to_close_timeout=SHORT, schedule_to_close_timeout=LONG, retry_policy=RETRIES))
    p.activity_task()
    p.activity_task()
    p.task()


@scene
def eager_activity(p):
    p.run(p.schedule(request_eager_execution=True))


@scene
def operated_activity(p):
    by_id = p.execution | {"activity_id": "a"}
    options = {"activity_options": {"heartbeat_timeout": LONG}, "update_mask": {"paths": ["heartbeat_timeout"]}}
    p.run(p.schedule())
    p.call("PauseActivity", execution=p.execution, id="a", reason="look")
    p.describe()
    p.call("UpdateActivityOptions", execution=p.execution, id="a", **options)
    p.call("UnpauseActivity", execution=p.execution, id="a")
    p.call("ResetActivity", execution=p.execution, id="a")
    p.attempt("PauseActivity", execution=p.execution, id="other")
    token = p.activity_task().task_token
    p.call("PauseActivityExecution", **by_id, reason="look")
    p.call("RecordActivityTaskHeartbeat", task_token=token)
    p.describe()
    p.call("UnpauseActivityExecution", **by_id)
    p.call("UpdateActivityExecutionOptions", **by_id, **options)
    p.call("ResetActivityExecution", **by_id)
    p.attempt("RecordActivityTaskHeartbeat", task_token=token)


# Children and other workflows


def child(p, name, **fields):
    usual = {"workflow_id": f"{p.name}-{name}", "workflow_type": {"name": "Part"}, "task_queue": {"name": f"{p.name}-{name}"}}
    return command("start_child_workflow_execution", **usual | {"workflow_task_timeout": {"seconds": 120}} | fields)


@scene
def children(p):
    ends = {
        "completed": command("complete_workflow_execution", result=payloads(1)),
        "failed": command("fail_workflow_execution", failure=FAILURE),
        "canceled": command("cancel_workflow_execution"),
        "terminated": None,
    }
    p.start()
    for name, end in ends.items():
        execution = {"workflow_id": f"{p.name}-{name}"}
        options = {"header": HEADER, "memo": MEMO, "search_attributes": ATTRIBUTES, "input": payloads(1)}
        p.complete(p.task(), child(p, name, **options if name == "failed" else {}))
        p.complete(p.task())
        task = p.task({"name": f"{p.name}-{name}"})
        p.describe()
        p.describe(**execution)
        if end:
            p.complete(task, end)
        else:
            p.terminate(workflow_execution=execution)
    p.complete(p.task(), child(p, "completed", workflow_id_reuse_policy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE"))
    p.task()
    p.until(
        lambda page: page.executions,
        "ListWorkflowExecutions",
        query=f"TaskQueue = '{p.name}-failed' AND ExecutionStatus = 'Failed'",
    )


@scene
def child_that_times_out(p):
    p.run(child(p, "slow", workflow_run_timeout={"seconds": 1}))
    p.history("child_workflow_execution_timed_out")


@scene
def other_workflows(p):
    other = f"{p.name}-other"
    p.start(workflow_id=other, task_queue={"name": other})
    p.start()
    for target in (other, "nobody"):
        p.complete(p.task(), command("signal_external_workflow_execution", execution={"workflow_id": target}, signal_name="go"))
        p.complete(p.task(), command("request_cancel_external_workflow_execution", workflow_id=target))
    p.task()
    p.history(workflow_id=other)


# Queries


@scene
def queries(p):
    def ask(query, **answer):
        call = p.begin("QueryWorkflow", execution=p.execution, query={"query_type": "state"} | query)
        p.call("RespondQueryTaskCompleted", task_token=p.task().task_token, **answer)
        call.outcome(answer.get("error_message", ""))

    p.run()
    ask({}, completed_type="QUERY_RESULT_TYPE_ANSWERED")
    ask({"query_args": payloads(1), "header": HEADER}, completed_type="QUERY_RESULT_TYPE_ANSWERED", query_result=payloads(2))
    ask({}, completed_type="QUERY_RESULT_TYPE_FAILED", error_message="unknown query", failure=FAILURE)
    ask({}, completed_type="QUERY_RESULT_TYPE_FAILED", error_message="unknown query")
    ask({}, completed_type="QUERY_RESULT_TYPE_ANSWERED", query_result=payloads("x" * 2_200_000))
    p.attempt("QueryWorkflow", execution=p.execution)
    p.attempt("QueryWorkflow", execution=p.execution, query={})
    p.terminate()
    ask({}, completed_type="QUERY_RESULT_TYPE_ANSWERED", query_result=payloads(2))


# Updates


def stage(name):
    return {"lifecycle_stage": f"UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_{name}"}


def update_request(p, update_id, until="ACCEPTED", **fields):
    request = {"meta": {"update_id": update_id, "identity": "player"}, "input": {"name": "add"}}
    return {"workflow_execution": p.execution, "wait_policy": stage(until), "request": request} | fields


def update_messages(task, *kinds):
    """The arguments with which a worker accepts, rejects or answers the update of the task."""
    (asked,) = task.messages
    request = updates.Request()
    asked.body.Unpack(request)
    bodies = {
        "accept": updates.Acceptance(
            accepted_request_message_id=asked.id, accepted_request_sequencing_event_id=asked.event_id, accepted_request=request
        ),
        "reject": updates.Rejection(rejected_request_message_id=asked.id, rejected_request=request, failure=FAILURE),
        "answer": updates.Response(meta=request.meta, outcome={"success": payloads(1)}),
        "answer nothing": updates.Response(meta=request.meta, outcome={"success": {}}),
    }
    return [{"id": kind, "protocol_instance_id": asked.protocol_instance_id, "body": packed(bodies[kind])} for kind in kinds]


def answer_update(p, task, messages):
    commands = [command("protocol_message", message_id=one["id"]) for one in messages if one["id"] != "reject"]
    return p.complete(task, *commands, messages=messages)


@scene
def update_stages(p):
    reference = {"workflow_execution": p.execution, "update_id": "u"}
    p.run()
    call = p.begin("UpdateWorkflowExecution", **update_request(p, "u"))
    first = p.task()
    p.call("PollWorkflowExecutionUpdate", update_ref=reference)
    answer_update(p, first, update_messages(first, "accept"))
    call.response()
    p.call("PollWorkflowExecutionUpdate", update_ref=reference, wait_policy=stage("ACCEPTED"))
    p.signal()
    answer_update(p, p.task(), update_messages(first, "answer"))
    p.call("PollWorkflowExecutionUpdate", update_ref=reference, wait_policy=stage("COMPLETED"))
    p.call("UpdateWorkflowExecution", **update_request(p, "u"))
    for name, kinds in {"rejected": ["reject"], "empty": ["accept", "answer nothing"], "open": ["accept"]}.items():
        call = p.begin("UpdateWorkflowExecution", **update_request(p, name))
        task = p.task()
        answer_update(p, task, update_messages(task, *kinds))
        call.response()
    p.attempt("PollWorkflowExecutionUpdate", update_ref=reference | {"update_id": "unknown"})
    call = p.begin("UpdateWorkflowExecution", **update_request(p, "late"))
    p.complete(p.task(), COMPLETE)
    call.outcome()
    p.attempt("PollWorkflowExecutionUpdate", update_ref=reference | {"update_id": "open"}, wait_policy=stage("COMPLETED"))
    p.history()


@scene
def refused_updates(p):
    p.run()
    p.attempt("UpdateWorkflowExecution", **update_request(p, "u", request=None))
    p.attempt("UpdateWorkflowExecution", **update_request(p, "u", request={"meta": {"update_id": "u"}}))
    p.attempt("UpdateWorkflowExecution", **update_request(p, "u", first_execution_run_id=NO_RUN))
    p.attempt("UpdateWorkflowExecution", **update_request(p, "u", until="ADMITTED"))
    p.attempt("PollWorkflowExecutionUpdate")


@scene
def update_with_start(p):
    def operations(update=None, **start):
        usual = {"namespace": "default", "workflow_id_conflict_policy": "WORKFLOW_ID_CONFLICT_POLICY_FAIL"}
        update = {"namespace": "default"} | (update or update_request(p, "u"))
        return [{"start_workflow": p.start_request(**usual | start)}, {"update_workflow": update}]

    p.attempt("ExecuteMultiOperation", operations=operations()[:1])
    p.attempt("ExecuteMultiOperation", operations=operations(workflow_type=None))
    p.attempt("ExecuteMultiOperation", operations=operations(cron_schedule="@daily"))
    p.attempt("ExecuteMultiOperation", operations=operations(update_request(p, "u", request=None)))
    call = p.begin("ExecuteMultiOperation", operations=operations())
    task = p.task()
    answer_update(p, task, update_messages(task, "accept", "answer"))
    call.response()
    p.attempt("ExecuteMultiOperation", operations=operations(update_request(p, "second")))
    existing = operations(update_request(p, "third"), workflow_id_conflict_policy="WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING")
    call = p.begin("ExecuteMultiOperation", operations=existing)
    task = p.task()
    answer_update(p, task, update_messages(task, "reject"))
    call.response()
