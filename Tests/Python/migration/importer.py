"""Imports made-up runs by raw calls of ImportService."""

import time
import uuid

import transfer_pb2 as pb
import transfer_pb2_grpc as rpc
from grpc import StatusCode
from temporalio.api.history.v1 import History
from temporalio.api.workflowservice.v1 import DescribeWorkflowExecutionResponse

from support.nodes import PATIENCE, failure, wait_for
from support.temporal_player import LONG, Player

DAY = 86_400_000
ENDED, HELD, PRESENT, REFUSED, RESOLVED = (
    pb.ImportOutcome.Value(f"IMPORT_OUTCOME_{name}") for name in ["ENDED", "HELD", "PRESENT", "REFUSED", "RESOLVED"]
)
BEGAN = int(time.time())


def made_run(name, *later, stage="FENCED", **start):
    """A run whose first task waits in the queue `order`, with further events."""
    run_id, queue = str(uuid.uuid4()), {"task_queue": {"name": "order"}, "attempt": 1}
    start |= {"workflow_type": {"name": "Order"}, "workflow_task_timeout": LONG, "first_execution_run_id": run_id}
    kinds = [
        ("workflow_execution_started", queue | start),
        ("workflow_task_scheduled", queue | {"start_to_close_timeout": LONG}),
        *later,
    ]
    events = [
        {
            "event_id": number,
            "event_time": {"seconds": BEGAN},
            "event_type": f"EVENT_TYPE_{kind.upper()}",
            f"{kind}_event_attributes": rest,
        }
        for number, (kind, rest) in enumerate(kinds, 1)
    ]
    ids = {"workflow_id": name, "run_id": run_id}
    described = DescribeWorkflowExecutionResponse(workflow_execution_info={"execution": ids}).SerializeToString()
    return pb.TransferredRun(
        **ids, history=History(events=events).SerializeToString(), description=described, stage=f"HOLD_STAGE_{stage}"
    )


class Importer:
    """An import into a new namespace."""

    def __init__(self, node, closes=True):
        self.node, self.namespace, self.epoch = node, f"shop-{uuid.uuid4().hex[:8]}", 0
        wait_for("protocol level 8", lambda: self.code("GetImport") == StatusCode.NOT_FOUND)
        self.player().call("RegisterNamespace", workflow_execution_retention_period={"seconds": 86400})
        self.epoch = self.call(
            "BeginImport", source="127.0.0.1:1", closes_namespace=closes, source_retention_milliseconds=3 * DAY
        ).epoch

    def player(self, name="order"):
        return Player(self.node.channel, name, self.namespace)

    def call(self, method, **fields):
        request = getattr(pb, f"{method}Request")(namespace=self.namespace, **fields)
        if hasattr(request, "epoch") and method != "BeginImport":
            request.epoch = self.epoch
        return getattr(rpc.ImportServiceStub(self.node.channel), method)(request, timeout=PATIENCE)

    def code(self, method, **fields):
        return failure(lambda: self.call(method, **fields)).code()

    def outcomes(self, method, *runs, **fields):
        return [result.outcome for result in self.call(method, runs=runs, **fields).results]

    def enter(self, *phases):
        for phase in phases:
            if phase in ("RELEASED", "UNDONE"):
                wait_for(phase, lambda phase=phase: self.call("GetImport").phase == pb.ImportPhase.Value(f"IMPORT_PHASE_{phase}"))
            else:
                self.call("UpdateImport", phase=f"IMPORT_PHASE_{phase}")

    def held(self, **fields):
        page = self.call("ListHeldRuns", **fields)
        return [*page.runs, *(self.held(**fields | {"page_token": page.next_page_token}) if page.next_page_token else [])]
