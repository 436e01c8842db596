"""`group remove`, with backups and the archive."""

import asyncio
import json

import pytest
from temporalio.client import Client

from backups.folder_archive import ARCHIVE, archive, archived_time
from backups.standbys import Standby, promote
from sharding.groups import Groups, answered, listed, wait_until_equal, wait_until_in_step
from sharding.restores import restore_all
from support.nodes import wait_for

pytestmark = pytest.mark.usefixtures("bucket")


def start(node, name):
    async def main():
        await (await Client.connect(node.address, namespace="shop")).start_workflow("Wait", id=name, task_queue="q")

    asyncio.run(main())


def workflows(node):
    async def main():
        return sorted([each.id async for each in (await Client.connect(node.address, namespace="shop")).list_workflows()])

    return asyncio.run(main())


def refusal(groups, *words):
    code, _, err = groups.run(*words)
    assert code != 0
    return err


def test_only_an_empty_group_is_removed_and_its_node_serves_again(processes):
    groups = Groups(processes)
    groups.add("mail")
    assert "has the namespace 'mail'" in refusal(groups, "group", "remove", 2)
    assert "group 1 cannot be removed" in refusal(groups, "group", "remove", 1)
    groups.command("namespace", "delete", "mail", "--yes")
    for _ in range(2):
        groups.change("group", "remove", 2)
    wait_until_equal(lambda: json.loads(groups.command("group", "list", "-o", "json"))["spareNodeIDs"], [2])
    assert list(listed(groups.entry)) == [1]
    assert "no group 2" in refusal(groups, "namespace", "create", "shop", "--group", 2)
    groups.command("namespace", "create", "shop")
    start(groups.entry, "first")
    assert groups.split(1, "shop", nodes=groups.members.pop(2)) == 3
    assert workflows(groups.entry) == ["first"]


def test_the_nodes_of_a_removed_group_admit_each_other(processes):
    groups = Groups(processes)
    groups.command("namespace", "create", "mail")
    nodes = groups[groups.split(1, "mail", count=3)]
    groups.command("namespace", "delete", "mail", "--yes")
    groups.command("backup", "--out", "nightly")
    groups.wait_until_steady(only_group=0)
    absent = next(node for node in nodes if node is not groups.leader(2))
    absent.end()
    groups.change("group", "remove", 2)
    groups.restart(absent)
    answered(lambda: all(view.group_id != 2 for node in nodes for view in node.status().groups))
    groups.restart(*nodes)
    wait_until_in_step(*groups.nodes)
    groups.command("namespace", "create", "shop")
    start(nodes[0], "first")
    for name in "alone", "nightly":
        groups.command("backup", "--out", name, "--force")
        assert workflows(restore_all(processes, name)[0]) == ["first"]


@pytest.mark.variant
def test_all_times_around_the_life_of_a_group_are_restored(processes):
    groups = Groups(processes, 1, *ARCHIVE)
    groups.command("namespace", "create", "shop")
    times = []
    for source in 1, 2:
        start(groups.entry, f"in-{source}")
        times.append(archived_time(processes) if source > 1 else wait_for_upload(processes))
        groups.split(source, "shop")
    groups.change("group", "remove", 2)
    start(groups.entry, "in-3")
    times.append(archived_time(processes))
    groups.command("backup", "--out", "3")
    for number, time in enumerate(times):
        archive(processes, "extract", "--at", time, "--out", number)
    archive(processes, "verify", "--deep")
    ids = ["in-1", "in-2", "in-3"]
    for number, present in enumerate([[1], [1, 2], [1, 3], [1, 3]]):
        nodes = restore_all(processes, number)
        assert workflows(nodes[0]) == ids[: number + 1]
        assert list(listed(nodes[0])) == present
        for node in nodes:
            node.end()

    # The successor has no chain of group 2 that could announce group 3.
    entry = groups.entry
    for _ in range(2):
        standbys = [Standby(processes, *ARCHIVE, "--group", group).wait_until_following() for group in (1, 3)]
        promote(processes, standbys, *ARCHIVE, "--from", entry.address)
        entry = standbys[0]
        assert workflows(entry) == ids


def wait_for_upload(processes):
    """Returns the time of the first start."""

    def starts():
        code, out, _ = processes.run("archive", "log", *ARCHIVE, "-o", "json")
        return code == 0 and [row["time"] for row in json.loads(out) if row["target"] == "in-1"]

    return wait_for("the start is archived", starts)[0]
