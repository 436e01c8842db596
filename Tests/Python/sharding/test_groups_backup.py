"""Backups of a cluster with several groups, and groups that return from a backup, from a survivor, or empty."""

import asyncio
import json
import shutil
import sqlite3
from concurrent.futures import ThreadPoolExecutor

import pytest

from compatibility import stored_features, stored_runs
from compatibility.stored_runs import command
from sharding.groups import Groups, listed
from sharding.restores import bring, restore_all
from sharding.waiting_runs import start, workflows
from support.nodes import PATIENCE, free_port, wait_for

pytestmark = pytest.mark.long


def directory_of(processes, node):
    [found] = (processes.directory / "raftoral-data").glob(f"*{node.port}")
    return found


def refusal(processes, *words):
    code, out, err = processes.run(*words, "--data-dir", "refused", "--address", f"127.0.0.1:{free_port()}")
    assert code == 1, out + err
    return err


def test_all_features_continue_in_a_restored_cluster(processes):
    groups = Groups(processes)
    stored = asyncio.run(stored_features.start_all(processes, groups.entry))
    groups.split(groups.split(1, "shop", "bank"), "bank")
    view = json.loads(groups.command("backup", "--out", "all", "-o", "json"))
    assert [part["file"] for part in view["groups"]] == [f"all/group-{group}.sqlite" for group in groups.members]
    processes.end_all()
    nodes = restore_all(processes, "all")
    asyncio.run(asyncio.wait_for(stored_features.finish_all(processes, nodes[0], stored), PATIENCE))


def test_runs_in_all_states_continue_in_a_recovered_group(processes):
    groups = Groups(processes, 3)
    stored = asyncio.run(asyncio.wait_for(stored_runs.start_all(processes, groups.entry), PATIENCE))
    [lost] = groups[groups.split(1, "default")]
    lost.end()
    assert processes.run("log", "verify", directory_of(processes, lost))[0] == 0
    bring(processes, "cluster", "recover", "--yes", "--join", groups.entry.address, directory=directory_of(processes, lost))
    groups.command("workflow", "replay-check")
    asyncio.run(asyncio.wait_for(stored_runs.finish_all(processes, groups.entry, stored), PATIENCE))
    assert "832040" in groups.command("workflow", "start", "--type", "fibonacci", "--input", '{"n":30}', "--wait")


def test_backups_during_a_split_have_each_workflow_once(processes):
    groups = Groups(processes)
    groups.add("shop", "bank")
    spares, names = groups.spares(1), []
    with ThreadPoolExecutor() as pool:
        split = pool.submit(groups.split, 2, "shop", nodes=spares)
        while not names or (not split.done() and len(names) < 4):
            names.append(f"run-{len(names)}")
            start(groups.entry, "shop", names[-1])
            groups.command("backup", "--out", names[-1])
        split.result()
    for count, name in enumerate(names, 1):
        processes.end_all()
        restored = Groups(processes, nodes=restore_all(processes, name))
        assert workflows(restored.entry, "shop") == names[:count]
        assert restored.owner("shop") == max(listed(restored.entry)) and restored.owner("bank") == 2


def test_no_backup_passes_for_more_than_it_is(processes):
    groups = Groups(processes)
    command(processes, groups.spares(1)[0], "backup", "--out", "file")
    groups.add("shop")
    start(groups.entry, "shop", "kept")
    for words, text in [(("-",), "is a folder"), (("file", "--force"), "is a file"), (("x", "--only-group", 9), "no workflow group 9")]:
        code, _, err = processes.run("backup", "--out", *words, "--address", groups.entry.address)
        assert code != 0 and text in err, err
    groups.command("backup", "--out", "old")
    groups.command("backup", "--out", "new")
    groups.command("backup", "--out", "new", "--force")
    folder = processes.directory / "new"
    assert sorted(path.name for path in folder.iterdir()) == ["group-1.sqlite", "group-2.sqlite", "manifest"]
    database = sqlite3.connect(f"file:{folder}/group-2.sqlite?mode=ro", uri=True)
    assert database.execute("SELECT namespace, workflow_id FROM executions").fetchall() == [("shop", "kept")]
    assert "group 2 works" in refusal(processes, "restore", "--from", "new", "--group", 2, "--join", groups.entry.address, "--yes")

    first = bring(processes, "restore", "--from", "new")
    code, _, err = processes.run("backup", "--out", "early", "--address", first.address)
    assert code == 4 and "group 2 awaits" in err and not (processes.directory / "early").exists(), err
    assert "waits for the data" in refusal(processes, "restore", "--from", "old", "--group", 2, "--join", first.address)
    assert "no group 3" in refusal(processes, "restore", "--from", "new", "--group", 3)
    shutil.copy(processes.directory / "old/group-2.sqlite", folder)
    assert "another backup" in refusal(processes, "restore", "--from", "new", "--group", 2, "--join", first.address)
    (folder / "manifest").unlink()
    assert "no manifest" in refusal(processes, "restore", "--from", "new")


