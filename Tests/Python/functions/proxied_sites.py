"""A site whose workers reach their node through a proxy, which plays the cluster's troubles."""

import pytest

from functions.sites import Site
from support.grpc_proxy import Proxy

HEARTBEAT, COMPLETED, POLL = "RecordActivityTaskHeartbeat", "RespondActivityTaskCompleted", "PollActivityTaskQueue"
# A result comes by this call, unless it is late, large, or of a run that the worker has not cached.
FINISH = "FinishStep"


@pytest.fixture
def site(processes, address, language):
    """Its workers call through a proxy, which has a hook for each method in `hooks`."""

    def hook(call):
        return opened.hooks.get(call.method, lambda _: None)(call)

    with Proxy(address, hook) as proxy, Site(processes, address, language, program="payments", lease=120) as opened:
        opened.hooks, opened.proxy, opened.options["address"] = {}, proxy, proxy.address
        yield opened


def shorten_leases(site, seconds):
    """Only for the worker, so that a busy machine ends no lease on the node."""

    def poll(call):
        (task := call.forward()).heartbeat_timeout.seconds = seconds
        return task

    def complete(call):
        for task in (answer := call.forward()).activity_tasks:
            task.heartbeat_timeout.seconds = seconds
        return answer

    site.hooks |= {POLL: poll, "RespondWorkflowTaskCompleted": complete}


def refusal(code, text="not now", reason=None):
    return lambda call: call.fail(code, text, reason)
