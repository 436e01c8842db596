"""The status and the commands that show several groups."""

import json
import os
import subprocess

import pytest

from sharding.groups import Groups, repeat
from support.nodes import wait_for
from support.temporal_player import Player, command


def status(processes, node, *flags):
    code, out, err = processes.run("status", "--output", "json", "--address", node.address, *flags)
    assert out, err
    return code, json.loads(out)


def test_the_status_adds_up_all_groups_and_names_one_that_is_down(processes):
    groups = Groups(processes)
    groups.add("shop")
    [spare] = groups.spares(1)
    for namespace in ("default", "shop"):
        Player(spare.channel, "runs", namespace).start(workflow_start_delay={"seconds": 3600})
        failing = Player(spare.channel, "fails", namespace)
        failing.start()
        token = failing.call("PollWorkflowTaskQueue", task_queue=failing.queue).task_token
        failing.call("RespondWorkflowTaskCompleted", task_token=token, commands=[command("fail_workflow_execution", failure={"message": "no"})])
    groups.wait_until_steady(spare)
    for node in (*groups.nodes, spare):
        found = wait_for("all groups answer in time", lambda node=node: (seen := status(processes, node))[0] == 0 and seen[1])
        assert found["verdict"] == "2 workflows are running, and none is stuck. 2 workflows have failed."
        assert sorted(failure["namespace"] for failure in found["failures"]) == ["default", "shop"]
        assert [each["placement"] for each in found["nodes"]] == ["group 1", "group 2", "spare"]
    repeat(lambda: processes.run("status", "--namespace", "nowhere", "--address", spare.address), lambda outcome: outcome[0] == 3)
    view = repeat(lambda: json.loads(groups.command("group", "list", "--output", "json")), lambda view: not any(each["problem"] for each in view["groups"]))
    assert [each["namespaces"] for each in view["groups"]] == [["default"], ["shop"]] and view["spareNodeIDs"] == [3]

    groups[2][0].end()
    code, found = status(processes, groups.entry)
    assert code == 4 and "Group 2 has no majority" in found["clusterVerdict"] and "Group 2 does not answer" in found["verdict"]
    assert found["runningCount"] == 1 and any(groups[2][0].address in note for note in found["notes"])
    assert [status(processes, groups.entry, "--namespace", name)[0] for name in ("default", "shop")] == [1, 4]


def test_a_tenant_sees_only_its_own_namespaces_of_other_groups(processes, tmp_path, monkeypatch):
    (tmp_path / "cluster.token").write_text(os.urandom(32).hex())
    roles = {"admin": "admin", "tenant": "reader:shop"}
    lines = [processes.run("token", "create", name, "--role", role, "--save", name)[1] for name, role in roles.items()]
    (tmp_path / "access").write_text("".join(lines))
    flags = ("--access-file", "access", "--cluster-token-file", "cluster.token")
    first = processes.node("--bootstrap", *flags).wait_until_running()
    processes.node("--peers", first.address, "--spare", *flags).wait_until_running()
    monkeypatch.setenv("RAFTORAL_CLIENT_TOKEN_FILE", "admin")
    groups = Groups(processes, nodes=[first])
    groups.change("group", "add", "--nodes", 2)
    for name in ("shop", "bank"):
        groups.command("namespace", "create", name, "--group", 2)
        groups.command("workflow", "start", "--namespace", name, "--type", "Order", "--task-queue", "q")

    def counted(*flags):
        """Only group 2 has workflows, and the status leaves it out if it is slow."""
        return repeat(lambda: status(processes, first, *flags)[1], lambda found: found["runningCount"])

    assert counted()["runningCount"] == 2
    found = counted("--token-file", "tenant")
    assert found["runningCount"] == 1 and "bank" not in str(found) and found["nodes"] == []


@pytest.mark.parametrize("groups", ["1,1", "0,1", "1,", "one", "1,2 --group 1", ",".join(map(str, range(1, 66)))])
def test_a_wrong_list_of_groups_is_refused(processes, groups):
    code, _, err = processes.run("namespace", "create", "shop", "--groups", *groups.split())
    assert code == 64 and "--groups" in err, err


def test_the_namespace_of_a_shell_is_not_moved(program):
    environment = os.environ | {"TEMPORAL_NAMESPACE": "shop"}
    done = subprocess.run([program, "group", "split", "1"], env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 64 and "TEMPORAL_NAMESPACE: 'raftoral group split' takes 'namespace' only as a flag" in done.stderr
