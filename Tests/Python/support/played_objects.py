"""Calls of objects whose worker is played by hand. Each call has a task queue of its own, so a test picks the one that advances."""

from support.object_player import STATE, call_id
from support.temporal_player import Player, command, payload


class PlayedCall(Player):
    def __init__(self, channel, key, name, kind="Account", namespace="default"):
        super().__init__(channel, call_id(kind, key, name), namespace)
        self.key, self.kind = key, kind

    def start_request(self, **fields):
        return super().start_request(workflow_type={"name": self.kind}, input={"payloads": [payload("add"), payload(5)]}, **fields)

    def next(self, name):
        """Another call of the same key."""
        return PlayedCall(self.channel, self.key, name, self.kind, self.namespace)

    def store(self, *state):
        """Runs the call to its end. Without a payload it clears the state."""
        marker = command("record_marker", marker_name=STATE, details={"state": {"payloads": state}})
        self.run(marker, command("complete_workflow_execution"))

    def get_stuck(self):
        """Takes the key, and fails until the call counts as stuck."""
        self.start()
        failure = {"message": "division by zero", "application_failure_info": {"type": "Bug"}}
        for _ in range(2):
            self.call("RespondWorkflowTaskFailed", task_token=self.task().task_token, failure=failure)

    def start_from(self, caller, *commands, policy="TERMINATE"):
        """The caller, which has a task, makes this call and learns of its start."""
        request = self.start_request(parent_close_policy=f"PARENT_CLOSE_POLICY_{policy}")
        caller.complete(caller.task(), command("start_child_workflow_execution", **request), *commands)
        caller.complete(caller.task())
