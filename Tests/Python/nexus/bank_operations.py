"""Nexus operations whose handler is a workflow in the namespace `bank`."""

import grpc
from temporalio.api.enums.v1 import CallbackState

from nexus.nexus_player import NexusPlayer
from support.nodes import wait_for
from support.temporal_player import command, payloads

Code = grpc.StatusCode
RESULT = command("complete_workflow_execution", result=payloads("done"))
SUCCEEDED, FAILED = CallbackState.CALLBACK_STATE_SUCCEEDED, CallbackState.CALLBACK_STATE_FAILED


def connect(node, name):
    """Its handler is in the namespace `bank`."""
    p = NexusPlayer(node.channel, name, "bank")
    request = {"workflow_execution_retention_period": {"seconds": 86_400}} | p.there
    wait_for("the namespace", lambda: getattr(p.attempt("RegisterNamespace", **request), "code", None) in (None, Code.ALREADY_EXISTS))
    p.made = p.create_endpoint()
    return p


def start_async(p, operation=None, **fields):
    p.run(p.operation(**operation or {}))
    task = p.nexus_task()
    started = p.start_handler(task, **fields)
    p.accept(task)
    return started


def states(p):
    return [callback.state for callback in p.callbacks(lambda callback: callback.state in (SUCCEEDED, FAILED))]
