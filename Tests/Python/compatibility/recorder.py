"""Makes calls one after the other, and finds the entry of the log that each one has proposed."""

import base64
import sqlite3
import struct

import grpc
import raftoral_pb2 as pb
import steps_pb2
from temporalio.api.workflowservice.v1 import RespondWorkflowTaskCompletedResponse

from compatibility.releases import Caller
from support.wire_fields import decode

ENVELOPE = struct.Struct("<BqQQQ")
# The commands that a method proposes: names of `WorkflowCommand`, numbers of `ExecutionCommand`.
COMMANDS = {
    "Put": {"variable_put"}, "CompareAndSwap": {"variable_compare_and_swap"}, "Delete": {"variable_delete"},
    "StartWorkflow": {"start"}, "TerminateWorkflow": {"end", 4}, "SignalWorkflow": {2}, "CancelWorkflow": {3},
    "StartWorkflowExecution": {1}, "SignalWithStartWorkflowExecution": {1}, "ExecuteMultiOperation": {1},
    "SignalWorkflowExecution": {2}, "RequestCancelWorkflowExecution": {3}, "TerminateWorkflowExecution": {4},
    "PollWorkflowTaskQueue": {5}, "RespondWorkflowTaskCompleted": {7}, "RespondWorkflowTaskFailed": {8},
    "PollActivityTaskQueue": {9}, "RespondActivityTaskCompleted": {11}, "RespondActivityTaskCompletedById": {11},
    "RespondActivityTaskFailed": {11}, "RespondActivityTaskCanceled": {11}, "RecordActivityTaskHeartbeat": {12},
    "RecordActivityTaskHeartbeatById": {12},
    "AddSearchAttributes": {14}, "RemoveSearchAttributes": {14}, "UpdateWorkflowExecution": {15},
    "ResetWorkflowExecution": {16}, "PauseActivityExecution": {17}, "UnpauseActivityExecution": {18},
    "UnpauseActivity": {18}, "ResetActivityExecution": {19}, "ResetActivity": {19}, "UpdateActivityExecutionOptions": {20},
    "PauseActivity": {17}, "UpdateActivityOptions": {20},
    "ResetStickyTaskQueue": {24}, "RegisterNamespace": {27}, "UpdateNamespace": {28}, "DeprecateNamespace": {28},
    "DeleteNamespace": {29}, "DeleteWorkflowExecution": {30}, "CreateSchedule": {32}, "UpdateSchedule": {33}, "PatchSchedule": {34},
    "DeleteSchedule": {35}, "SetLimit": {40}, "UpdateTaskQueueConfig": {40}, "StartBatchOperation": {43}, "StopBatchOperation": {45},
    "UpdateWorkflowExecutionOptions": {61}, "StartActivityExecution": {70}, "RequestCancelActivityExecution": {71},
    "TerminateActivityExecution": {72}, "DeleteActivityExecution": {73}, "CreateNexusEndpoint": {80}, "DeleteNexusEndpoint": {81},
    "RespondNexusTaskCompleted": {82}, "PauseWorkflowExecution": {95}, "UnpauseWorkflowExecution": {96},
    "StartNexusOperationExecution": {110}, "RequestCancelNexusOperationExecution": {111},
    "TerminateNexusOperationExecution": {112}, "DeleteNexusOperationExecution": {113},
    "CreateLimit": {40}, "CreateRate": {40}, "StartBatchAnswer": {43}, "StartBatchDismissal": {43}, "StartBatchReset": {43},
    "AnswerStep": {500}, "DismissFailure": {520}, "FinishStep": {580}, "DeleteObject": {601}, "LiftOverride": {720},
    "CorrectObject": {780},
}
RESULT_FIELDS = (
    "run_id", "started", "revision", "swapped", "existed", "success", "reset_history_event_id", "cancel_requested",
    "activity_paused", "activity_reset",
)


def wire_field(number, data):
    """A field of up to 127 bytes, with a number of up to 2,047."""
    tag = number << 3 | 2
    return bytes([tag] if tag < 128 else [tag & 127 | 128, tag >> 7]) + bytes([len(data)]) + data


def token_text(task):
    fields = decode(task.task_token)
    return "/".join(str(fields[number][0]) for number in (1, 2, 3)) if fields else ""


def step_text(answer):
    # The answer has its tasks as bytes, under the numbers of this message.
    tasks = RespondWorkflowTaskCompletedResponse.FromString(answer.SerializeToString())
    if answer.is_decided:
        return " ".join(["decided", *map(token_text, tasks.activity_tasks)])
    return token_text(tasks.workflow_task) or "stored"


