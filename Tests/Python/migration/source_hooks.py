"""Disturbs `raftoral import` at chosen calls to its source."""

import contextlib
import threading

import grpc

from support.grpc_proxy import Proxy
from support.nodes import PATIENCE

FENCE = "TerminateWorkflowExecution"


def is_fence(call, name="order"):
    return call.method == FENCE and call.request.workflow_execution.workflow_id == name


@contextlib.contextmanager
def proxied(move, hook=lambda call: None):
    """The command sees no pollers, so it does not spend 2 s on the players. `proxy.inner` is the hook."""

    def hide_pollers(call):
        return call.response() if call.method == "DescribeTaskQueue" else proxy.inner(call)

    with Proxy(move.source, hide_pollers) as proxy:
        move.source, proxy.inner = proxy.address, hook
        yield proxy


def kill(move, proxy, is_last, *flags):
    """Kills the command when the source has served the chosen call. Returns false if the command has finished before."""
    launched, before = threading.Event(), proxy.inner

    def hook(call):
        before(call)
        if is_last(call):
            call.begin().exception()
            launched.wait(PATIENCE)
            program.process.kill()
            call.fail(grpc.StatusCode.UNAVAILABLE)

    proxy.inner = hook
    program = move.launch("--yes", *flags)
    launched.set()
    code, proxy.inner = program.wait(), before
    assert code in (0, -9), program.out.text + program.err.text
    return code != 0


def damage(call, name):
    if call.method == "GetWorkflowExecutionHistory" and call.request.execution.workflow_id == name:
        page = call.forward()
        page.history.events[1].event_id = 77
        return page
    return None
