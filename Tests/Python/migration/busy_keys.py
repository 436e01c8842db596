"""Objects with all that a move must keep: idle states, used ids, a holder, 30 waiters, a parent, a joiner and a delayed call."""

import json

import grpc
import pytest

from migration.export_sides import Side
from support.nodes import wait_for
from support.object_player import ObjectPlayer, call_id, input_of
from support.temporal_player import LONG, command

IDLE = {"a/b%": 1, "é": 2, "c": 3, "d": 4, "e": 5}
PAID = IDLE | {"ada": 1000}
CALLERS = ("parent", "joiner")
WAITER_COUNT = 30
# The states, the holder, the waiters, the delayed call and the callers.
HELD_COUNT = len(IDLE) + 1 + 1 + WAITER_COUNT + 1 + len(CALLERS)


class Bank(Side):
    @property
    def accounts(self):
        return ObjectPlayer(self.node.channel, "Account", self.namespace)

    def call_from(self, caller, key, amount, name):
        self[caller].run(command("start_child_workflow_execution", **self.accounts.call_request(key, "add", amount, id=name)))

    def fill(self):
        """Returns what `finish` compares."""
        accounts = self.accounts
        for key, value in PAID.items():
            accounts.send(key, "add", value, id="paid")
            accounts.work()
        accounts.send("ada", "add", 0, id="holder")
        accounts.complete(accounts.task())
        accounts.send("ada", "add", 0, id="delayed", workflow_start_delay=LONG)
        for amount in range(1, WAITER_COUNT):
            accounts.send("ada", "add", amount)
        for caller in CALLERS:
            self.call_from(caller, "ada", WAITER_COUNT, "shared")
            self[caller].history("child_workflow_execution_started")
        wait_for("the last waiter", lambda: accounts.ask("DescribeObject", key="ada").waiter_count == WAITER_COUNT)
        return self.described()

    def described(self):
        return [self.accounts.ask("DescribeObject", key=key) for key in (*IDLE, "ada")]

    def finish(self, described):
        accounts = self.accounts
        assert self.described() == described
        for key, value in PAID.items():
            assert not accounts.call("StartWorkflowExecution", **accounts.call_request(key, "add", value, id="paid")).started
            other = accounts.attempt("StartWorkflowExecution", **accounts.call_request(key, "add", value + 1, id="paid"))
            assert other.code == grpc.StatusCode.ALREADY_EXISTS
        accounts.send("ada", "add", WAITER_COUNT + 1)
        accounts.signal(workflow_execution={"workflow_id": call_id("Account", "ada", "holder")})
        for amount in range(WAITER_COUNT + 2):
            task = accounts.task()
            assert (input_of(task), accounts.work(task)) == (["add", amount], 1000 + sum(range(amount + 1)))
        assert {key: accounts.read(key) for key in accounts.keys(page_size=100)} == IDLE | {"ada": 1496}
        for caller in CALLERS:
            events = self[caller].history("child_workflow_execution_completed").history.events
            results = [one for event in events for one in event.child_workflow_execution_completed_event_attributes.result.payloads]
            assert [json.loads(one.data) for one in results] == [1465]
        delayed = accounts.describe(workflow_id=call_id("Account", "ada", "delayed")).workflow_execution_info
        assert (delayed.history_length, delayed.HasField("close_time")) == (1, False)


def assert_unavailable(objects, *keys):
    for key in keys:
        assert objects.attempt("StartWorkflowExecution", **objects.call_request(key, "add", 1)).code == grpc.StatusCode.UNAVAILABLE
        for method in ("ReadObject", "DeleteObject"):
            with pytest.raises(grpc.RpcError) as caught:
                objects.ask(method, key=key)
            assert caught.value.code() == grpc.StatusCode.UNAVAILABLE
