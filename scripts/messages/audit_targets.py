"""The only fields of requests and answers that the audit log shows. They name things, and none holds a payload or a secret."""

from __future__ import annotations

from descriptors import BYTES, MESSAGE, Message

# For each key of a line's `target`, the paths that it has in requests. `Message:path` is only for messages whose name ends so.
REQUEST = {
    "namespace": "namespace",
    "namespaceId": "namespace_id",
    "workflowId": "workflow_id workflow_execution.workflow_id execution.workflow_id operations.start_workflow.workflow_id",
    "runId": "run_uuid run_id run workflow_execution.run_id execution.run_id",
    "firstRunId": "first_execution_run_id",
    "workflowType": "workflow_type workflow_type.name operations.start_workflow.workflow_type.name limit.workflow_type",
    "signal": "signal_name signal_operation.signal SignalWorkflowRequest:name",
    "update": "UpdateWorkflowRequest:name",
    "updateId": "request.meta.update_id operations.update_workflow.request.meta.update_id",
    "activityId": "activity_id ActivityRequest:id ActivityOptionsRequest:id",
    "activityType": "activity_type.name ActivityRequest:type ActivityOptionsRequest:type",
    "answer": "AnswerStepRequest:answer StartBatchAnswerRequest:answer",
    "operationId": "operation_id",
    "scheduleId": "schedule_id",
    "jobId": "job_id",
    "taskQueue": "task_queue task_queue.name",
    "deployment": "deployment_name deployment_version.deployment_name",
    "buildId": "build_id deployment_version.build_id",
    "version": "VersionRequest:version VersionMetadataRequest:version",
    "endpoint": "endpoint spec.name",
    "endpointId": "NexusEndpointRequest:id",
    "searchAttributes": "AddSearchAttributesRequest:search_attributes.key RemoveSearchAttributesRequest:search_attributes",
    "key": "key",
    "nodeId": "node_id",
    "groupId": "group_id",
}
# What the node has chosen or looked up, when the request does not name it.
ANSWER = {
    "namespace": "deleted_namespace",
    "workflowId": "workflow_id",
    "runId": "run_uuid run_id responses.start_workflow.run_id",
    "endpointId": "endpoint.id",
}


def numbers(message: Message, path: list[str], messages: dict[str, Message]) -> list[int]:
    """The numbers of the fields along the path. Empty unless it ends in a text or a number."""
    field = next((field for field in message.fields if field.name == path[0]), None)
    if field is None or field.type == BYTES or (field.type == MESSAGE) != (len(path) > 1):
        return []
    if field.type != MESSAGE:
        return [field.number]
    rest = numbers(messages[field.type_name], path[1:], messages)
    return [field.number, *rest] if rest else []


def targets(name: str, shown: dict[str, str], messages: dict[str, Message]) -> str:
    """As `Method.target` has them."""
    found = []
    for key, places in shown.items():
        for place in places.split():
            owner, _, path = place.rpartition(":")
            if name.endswith(owner) and (way := numbers(messages[name], path.split("."), messages)):
                found.append(f"{key}={'.'.join(map(str, way))}")
    return " ".join(found)
