"""Sends ended runs to cold storage, and reads them there."""

import json

from support.nodes import wait_for
from support.temporal_player import command, payloads

FINISH = command("complete_workflow_execution", result=payloads("done"))
EXPORT = ("namespace", "update", "default", "--retention", "1s", "--export", "on")


def count(player):
    return player.call("CountWorkflowExecutions").count


def wait_until_exported(player):
    wait_for("the runs have left the nodes", lambda: count(player) == 0)


def lines(cold):
    return [json.loads(path.read_text()) for path in cold.glob("runs/*/*/*.jsonl")]
