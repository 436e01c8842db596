"""What `raftoral import` takes for a sign of a worker on its source."""

import grpc
import pytest
from temporalio.api.common.v1 import GrpcStatus
from temporalio.api.errordetails.v1 import QueryFailedFailure

from migration.moved_runs import status
from support.grpc_proxy import Proxy
from support.nodes import wait_for
from support.temporal_player import packed


@pytest.mark.parametrize("answer", ["rejected", "forbidden", "failed by a worker"])
def test_only_the_answer_of_a_worker_delays_the_switch(move, answer):
    def hook(call):
        if call.method != "QueryWorkflow":
            return
        if answer == "rejected":
            move.there().call("PauseWorkflowExecution", workflow_id="order")
            return
        if lives:
            details = GrpcStatus(code=3, details=[packed(QueryFailedFailure())])
            call.context.set_trailing_metadata([("grpc-status-details-bin", details.SerializeToString())])
        call.fail(grpc.StatusCode.INVALID_ARGUMENT)

    lives = answer == "failed by a worker"
    move.there().run()
    move.until_listed(1)
    with Proxy(move.source, hook) as proxy:
        move.source = proxy.address
        program = move.launch("--yes")
        wait_for("a decision", lambda: "workers to stop" in program.err.text or "Phase release" in program.err.text)
        assert status(move.there()) == ("running" if lives else "terminated") and "QueryWorkflow" in proxy.methods