def result_fields(answer):
    """What the answer says about the result of its entry. Tests/Swift/MigrationsTests/ReleasedLogTests.swift has the same words."""
    if isinstance(answer, grpc.RpcError):
        return {"status": str(answer.code().value[0])}
    if isinstance(answer, steps_pb2.FinishStepResponse):
        return {"status": "0", "step": step_text(answer)}
    has = answer.DESCRIPTOR.fields_by_name
    fields = {name: str(getattr(answer, name)).lower() for name in RESULT_FIELDS if name in has}
    if "success" not in has:
        fields["status"] = "0"
    if answer.DESCRIPTOR.name == "TerminateWorkflowResponse":
        del fields["run_id"]
    if "task_token" in has:
        fields["task"] = token_text(answer)
    for name in set(has) & {"workflow_task", "eager_workflow_task"}:
        fields["task"] = token_text(getattr(answer, name))
    if "activity_tasks" in has:
        fields["activities"] = " ".join(map(token_text, answer.activity_tasks))
    return fields


def log_entries(folder, wanted_group=1):
    """The commands of a group by index, with their envelopes: `LogFormat` and `ProposalEnvelope`."""
    entries = {}
    for segment in sorted(folder.glob("*.log")):
        data, batch = segment.read_bytes(), 64
        while data[batch + 4:batch + 8] == b"BTCH":
            size, record_count = struct.unpack_from("<II", data, batch + 16)
            record = batch + 32
            for _ in range(record_count):
                length, kind, count, group, first = struct.unpack_from("<IB3xIQQ", data, record + 4)
                place = record + 32
                for index in range(first, first + count) if (kind, group) == (1, wanted_group) else ():
                    byte_count, entry_kind = struct.unpack_from("<IB", data, place + 8)
                    if byte_count and entry_kind == 0:
                        entries[index] = data[place + 16:place + 16 + byte_count]
                    place += 16 + byte_count
                record += length
            batch += (32 + size + 8 + 31) // 32 * 32
    return entries


def command_kind(entry):
    if other := {0: "mark", 1: "fence"}.get(entry[ENVELOPE.size]):
        return other
    command = pb.WorkflowCommand.FromString(entry[ENVELOPE.size:])
    return min(decode(command.execution.command)) if command.HasField("execution") else command.WhichOneof("command")


def bootstrap_entries(backup, level):
    """Entries that give an empty machine the state with which a bootstrap begins, as an upgrade from 0.1.0 does."""
    file = sqlite3.connect(backup)
    [(machine,)] = file.execute("SELECT machine FROM head")
    file.close()
    assert machine[0] < 128
    settings = pb.WorkflowCommand(settings={"settings": machine[1:1 + machine[0]]})
    adoption = pb.WorkflowCommand(execution={"command": wire_field(22, b"")})
    rules = pb.WorkflowCommand(execution={"command": wire_field(25, bytes([8, level]))})
    other_node = 1 << 40
    return [
        {"index": 1, "data": encoded(ENVELOPE.pack(1, 0, other_node, 1, sequence) + command.SerializeToString())}
        for sequence, command in enumerate([settings, adoption, rules], 1)
    ]


def encoded(data):
    return base64.b64encode(data).decode()


class Recorder:
    def __init__(self, node):
        self.connect(node)
        self.scenario = ""
        self._calls = []
        # Calls that the test makes after the replay, in this order.
        self.views = []

    def connect(self, node):
        self.node, self.caller = node, Caller(node)

    def call(self, service, method, /, proposes=None, **fields):
        """The answer, or the error."""
        before = self.node.group().last_index
        answer = self.caller.call(f"{service}.{method}", Caller.request(f"{service}.{method}", **fields))
        indexes = range(before + 1, self.node.group().last_index + 1)
        result = result_fields(answer)
        self._calls.append((f"{method} in {self.scenario}", indexes, COMMANDS[method] if proposes is None else proposes, result))
        print(self._calls[-1][0], f"{result!s:.150}", f"{answer.details():.100}" if isinstance(answer, grpc.RpcError) else "")
        return answer

    def indexes_of_last_call(self):
        return self._calls[-1][1]

    def ask(self, service, method, **fields):
        """A call that proposes nothing."""
        return self.caller.call(f"{service}.{method}", Caller.request(f"{service}.{method}", **fields))

    def view(self, about, service, method, **fields):
        """Notes a call for the record."""
        method = f"{service}.{method}"
        self.views.append({"about": about, "method": method, "request": encoded(Caller.request(method, **fields))})

    def entries(self, log_folder, first_index):
        """The entries from `first_index` on. A call has none if it was refused at once, or got a task of another entry."""
        log = log_entries(log_folder)
        entries = {index: {"index": index, "data": encoded(data)} for index, data in log.items() if index >= first_index}
        for call, indexes, commands, answer in self._calls:
            own = [index for index in indexes if index in log and command_kind(log[index]) in commands]
            # A busy node repeats a proposal under the same id. The first entry has the result.
            assert len({ENVELOPE.unpack_from(log[index])[2:] for index in own}) <= 1, (call, [log[index] for index in own])
            for index in own[:1]:
                entries[index].update(call=call, answer=answer)
        return list(entries.values())
