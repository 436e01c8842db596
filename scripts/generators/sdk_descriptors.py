"""Writes the descriptors of the messages that the SDKs use, as a FileDescriptorSet, to standard output.

usage: sdk_descriptors.py OWN

OWN has the descriptors of Raftoral's services. Temporal's come from the package `temporalio`, as in public_descriptors.py: the
node's own have bytes in the place of payloads.
"""

import importlib
import sys
from graphlib import TopologicalSorter
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool
from public_descriptors import needed_types, pruned
from request_table import Descriptor, message_type, service_files

METHODS = {
    "workflowservice": """
        GetSystemInfo StartWorkflowExecution SignalWithStartWorkflowExecution SignalWorkflowExecution QueryWorkflow
        RequestCancelWorkflowExecution TerminateWorkflowExecution DescribeWorkflowExecution GetWorkflowExecutionHistory
        UpdateWorkflowExecution PollWorkflowExecutionUpdate CreateSchedule DescribeSchedule UpdateSchedule ShutdownWorker
        PollWorkflowTaskQueue RespondWorkflowTaskCompleted RespondWorkflowTaskFailed RespondQueryTaskCompleted
        PollActivityTaskQueue RecordActivityTaskHeartbeat RespondActivityTaskCompleted RespondActivityTaskFailed
        RespondActivityTaskCanceled RegisterNamespace ListWorkflowExecutions CountWorkflowExecutions PatchSchedule
        DeleteSchedule ListSchedules DescribeTaskQueue UpdateTaskQueueConfig RecordWorkerHeartbeat GetWorkflowExecutionHistoryReverse""",
    "operatorservice": "DeleteNamespace",
    "testservice": "LockTimeSkipping UnlockTimeSkipping Sleep",
}
OWN_METHODS = """GetWorkerLimits Declare SetLimit ListLimits
    GetWaits GetTimeline GetPausedSteps AnswerStep FinishStep ReadObject ListObjects"""
# Raftoral's services do not import Temporal's API, so they declare these messages as bytes.
TEMPORAL_FIELDS = {
    "DeclareRequest.schedules": "CreateScheduleRequest",
    "FinishStepResponse.workflow_task": "PollWorkflowTaskQueueResponse",
    "FinishStepResponse.activity_tasks": "PollActivityTaskQueueResponse",
}


def roots() -> list[Descriptor]:
    service_files()
    importlib.import_module("temporalio.api.testservice.v1")
    names = [
        f"{package}.v1.{name}{kind}"
        for package, text in METHODS.items()
        for name in text.split()
        for kind in ("Request", "Response")
    ]
    names += [f"update.v1.{name}" for name in ("Request", "Acceptance", "Rejection", "Response")]
    # It has the fields of `google.rpc.Status`, the content of the trailer `grpc-status-details-bin`.
    names.append("common.v1.GrpcStatus")
    return [message_type(f"temporal.api.{name}") for name in names]


def error_info_file() -> descriptor_pb2.FileDescriptorProto:
    """`google.rpc.ErrorInfo`, which the package `temporalio` lacks."""
    file = descriptor_pb2.FileDescriptorProto(name="google/rpc/error_details.proto", package="google.rpc", syntax="proto3")
    info = file.message_type.add(name="ErrorInfo")
    entry = info.nested_type.add(name="MetadataEntry", options={"map_entry": True})
    for message, names in (info, ("reason", "domain")), (entry, ("key", "value")):
        for number, name in enumerate(names, 1):
            message.field.add(name=name, number=number, type="TYPE_STRING", label="LABEL_OPTIONAL")
    info.field.add(name="metadata", number=3, type="TYPE_MESSAGE", label="LABEL_REPEATED", type_name=".google.rpc.ErrorInfo.MetadataEntry")
    return file


def own_file(own: Path) -> descriptor_pb2.FileDescriptorProto:
    """The messages of Raftoral's own calls, merged into one file."""
    pool = descriptor_pool.DescriptorPool()
    files = [
        pool.AddSerializedFile(one.SerializeToString())
        for one in descriptor_pb2.FileDescriptorSet.FromString(own.read_bytes()).file
    ]
    names = [f"raftoral.{name}{kind}" for name in OWN_METHODS.split() for kind in ("Request", "Response")]
    names.append("raftoral.WorkerApp")
    types = set(needed_types([pool.FindMessageTypeByName(name) for name in names]))
    merged = descriptor_pb2.FileDescriptorProto(name="raftoral.proto", syntax="proto3")
    for file in files:
        merged.MergeFrom(pruned(file, types))
    merged.dependency.append("temporal/api/workflowservice/v1/request_response.proto")
    for message in merged.message_type:
        for field in message.field:
            if name := TEMPORAL_FIELDS.get(f"{message.name}.{field.name}"):
                field.type, field.type_name = field.TYPE_MESSAGE, f".temporal.api.workflowservice.v1.{name}"
    return merged


def descriptors(own: Path) -> descriptor_pb2.FileDescriptorSet:
    types = needed_types(roots())
    files = {one.file.name: one.file for one in types.values()}
    imports = {name: sorted({one.name for one in files[name].dependencies} & files.keys()) for name in sorted(files)}
    result = descriptor_pb2.FileDescriptorSet()
    for name in TopologicalSorter(imports).static_order():
        result.file.add(name=name, syntax="proto3", dependency=imports[name]).MergeFrom(pruned(files[name], set(types)))
    heartbeat = next(one for file in result.file for one in file.message_type if one.name == "WorkerHeartbeat")
    # The field of `WorkerHeartbeatExtension` in proto/workers.proto. As a message, it would make two files import each other.
    heartbeat.field.add(name="app", number=1000, type="TYPE_BYTES", label="LABEL_OPTIONAL")
    result.file.extend([own_file(own), error_info_file()])
    return result


if __name__ == "__main__":
    sys.stdout.buffer.write(descriptors(Path(sys.argv[1])).SerializeToString(deterministic=True))
