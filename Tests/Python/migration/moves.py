"""Moves of namespaces from Temporal's development server to a node, by `raftoral import`."""

import concurrent.futures
import json

from support.grpc_proxy import channel_to
from support.nodes import PATIENCE
from support.temporal_player import Player
from support.temporal_program import development_server

SOURCE_SETTINGS = [
    # A new namespace or search attribute can be used at once.
    "system.forceSearchAttributesCacheRefreshOnRead=true",
    'system.namespaceCacheRefreshInterval="1s"',
    "frontend.activityAPIsEnabled=true",
    "frontend.WorkflowPauseEnabled=true",
    # The default is 10 lists a second.
    "frontend.namespaceRPS.visibility=1000",
]
LIMITS = ("frontend.rps", "frontend.namespaceRPS", "history.rps", "matching.rps")


def each(function, items):
    with concurrent.futures.ThreadPoolExecutor(16) as threads:
        futures = [threads.submit(function, item) for item in items]
        try:
            return [future.result() for future in futures]
        finally:
            threads.shutdown(cancel_futures=True)


def source_server(processes, *flags, settings=()):
    """Starts Temporal's server, and returns its address."""
    values = [word for setting in (*SOURCE_SETTINGS, *settings) for word in ("--dynamic-config-value", setting)]
    return development_server(processes, *flags, *values)


class Move:
    """One namespace. `source` and `target` are the addresses that the command gets: a test may set them to those of proxies."""

    # The tests know when their workers have stopped, and end their attempts themselves.
    flags = ("--quiet-time", "0", "--wait", "10m")

    def __init__(self, processes, source, target, namespace):
        self.processes, self.source, self.target, self.namespace = processes, source, target, namespace
        self.source_channel, self.target_channel = channel_to(source), channel_to(target)

    def there(self, name="order"):
        """A player on the source."""
        return Player(self.source_channel, name, self.namespace)

    def here(self, name="order"):
        """A player on the target. Its request ids differ from those that the source has seen."""
        return Player(self.target_channel, name, self.namespace, first_request=1_000_000)

    def register(self):
        self.there().call("RegisterNamespace", workflow_execution_retention_period={"seconds": 86400})
        self.until_listed(0)
        return self

    def until_listed(self, count, query=""):
        """Temporal's lists lag, and the command finds runs by them."""
        self.there().until(lambda found: found.count == count, "CountWorkflowExecutions", query=query)

    def launch(self, *flags):
        return self.processes.launch(
            "import", "--from", self.source, "--namespace", self.namespace, "--address", self.target, *self.flags, *flags
        )

    def run(self, *flags, code=0, within=PATIENCE):
        """The command, once it has ended with that exit code."""
        command = self.launch(*flags)
        assert command.wait(within) == code, command.out.text + command.err.text
        return command

    def report(self, *flags, **options):
        return json.loads(self.run("--json", *flags, **options).out.text)

    def close(self):
        self.source_channel.close()
        self.target_channel.close()
