"""The archives, standbys, groups, exports and cold storage of each release open whole, and their workflows continue."""

import asyncio
import fcntl
import json
import os
import shutil
import tempfile

import pytest

from compatibility import stored_features, stored_groups, stored_runs
from compatibility.release_folders import REFERENCES, folder_of, releases_with
from compatibility.releases import read_json, unpack
from migration.export_sides import redirect
from support.nodes import PATIENCE, free_port, wait_for

KEY = "test-archive.key"
ARCHIVE = ("--archive", "archive", "--archive-key-file", KEY)
# These releases have stored plain cold storage, and the export of a move. Later ones have encrypted files, and a copy.
EARLY_RELEASES = {"c35b7949", "daaa9716", "c115e7a5"}


class Site:
    """A directory for the files of one release."""

    def __init__(self, processes, release):
        self.processes, self.release, self.directory = processes, release, processes.directory
        self.expected = read_json(release / "groups-expected.json.gz")
        shutil.copy(release / KEY, self.directory)
        self.cold_key = () if release.name in EARLY_RELEASES else ("--cold-storage-key-file", KEY)
        # The stored namespace has this relative path.
        self.cold = ("--cold-storage", "cold", *(self.cold_key or ["--cold-storage-plain"]), "--min-retention", "1s")

    def unpack(self, *names):
        for name in names:
            unpack(self.release / f"{name}.tar.gz", self.directory)

    def command(self, *words):
        code, out, err = self.processes.run(*words)
        assert code == 0, out + err
        return out

    def extract(self):
        self.command("archive", "verify", "--deep", "--work-dir", ".", *ARCHIVE)
        self.command("archive", "extract", "--out", "backup", *ARCHIVE)

    def restore(self, name, *flags):
        port = free_port()
        self.command("restore", "--drill", "--from", "backup", "--data-dir", name, "--address", f"127.0.0.1:{port}", *flags)
        return self.processes.node("--data-dir", name, *self.cold, port=port).wait_until_running()

    def release_work(self, node):
        wait_for("the release", lambda: self.processes.run("release", "--yes", "--address", node.address)[0] == 0)
        return node

    def restore_groups(self):
        first = self.restore("first")
        self.restore("second", "--group", 2, "--join", first.address)
        return first

    def finish_groups(self, node):
        count = ("workflow", "count", "--namespace", "shop", "--address", node.address)
        wait_for("both groups serve", lambda: self.processes.run(*count)[0] == 0)
        self.release_work(node)
        finish(stored_groups.finish_shop(node, self.expected))
        finish(stored_groups.check_past(node, self.expected))
        self.command("cluster", "verify", "--address", node.address)


def finish(work):
    asyncio.run(asyncio.wait_for(work, PATIENCE))


@pytest.fixture(params=[*releases_with("groups-expected.json.gz"), *REFERENCES])
def site(request, processes):
    return Site(processes, folder_of(request.param))


@pytest.fixture
def stored_ports(processes):
    """The stored members know each other by these ports, so the test processes of a machine take turns."""
    with open(f"{tempfile.gettempdir()}/raftoral-stored-ports-{os.getuid()}", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield {"first": 17101, "second": 17102}
        processes.end_all()


@pytest.mark.parametrize(("name", "workload"), [("runs", stored_runs), ("features", stored_features)], ids=["runs", "features"])
def test_an_archive_is_restored(processes, site, name, workload):
    site.unpack(f"archive-{name}")
    site.extract()
    [expected] = site.directory.glob("*expected.json.gz")
    finish(workload.finish_all(processes, site.release_work(site.restore("data")), read_json(expected)))


def test_a_killed_standby_is_promoted(processes, site):
    site.unpack("archive-runs")
    site.command("standby", "promote", "--data-dir", "standby", "--old-cluster-is-down", *ARCHIVE)
    node = processes.node("--data-dir", "standby", *ARCHIVE).wait_until_running()
    finish(stored_runs.finish_all(processes, node, read_json(site.directory / "expected.json.gz")))


def test_killed_groups_continue_their_workflows_and_their_archive(processes, site, stored_ports):
    site.unpack("groups-killed", "groups-archive", "cold")
    flags = (*ARCHIVE, *site.cold, "--archive-lag-max", "10s")
    nodes = [processes.node("--data-dir", name, *flags, port=port) for name, port in stored_ports.items()]
    for node in nodes:
        node.wait_until_running()
    site.finish_groups(nodes[0])
    indexes = {group: node.group(group).applied_index for group, node in enumerate(nodes, 1)}

    def archived_index(group):
        flags = ("--only-group", group, "--out", "newest.sqlite", "--force", "--output", "json")
        return json.loads(site.command("archive", "extract", *ARCHIVE, *flags))["appliedIndex"]

    wait_for("the archive has the new entries", lambda: all(archived_index(group) >= index for group, index in indexes.items()))
    processes.end_all()
    site.extract()


def test_a_backup_of_groups_is_restored(site):
    site.unpack("groups-backup", "cold")
    site.finish_groups(site.restore_groups())


def test_an_archive_across_a_split_is_restored(site):
    site.unpack("groups-archive", "cold")
    site.extract()
    site.finish_groups(site.restore_groups())


def test_an_archive_across_a_promotion_is_restored(site):
    site.unpack("groups-promoted-archive", "cold")
    [cut] = site.directory.glob("archive/*/cut")
    site.command("archive", "extract", "--out", "sealed", *ARCHIVE, "--cluster", cut.parent.name)
    site.extract()
    site.finish_groups(site.restore_groups())


def test_an_export_is_imported(processes, site):
    site.unpack("export")
    [node] = processes.cluster(1)
    redirect(site.directory / "shop.jsonl", node)
    site.command("import", "--namespace", "shop", "--from", "shop.jsonl", "--address", node.address)
    if site.release.name not in EARLY_RELEASES:
        site.command("import", "--namespace", "shop", "--held", "release", "--yes", "--address", node.address)
    finish(stored_groups.finish_shop(node, site.expected))


def test_cold_storage_is_imported(processes, site):
    site.unpack("cold")
    [node] = processes.cluster(1)
    [runs] = site.directory.glob("cold/runs/*")
    site.command("namespace", "create", "past", "--retention", "forever", "--address", node.address)
    site.command("import", "--namespace", "past", "--from", runs, *site.cold_key, "--address", node.address)
    finish(stored_groups.check_past(node, site.expected))
