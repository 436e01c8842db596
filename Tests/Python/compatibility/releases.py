"""What released programs have written (Tests/Releases), and how answers are compared with theirs."""

import base64
import gzip
import hashlib
import json
import pathlib
import re
import tarfile

import diagnosis_pb2
import grpc
import objects_pb2
import raftoral_pb2 as pb
import steps_pb2
from google.protobuf.message import Message
from temporalio.api.operatorservice import v1 as operators
from temporalio.api.workflowservice import v1 as workflows

from support.nodes import PATIENCE

RELEASES = pathlib.Path(__file__).resolve().parents[2] / "Releases"
TEMPORAL = "temporal.api.workflowservice.v1.WorkflowService"
OPERATOR = "temporal.api.operatorservice.v1.OperatorService"
SWIFT, VARIABLES, RAFT = "raftoral.WorkflowService", "raftoral.VariableService", "raftoral.RaftService"
STEPS, OBJECTS, REPAIRS = "raftoral.StepService", "raftoral.ObjectService", "raftoral.RepairService"
# The first protocol level with Temporal workflows.
TEMPORAL_LEVEL = 4
# The first one that is part of the replicated state.
RULES_LEVEL = 7

# Of a longer text or payload a record has the hash.
RECORDED_LENGTH_MAX = 200
# 0.2.0 counts the start delay into the duration. Each start of a node gives a running Swift workflow a new epoch. An entry
# that a new leader proposes for an old deadline counts as a transition, also if it finds nothing to do.
NOT_COMPARED = {"execution_duration", "epoch", "state_transition_count"}
# Up to 0.3.0 a description had these as empty messages when nobody had set them. Temporal's server leaves them out.
ABSENT_IF_EMPTY = re.compile(r"\.execution_config\.workflow_(execution|run)_timeout|\.pending_activities\[\d+](\.activity_options)?\.priority")
# Their absence says something about a run, so a later version may not add them.
NEVER_ADDED = {
    "cancel_requested", "cause", "checkpoints", "close_time", "found", "heartbeat_details", "last_failure",
    "last_heartbeat_details", "new_execution_run_id", "next_attempt_schedule_time", "outcome", "paused", "pending_activities",
    "pending_children", "pending_workflow_task", "stalled",
}


def read_json(path):
    return json.loads(gzip.decompress(path.read_bytes()))


def write_json(path, content):
    path.write_bytes(gzip.compress(json.dumps(content).encode(), mtime=0))


def unpack(path, directory):
    with tarfile.open(path) as archive:
        # The Python of Debian 12 has no filters.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(directory)


def message_types(method):
    """Of the request and of the answer."""
    service, name = method.rsplit(".", 1)
    if name == "SendMessage":
        return pb.RaftMessage, pb.MessageResponse
    module = {TEMPORAL: workflows, OPERATOR: operators, STEPS: steps_pb2, OBJECTS: objects_pb2, REPAIRS: diagnosis_pb2}.get(service, pb)
    return getattr(module, f"{name}Request"), getattr(module, f"{name}Response")


class Caller:
    """Calls any method of a node by its name, SERVICE.METHOD."""

    def __init__(self, node):
        self.channel = grpc.insecure_channel(node.address, options=[("grpc.max_receive_message_length", -1)])

    @staticmethod
    def request(method, **fields):
        request, _ = message_types(method)
        if "namespace" in request.DESCRIPTOR.fields_by_name:
            fields = {"namespace": "default", **fields}
        return request(**fields).SerializeToString()

    def call(self, method, request):
        """The answer, or the error."""
        try:
            answer = self.channel.unary_unary("/" + "/".join(method.rsplit(".", 1)))(request, timeout=PATIENCE)
        except grpc.RpcError as error:
            return error
        return message_types(method)[1].FromString(answer)

    def view(self, method, request):
        """The answer in the form of a record. A history has all its pages."""
        answer = self.call(method, request)
        if isinstance(answer, grpc.RpcError):
            return {"error": answer.code().name}
        while method.endswith("History") and answer.next_page_token:
            page = self.call(method, request + self.request(method, next_page_token=answer.next_page_token))
            answer.history.events.extend(page.history.events)
            answer.next_page_token = page.next_page_token
        return plain(answer)


def plain(value):
    """A message as JSON. Unlike protobuf's own mapping it takes times of any size."""
    if isinstance(value, Message):
        return {field.name: plain(content) for field, content in value.ListFields()}
    if isinstance(value, (str, bytes)) and len(value) > RECORDED_LENGTH_MAX:
        data = value.encode() if isinstance(value, str) else value
        return f"{len(data)} bytes with SHA-256 {hashlib.sha256(data).hexdigest()}"
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, (str, int, float)):
        return value
    if hasattr(value, "items"):
        return {key: plain(content) for key, content in sorted(value.items())}
    return [plain(element) for element in value]


def differences(new, old, path=""):
    """Where an answer differs from a recorded one. A later version may add fields, and change none."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() - NOT_COMPARED):
            yield from differences(new.get(name), old[name], f"{path}.{name}")
        for name in sorted((new.keys() - old.keys()) & NEVER_ADDED):
            if new[name]:
                yield f"{path}.{name} was absent, and is {new[name]!r:.200}"
    elif isinstance(old, list) and isinstance(new, list):
        if len(new) != len(old):
            yield f"{path} had {len(old)} elements, and has {len(new)}"
        for place, pair in enumerate(zip(new, old)):
            yield from differences(*pair, f"{path}[{place}]")
    elif new != old and not ((old, new) == ({}, None) and ABSENT_IF_EMPTY.fullmatch(path)):
        yield f"{path} was {old!r:.200}, and is {new!r:.200}"
