"""Halved namespaces in backups, and in groups that return to a cluster."""


import pytest

from sharding.groups import Groups, wait_until_equal
from sharding.restores import bring, restore_all
from sharding.shard_shares import IDS, shards
from sharding.waiting_runs import start, workflows
from support.nodes import wait_for

pytestmark = pytest.mark.long


def test_a_namespace_is_halved_twice_and_restored(processes):
    groups = Groups(processes)
    start(groups.entry, "default", *IDS)
    second = groups.halve(1, "default")
    third = groups.halve(second, "default")
    wait_for("the list has the range", lambda: "default (50-75%)" in groups.command("group", "list"))
    groups.command("backup", "--out", "all")
    processes.end_all()
    restored = Groups(processes, nodes=restore_all(processes, "all"))
    assert workflows(restored.entry, "default") == IDS
    wait_until_equal(lambda: shards(restored, "default"), {1: (0, 0.5), second: (0.5, 0.25), third: (0.75, 0.25)})


@pytest.mark.parametrize("lost", ["old", "new"])
def test_each_hash_keeps_one_owner_when_a_half_is_lost(processes, lost):
    groups = Groups(processes)
    start(groups.entry, "default", *IDS)
    groups.command("backup", "--out", "early")
    groups.command("namespace", "create", "shop", "--retention", "30d")
    spare = groups.spares(1)[0]
    new = groups.halve(1, "default", "shop")
    groups.wait_until_steady(spare)
    groups[1 if lost == "old" else new][0].end()
    words = ("restore", "--from", "early") if lost == "old" else ("cluster", "recover", "--empty-group", new)
    bring(processes, *words, "--join", spare.address, "--yes")
    missing = set(IDS) - set(workflows(spare, "default"))
    assert not missing if lost == "old" else 0 < len(missing) < len(IDS)
    for namespace, ids in [("default", missing), ("shop", IDS)]:
        start(spare, namespace, *ids)
        assert workflows(spare, namespace) == IDS
        wait_until_equal(lambda namespace=namespace: shards(groups, namespace), {1: (0, 0.5), new: (0.5, 0.5)})
    wait_for("the retention is back", lambda: "retention 30d" in groups.command("namespace", "describe", "shop"))
