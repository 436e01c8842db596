"""The role `application` does what an app needs, and nothing that is an operator's."""

import hashlib

import grpc
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

from access.tenant_sweep import Tenant, all_methods
from access.tokens import access_flags
from support.nodes import PATIENCE
from support.temporal_player import Player

ALLOWED = """StartWorkflow StartWorkflowExecution SignalWithStartWorkflowExecution SignalWorkflow SignalWorkflowExecution UpdateWorkflow
    UpdateWorkflowExecution PollWorkflowExecutionUpdate ExecuteMultiOperation CancelWorkflow RequestCancelWorkflowExecution
    DescribeWorkflowExecution ListWorkflowExecutions GetPausedSteps CreateSchedule UpdateSchedule PatchSchedule DeleteSchedule CreateLimit
    CreateRate Declare"""
REFUSED = """AnswerStep StartBatchAnswer UnpauseActivity ResetActivity ResetWorkflowExecution RepairRun DeleteWorkflow DeleteWorkflowExecution
    TerminateWorkflowExecution StartBatchOperation StartBatchRepair SetLimit LiftOverride UpdateTaskQueueConfig PollActivityTaskQueue UpdateNamespace"""


def test_it_starts_and_declares_but_changes_nothing_that_an_operator_has_set(processes):
    flags = access_flags(processes.directory)
    with (processes.directory / "access").open("a") as file:
        file.write(f"\ntoken app sha256:{hashlib.sha256(b'secret-of-app').hexdigest()} application:default\n")
    node = processes.node("--bootstrap", *flags).wait_until_running()
    app, operator = Tenant(node, "secret-of-app"), Tenant(node, "secret-of-deploy")
    player = Player(app.channel, "order")
    player.start()
    assert player.attempt("ListWorkflowExecutions", namespace="bank").code == grpc.StatusCode.PERMISSION_DENIED

    methods = {method.name: method for method in all_methods()}
    for name in ALLOWED.split() + REFUSED.split():
        code, message = app.by_grpc(methods[name], next(methods[name].requests({}, "default")))
        assert (code == "PERMISSION_DENIED") == (name in REFUSED.split()), (name, code, message)

    def declare(count):
        service = rpc.WorkflowServiceStub(app.channel)
        service.CreateLimit(pb.CreateLimitRequest(limit={"workflow_type": "Order", "count": count}), timeout=PATIENCE)
        service.CreateRate(pb.CreateRateRequest(task_queue="order", tasks_per_second=count), timeout=PATIENCE)
        limits = service.ListLimits(pb.ListLimitsRequest(), timeout=PATIENCE).limits
        queue = player.call("DescribeTaskQueue", task_queue=player.queue, task_queue_type="TASK_QUEUE_TYPE_ACTIVITY", report_config=True)
        return [usage.limit.count for usage in limits], queue.config.queue_rate_limit.rate_limit.requests_per_second

    assert declare(5) == ([5], 5)
    limit = pb.SetLimitRequest(limit={"workflow_type": "Order", "count": 2})
    rpc.WorkflowServiceStub(operator.channel).SetLimit(limit, timeout=PATIENCE)
    assert declare(9) == ([2], 5)
