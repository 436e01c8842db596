"""The drill of docs/operating/disaster-recovery.md, and the weekly check of the Debian package."""

import contextlib
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import types

import grpc
import pytest

from support.http_client import metric
from support.nodes import PATIENCE, Output, Processes, free_port, wait_for
from support.reference_data import REPOSITORY
from support.temporal_player import Player
from support.url_server import URLServer


def schedule_every_second(player, name):
    """Returns when the schedule has started two workflows."""
    action = {"start_workflow": {"workflow_id": name, "workflow_type": {"name": name}, "task_queue": player.queue}}
    policies = {"overlap_policy": "SCHEDULE_OVERLAP_POLICY_ALLOW_ALL"}
    schedule = {"spec": {"interval": [{"interval": {"seconds": 1}}]}, "action": action, "policies": policies}
    player.call("CreateSchedule", schedule_id=name, schedule=schedule)
    player.until(lambda found: found.info.action_count >= 2, "DescribeSchedule", schedule_id=name)


@pytest.fixture(scope="module")
def site(program, tmp_path_factory):
    """The archive has a schedule and a webhook that is due. Its node has ended, so any later effect is that of a test."""
    folder = tmp_path_factory.mktemp("site")
    processes, settings = Processes(program, folder), folder / "raftoral.conf"
    with URLServer() as server:
        (folder / "key").write_text("ab" * 32)
        settings.write_text(f"[serve]\narchive = {folder}/bucket\narchive-key-file = {folder}/key\nallow-url = {server.url}\n")
        try:
            node = processes.node("--bootstrap", "--config", settings, "--admin-address", f"127.0.0.1:{free_port()}").wait_until_running()
            wait_for("the archive begins", lambda: metric(node, "raftoral_archive_index"))
            player = Player(node.channel, "order-7")
            schedule_every_second(player, "billing")
            player.start(completion_callbacks=[{"nexus": {"url": server.url}}])
            player.terminate()
            server.next()
            index = node.group().applied_index
            wait_for("all is archived", lambda: metric(node, "raftoral_archive_index") >= index)
        finally:
            processes.end_all()
        environment = os.environ | {"PATH": f"{program.parent}:{os.environ['PATH']}", "RAFTORAL_CONFIG": str(settings)}
        yield types.SimpleNamespace(folder=folder, bucket=folder / "bucket", server=server, environment=environment)


def test_the_drill_writes_no_seal_starts_no_schedule_and_calls_no_url(site, tmp_path):
    def objects():
        return {path: path.stat().st_mtime_ns for path in site.bucket.rglob("*")}

    address, before, call_count = f"127.0.0.1:{free_port()}", objects(), len(site.server.seen)
    page = (REPOSITORY / "docs/operating/disaster-recovery.md").read_text().replace("127.0.0.1:5999", address)
    begin, _, end = re.findall(r"^```bash\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    shell = subprocess.Popen(
        ["bash", "-ec", f"{begin}read\n{end}"], cwd=tmp_path, env=site.environment, start_new_session=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    output = Output(shell.stdout)
    try:
        wait_for("the node runs", lambda: "Press Ctrl+C" in output.text or shell.poll() is not None)
        assert shell.poll() is None, output.finish()
        with contextlib.closing(sqlite3.connect(f"file:{tmp_path}/drill/backup?immutable=1", uri=True)) as backup:
            [(archived_count,)] = backup.execute("SELECT count(*) FROM executions WHERE type = 'billing'")
        with grpc.insecure_channel(address) as channel:
            player = Player(channel, "order-7")
            # The archived schedule was due at the same times as this one.
            schedule_every_second(Player(channel, "witness"), "witness")
            assert player.call("CountWorkflowExecutions", query="WorkflowType = 'billing'").count == archived_count >= 2
            player.until(
                lambda found: "--allow-url" in found.callbacks[0].last_attempt_failure.message, "DescribeWorkflowExecution",
                execution=player.execution)
        shell.stdin.write(b"\n")
        shell.stdin.close()
        assert shell.wait(PATIENCE) == 0, output.text
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    assert "billing-" in output.finish()
    assert (objects(), len(site.server.seen), list(tmp_path.iterdir())) == (before, call_count, [])


def weekly_check(site, folder, **variables):
    """Runs the command of the unit. As under ProtectSystem=strict, the archive is on a read-only mount."""
    unit = (REPOSITORY / "deploy/raftoral-verify.service").read_text()
    command = re.search(r"^ExecStart=(.*)", unit, re.MULTILINE)[1].replace("/var/lib/raftoral", str(folder))
    command = command.replace("/usr/libexec/raftoral/verify", str(REPOSITORY / "deploy/verify.sh"))
    script = f"mount --bind -o ro {site.folder} {site.folder}; mount -t tmpfs -o size=512m none $TMPDIR; {command}"
    (folder / "tmp").mkdir(exist_ok=True)
    done = subprocess.run(
        ["unshare", "-rm", "sh", "-ec", script], env=site.environment | {"TMPDIR": str(folder / "tmp")} | variables,
        capture_output=True, text=True, timeout=PATIENCE, check=False)
    return done.returncode, done.stdout + done.stderr


def test_the_weekly_check_replays_the_archive_only_if_the_node_has_one(site, tmp_path):
    packaged = {"RAFTORAL_CONFIG": str(REPOSITORY / "deploy/raftoral.conf")}
    assert weekly_check(site, tmp_path, **packaged) == (0, "The settings name no archive, so there is nothing to verify.\n")
    flags = f"--no-http --archive {site.bucket} --archive-keep 7d --archive-key-file={site.folder}/key"
    for variables in ({}, packaged | {"RAFTORAL_FLAGS": flags}):
        code, text = weekly_check(site, tmp_path, **variables)
        assert code == 0 and "The whole log replays" in text, text


def test_the_weekly_check_fails_for_a_damaged_object_and_for_wrong_settings(site, tmp_path):
    damaged = max(shutil.copytree(site.bucket, tmp_path / "copy").glob("*/1/log/*"))
    damaged.write_bytes(damaged.read_bytes()[:-1])
    code, text = weekly_check(site, tmp_path, RAFTORAL_ARCHIVE=str(tmp_path / "copy"))
    assert code == 1 and damaged.name in text, text
    assert weekly_check(site, tmp_path, RAFTORAL_ARCHIVE_KEY_FILE=str(tmp_path / "none"))[0] == 64


def test_the_weekly_check_leaves_the_node_its_disk_space(site, tmp_path):
    (tmp_path / "state").mkdir()
    with open(tmp_path / "state/1.state", "wb") as sparse:
        sparse.truncate(200 << 20)
    code, text = weekly_check(site, tmp_path)
    assert code == 1 and "is whole" in text and "The log was not replayed" in text, text
