"""The stories of test_everything.py. Each has a known outcome, whatever happens to the nodes, and leaves nothing running."""

import asyncio
import itertools

from temporalio.client import WorkflowExecutionStatus

from compatibility.recorded_run import payload, payloads, span
from faults.everything_calls import Code, eventually, unique

SKIP, BUFFER_ONE, BUFFER_ALL, TERMINATE_OTHER, ALLOW_ALL = 1, 2, 3, 5, 6


def same(seen, right):
    assert seen == right, f"{seen} instead of {right}"


async def family(calls, name):
    await calls.start("Family", name, {"children": [1, 2], "far": 50, "large": calls.chance.random() < 0.5, "continues": True})
    await calls.send(name, "add", 1001)
    update = {"meta": {"update_id": "u"}, "input": {"name": "put", "args": payloads(1002)}}

    async def updated():
        answer = await calls.call(
            "UpdateWorkflowExecution",
            [Code.FAILED_PRECONDITION],
            workflow_execution={"workflow_id": name},
            request=update,
            wait_policy={"lifecycle_stage": 3},
        )
        return answer and answer.outcome.success.payloads

    same((await eventually(updated, "an update"))[0].data, b"-1002")
    await calls.send(name, "release")
    await eventually(lambda: calls.rows(f"WorkflowId = '{name}' AND ExecutionStatus = 'ContinuedAsNew'"), "the next run")
    await calls.send(name, "add", 1003)
    await calls.send(name, "release")
    same(await calls.result(name), [4, 8, 100, 1001, 1002, 1003])


async def reset_with_open_work(calls, name):
    """Children and an operation from before the reset point report to the new run, once."""
    await calls.start("Family", name, {"children": [3, 4], "far": 60, "large": calls.chance.random() < 0.5})

    async def has_begun():
        history = await calls.events(name)
        started = [event.event_id for event in history if event.HasField("child_workflow_execution_started_event_attributes")]
        return len(started) == 2 and [
            event.event_id
            for event in history
            if event.event_id > started[1] and event.HasField("workflow_task_completed_event_attributes")
        ]

    point = (await eventually(has_begun, "two children"))[0]
    await calls.send(name, "add", 1001)
    await calls.call(
        "ResetWorkflowExecution",
        workflow_execution={"workflow_id": name},
        workflow_task_finish_event_id=point,
        request_id=unique(),
        reason="r",
    )
    await calls.send(name, "release")
    same(await calls.result(name), [12, 16, 120, 1001])
    same(len(await calls.rows(f"WorkflowId STARTS_WITH '{name}-'")), 2)


async def pause(calls, name):
    await calls.start("Family", name, {"children": [5], "far": 70})
    await calls.call("PauseWorkflowExecution", workflow_id=name, request_id=unique())
    await calls.send(name, "add", 1001)
    await calls.send(name, "release")
    await asyncio.sleep(3)
    same(len(await calls.rows(f"WorkflowId = '{name}' AND ExecutionStatus = 'Paused'")), 1)
    await calls.call("UnpauseWorkflowExecution", workflow_id=name, request_id=unique())
    same(await calls.result(name), [20, 140, 1001])


async def pinned(calls, name):
    await calls.start("Pinned", name, [], queue="versioned")
    await asyncio.sleep(1)
    await calls.call("SetWorkerDeploymentCurrentVersion", deployment_name="d", build_id=calls.chance.choice("12"))
    builds = await calls.result(name)
    same(builds, [builds[0]] * 3)


async def schedule(calls, name):
    policy, day = calls.chance.choice([SKIP, BUFFER_ONE, BUFFER_ALL, TERMINATE_OTHER, ALLOW_ALL]), 1_700_000_000 // 3600 * 3600
    action = {
        "workflow_id": name,
        "workflow_type": {"name": "Tick"},
        "task_queue": {"name": "main"},
        "workflow_task_timeout": span(5),
    }
    await calls.call(
        "CreateSchedule",
        schedule_id=name,
        request_id=unique(),
        schedule={
            "spec": {"interval": [{"interval": span(2)}], "timezone_name": "Europe/Berlin"},
            "action": {"start_workflow": action},
            "policies": {"overlap_policy": policy},
            "state": {"limited_actions": True, "remaining_actions": 3},
        },
    )
    await calls.call(
        "PatchSchedule",
        schedule_id=name,
        request_id=unique(),
        patch={
            "backfill_request": [
                {"start_time": {"seconds": day - 1}, "end_time": {"seconds": day + 3}, "overlap_policy": ALLOW_ALL}
            ]
        },
    )

    async def is_done():
        return (await calls.call("DescribeSchedule", schedule_id=name)).info.action_count >= 5 and not await calls.rows(
            f"TemporalScheduledById = '{name}' AND CloseTime IS NULL"
        )

    await eventually(is_done, "a schedule")
    runs = await calls.rows(f"TemporalScheduledById = '{name}'")
    same((len(runs), len({run.execution.workflow_id for run in runs})), (5, 5))
    timely = sorted(
        (run.start_time.ToNanoseconds(), run.close_time.ToNanoseconds())
        for run in runs
        if "-2023-" not in run.execution.workflow_id
    )
    assert policy == ALLOW_ALL or all(one[1] <= other[0] for one, other in itertools.pairwise(timely)), (
        f"runs overlap under the policy {policy}"
    )
    assert policy == TERMINATE_OTHER or all(run.status == WorkflowExecutionStatus.COMPLETED for run in runs), (
        "a run has not completed"
    )
    await calls.call("DeleteSchedule", [Code.NOT_FOUND], schedule_id=name)


