"""The runs that failed on an earlier release get their failure groups and messages."""

import json

import pytest

from compatibility.releases import RELEASES
from support.nodes import free_port


@pytest.mark.parametrize("release", ["95044a7", "c35b7949"], ids=["without groups", "without messages"])
def test_a_stored_failure_is_in_a_group_with_its_message(processes, release):
    port = free_port()
    address = ("--address", f"127.0.0.1:{port}")
    assert processes.run("restore", "--from", RELEASES / release / "backup.sqlite", "--data-dir", "data", *address)[0] == 0
    processes.node("--data-dir", "data", port=port).wait_until_running()
    assert processes.run("workflow", "count", "--query", "RaftoralFailureMessage STARTS_WITH ''", *address)[1] == "1\n"
    [group] = json.loads(processes.run("status", "--output", "json", *address)[1])["failures"]
    assert [message["count"] for message in group["messages"]] == [1]
