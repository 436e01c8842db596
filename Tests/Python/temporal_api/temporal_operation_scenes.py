"""The scene of Nexus operations without a workflow. temporal_scenes.py says what a scene is."""

from nexus.nexus_player import NexusPlayer
from support.temporal_player import LONG, payload
from temporal_api.temporal_scenes import ATTRIBUTES, SUMMARY, scene


@scene
def operations_without_a_workflow(player):
    p = NexusPlayer.of(player)
    p.create_endpoint()
    own, other = {"operation_id": p.name}, {"operation_id": "other"}
    start = {"endpoint": p.endpoint, "service": "Shop", "operation": "order", "input": payload("tea"), "schedule_to_close_timeout": LONG}
    # Temporal's server takes a moment to know a new endpoint.
    p.until(lambda _: True, "StartNexusOperationExecution", search_attributes=ATTRIBUTES, user_metadata=SUMMARY, **own, **start)
    p.attempt("StartNexusOperationExecution", **own, **start)
    p.attempt("StartNexusOperationExecution", **other, **start | {"endpoint": "none"})
    p.call("DescribeNexusOperationExecution", include_input=True, **own)
    NexusPlayer(p.channel, p.name).accept(NexusPlayer(p.channel, p.name).nexus_task())
    p.call("PollNexusOperationExecution", wait_stage="NEXUS_OPERATION_WAIT_STAGE_STARTED", **own)
    for verb in ("RequestCancel", "Terminate"):
        p.call(f"{verb}NexusOperationExecution", reason="r", **own)
        p.attempt(f"{verb}NexusOperationExecution", **own)
        p.attempt(f"{verb}NexusOperationExecution", **other)
    p.call("PollNexusOperationExecution", wait_stage="NEXUS_OPERATION_WAIT_STAGE_CLOSED", **own)
    p.call("DescribeNexusOperationExecution", include_outcome=True, **own)
    query = f"Endpoint = '{p.endpoint}' AND ExecutionStatus = 'Terminated'"
    p.until(lambda page: page.operations, "ListNexusOperationExecutions", query=query)
    p.call("CountNexusOperationExecutions", query=f"{query} GROUP BY ExecutionStatus")
    p.call("DeleteNexusOperationExecution", **own)
