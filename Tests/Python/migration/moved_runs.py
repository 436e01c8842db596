"""Drives and inspects the runs of an import, on either side."""

import grpc
from temporalio.api.enums.v1 import WorkflowExecutionStatus

from support.temporal_player import command, payloads

END = command("complete_workflow_execution", result=payloads("done"))


def child(name, policy="terminate"):
    fields = {"workflow_type": {"name": "Child"}, "task_queue": {"name": name}, "workflow_task_timeout": {"seconds": 120}}
    policy = f"PARENT_CLOSE_POLICY_{policy.upper()}"
    return command("start_child_workflow_execution", workflow_id=name, parent_close_policy=policy, **fields)


def status(player, **run):
    return WorkflowExecutionStatus.Name(player.describe(**run).workflow_execution_info.status).split("STATUS_")[1].lower()


def kinds(player):
    return [event.WhichOneof("attributes").removesuffix("_event_attributes") for event in player.history().history.events]


def problems(report):
    return sorted((problem["kind"], problem["workflow_id"]) for problem in report["problems"])


def is_held(player):
    answer = player.attempt("SignalWorkflowExecution", workflow_execution=player.execution, signal_name="held?")
    return getattr(answer, "code", None) == grpc.StatusCode.UNAVAILABLE


def finish(player, *commands):
    player.complete(player.task(), *commands or [END])
