"""Calls that began before their cluster had any further group."""

from sharding.groups import Groups
from support.temporal_player import Player


def test_a_wait_for_a_result_meets_no_error(processes):
    """Temporal's SDKs do not retry a call that is older than 10 seconds."""
    groups = Groups(processes)
    player = Player(groups.entry.channel, "order")
    request = {
        "execution": player.execution | {"run_id": player.start().run_id},
        "wait_new_event": True,
        "history_event_filter_type": "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT",
    }
    wait = player.begin("GetWorkflowExecutionHistory", **request)
    player.describe()
    groups.split(1, "default")
    token = wait.response().next_page_token
    assert token
    player.terminate()
    page = player.call("GetWorkflowExecutionHistory", next_page_token=token, **request)
    assert page.history.events[0].HasField("workflow_execution_terminated_event_attributes")