async def batches(calls, name):
    names, query = [f"{name}-{n}" for n in range(5)], f"WorkflowId STARTS_WITH '{name}-'"
    for member in names:
        await calls.start("Family", member, {"large": member == names[0]})
    for member in names:
        await eventually(lambda member=member: calls.events(member, "workflow_task_completed"), "a first task")
    same(await calls.job(query, signal_operation={"signal": "add", "input": payloads(7)}), (5, 0))
    same(await calls.job(query, reset_operation={"options": {"first_workflow_task": {}}}), (5, 0))
    same(await calls.job(query, signal_operation={"signal": "release", "input": payloads(0)}), (5, 0))
    same([await calls.result(member) for member in names], [[7]] * 5)
    same(await calls.job(query, deletion_operation={}), (10, 0))
    same(len(await calls.rows(query)), 0)


async def standalone(calls, name):
    await calls.call(
        "StartActivityExecution",
        activity_id=name,
        request_id=unique(),
        activity_type={"name": "double"},
        task_queue={"name": "narrow"},
        input=payloads(21),
        start_to_close_timeout=span(8),
        start_delay=span(1),
    )
    await calls.call(
        "StartNexusOperationExecution",
        operation_id=name,
        request_id=unique(),
        endpoint="far",
        service="Service",
        operation="double",
        input=payload({"number": 4, "seconds": 1}),
    )

    async def outcomes():
        one = (await calls.call("DescribeActivityExecution", activity_id=name, include_outcome=True)).outcome.result.payloads
        other = (await calls.call("DescribeNexusOperationExecution", operation_id=name, include_outcome=True)).result.data
        return one and other and (one[0].data, other)

    same(await eventually(outcomes, "an activity and an operation"), (b"42", b"8"))
    await calls.call("DeleteActivityExecution", [Code.NOT_FOUND], activity_id=name)


async def deletion(calls, name):
    """A deleted parent takes its children along, and its name is free."""
    await calls.start("Family", name, {"children": [6, 7, 8]})
    await eventually(lambda: calls.events(name, "child_workflow_execution_started"), "a child")
    await calls.call("DeleteWorkflowExecution", [Code.NOT_FOUND], workflow_execution={"workflow_id": name})

    async def is_gone():
        return not await calls.rows(f"WorkflowId = '{name}' OR WorkflowId STARTS_WITH '{name}-' AND CloseTime IS NULL")

    await eventually(is_gone, "the deletion")
    await calls.start("Family", name, {})
    await calls.send(name, "release")
    same(await calls.result(name), [])


async def expiry(calls, name):
    """In `far` ended runs stay for 40 s."""
    await calls.start("Handler", name, {"number": 1, "seconds": 0.1}, namespace="far")
    await eventually(
        lambda: calls.rows(f"WorkflowId = '{name}' AND ExecutionStatus = 'ContinuedAsNew'", namespace="far"), "a first end"
    )

    async def is_gone():
        return not await calls.rows(f"WorkflowId = '{name}'", namespace="far")

    await eventually(is_gone, "the expiry")
    await calls.start("Handler", name, {"number": 2, "seconds": 0.1}, namespace="far")
    same(await calls.result(name, namespace="far"), 4)


async def namespace(calls, name):
    """A namespace that takes the name of a deleted one has nothing of it."""
    for _ in range(2):
        await calls.call(
            "RegisterNamespace", [Code.ALREADY_EXISTS], namespace=name, workflow_execution_retention_period=span(3600)
        )
        same(
            (len(await calls.rows("", namespace=name)), len((await calls.call("ListSchedules", namespace=name)).schedules)),
            (0, 0),
        )
        await calls.call(
            "UpdateTaskQueueConfig",
            namespace=name,
            task_queue="main",
            task_queue_type=2,
            update_queue_rate_limit={"rate_limit": {"requests_per_second": 1}},
        )
        for number in range(4):
            assert (await calls.start("Family", f"w{number}", {}, namespace=name, workflow_run_timeout=span(600))).started
        await calls.call(
            "CreateSchedule",
            namespace=name,
            schedule_id="s",
            request_id=unique(),
            schedule={
                "spec": {"interval": [{"interval": span(1)}]},
                "action": {
                    "start_workflow": {"workflow_id": "s", "workflow_type": {"name": "Tick"}, "task_queue": {"name": "main"}}
                },
                "policies": {"overlap_policy": TERMINATE_OTHER},
            },
        )
        await asyncio.sleep(3)
        await calls.call("DeleteNamespace", [Code.NOT_FOUND], namespace=name)


STORIES = [family, reset_with_open_work, pinned, schedule] * 2 + [pause, batches, standalone, deletion, expiry, namespace]
