"""A node with many runs, which are started and worked on by raw calls, many at a time."""

import os
import urllib.request

from support.nodes import PATIENCE, free_port
from support.temporal_player import Player, payloads


class LoadedNode:
    def __init__(self, processes, *flags):
        self.processes, self.admin = processes, f"127.0.0.1:{free_port()}"
        self.flags = ("--data-dir", "data", "--admin-address", self.admin, *flags)
        self.node = processes.node("--bootstrap", *self.flags).wait_until_running()
        self.player = Player(self.node.channel, "many")

    def restart(self):
        """After kill -9. A count first makes the node store its runs, so that it finds them on disk and not in its log."""
        self.count()
        self.node.end()
        self.node = self.processes.node(*self.flags, port=self.node.port).wait_until_running()
        self.player.channel = self.node.channel

    def each(self, method, requests):
        """The responses, in the order of the requests."""
        requests, responses = list(requests), []
        for first in range(0, len(requests), 50):
            calls = [self.player.begin(method, **fields) for fields in requests[first : first + 50]]
            responses += [call.response() for call in calls]
        self.player.steps.clear()
        return responses

    def start(self, count, byte_count=0, **fields):
        """Returns the input of each workflow id."""
        inputs = {f"run-{number}": os.urandom(byte_count // 2).hex() for number in range(count)}
        requests = [self.player.start_request(workflow_id=name, input=payloads(text), **fields) for name, text in inputs.items()]
        self.each("StartWorkflowExecution", requests)
        return inputs

    def tasks(self, count, **fields):
        tasks = self.each("PollWorkflowTaskQueue", [{"task_queue": self.player.queue, **fields}] * count)
        assert all(task.task_token for task in tasks)
        return tasks

    def complete(self, tasks, *commands, **fields):
        self.each(
            "RespondWorkflowTaskCompleted", [{"task_token": task.task_token, "commands": commands, **fields} for task in tasks]
        )

    def count(self, query="", **fields):
        return self.player.call("CountWorkflowExecutions", query=query, **fields).count

    def command(self, *words):
        code, out, err = self.processes.run(*words, "--address", self.node.address)
        assert code == 0, out + err
        return out

    def metric(self, name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.admin}/metrics", timeout=PATIENCE) as page:
            samples = [line.rsplit(" ", 1) for line in page.read().decode().splitlines()]
        values = [float(value) for key, value in samples if key.partition("{")[0] == name]
        assert values, f"there is no metric {name}"
        return sum(values)

    @property
    def store_byte_count(self):
        """Without the journal."""
        return max(path.stat().st_size for path in (self.processes.directory / "data").rglob("*.state"))