def test_one_group_is_recovered_while_the_others_serve(processes):
    (processes.directory / "token").write_text("0123456789abcdef" * 4)
    flags = ("--cluster-token-file", "token")
    groups = Groups(processes, 3, *flags)
    groups.add("shop", count=2)
    start(groups.entry, "shop", "before")
    for node in groups[2]:
        node.end()
    code, out, err = processes.run("cluster", "verify", "--address", groups.entry.address)
    assert code == 4 and "group 1 is the same" in out and "node 5 was not compared" in err, out + err
    words = ("cluster", "recover", "--join", groups.entry.address, "--yes")
    bring(processes, *words, directory=directory_of(processes, groups[2][0]), flags=flags)
    assert processes.node(*flags, port=groups[2][1].port).wait() != 0
    joined = processes.node("--peers", groups.entry.address, "--group", 2, *flags).wait_until_running()
    start(groups.entry, "shop", "later")
    assert workflows(joined, "shop") == ["before", "later"]
    wait_for("the new node votes", lambda: sum(replica.voter for replica in joined.group(2).replicas) == 2)
    assert "group 2 is the same on nodes 6, 7: 2 runs" in groups.command("cluster", "verify")


def test_a_group_from_an_old_backup_gives_up_what_has_moved(processes):
    groups = Groups(processes, 3)
    groups.add("shop", "bank")
    for namespace in ("shop", "bank"):
        start(groups.entry, namespace, "saved")
    groups.command("backup", "--out", "all")
    moved = groups.split(2, "shop")
    start(groups.entry, "shop", "unsaved")
    groups[2][0].end()
    words = ("restore", "--from", "all", "--group", 2, "--join", groups.entry.address)
    assert "--yes" in refusal(processes, *words)
    node = bring(processes, *words, "--yes")
    assert workflows(node, "shop") == ["saved", "unsaved"] and workflows(node, "bank") == ["saved"]

    # No backup has the new group.
    groups[moved][0].end()
    bring(processes, "cluster", "recover", "--empty-group", moved, "--join", groups.entry.address, "--yes")
    wait_for("the name is free", lambda: processes.run("namespace", "create", "shop", "--group", moved, "--address", node.address)[0] == 0)
    groups.command("import", "--from", "all", "--namespace", "shop", "--yes")
    assert workflows(node, "shop") == ["saved"]
    groups.command("backup", "--out", "all", "--force")


@pytest.mark.parametrize("lost", ["old", "new"])
def test_default_keeps_one_owner_when_a_group_begins_empty(processes, lost):
    groups = Groups(processes)
    start(groups.entry, "default", "early")
    moved = groups.split(1, "default")
    spare = groups.spares(1)[0]
    groups.wait_until_steady(spare)
    group = 1 if lost == "old" else moved
    groups[group][0].end()
    node = bring(processes, "cluster", "recover", "--empty-group", group, "--join", spare.address, "--yes")
    start(node, "default", "later")
    assert workflows(spare, "default") == ["early"] * (lost == "old") + ["later"] and groups.owner("default") == moved


@pytest.mark.parametrize("first", [1, 2])
def test_a_new_cluster_is_made_of_a_survivor_of_each_group(processes, first):
    groups = Groups(processes)
    groups.add("shop")
    for namespace in ("default", "shop"):
        start(groups.entry, namespace, "kept")
    survivors = groups.nodes + groups.spares(1)
    groups.wait_until_steady(survivors[-1])
    processes.end_all()
    node = bring(processes, "cluster", "recover", "--yes", directory=directory_of(processes, survivors[first]))
    for other in survivors[:first]:
        bring(processes, "cluster", "recover", "--yes", "--join", node.address, directory=directory_of(processes, other))
    assert workflows(node, "default") == workflows(node, "shop") == ["kept"]
