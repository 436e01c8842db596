"""Standbys follow an archive in a folder, and take over from their cluster."""

import asyncio
import contextlib
import hashlib
import shutil
import signal
import sys
import time

import grpc
import pytest
from temporalio.client import Client

from access.certificates import make_certificates, server_flags
from backups import collector
from backups.collector import seen
from backups.folder_archive import ARCHIVE, DOWN
from backups.standbys import Standby, promote
from storage.small_disks import SmallDisk
from support.commands import refusal, succeed
from support.nodes import Program, failure, free_port, wait_for, wait_for_voters

pytestmark = pytest.mark.usefixtures("bucket")


def put(processes, node, value):
    wait_for("a write", lambda: processes.run("variable", "put", "v", value, "-a", node.address)[0] == 0)
    return node.group().applied_index


def get(processes, node):
    return wait_for("a read", lambda: processes.run("variable", "get", "v", "-a", node.address)[1].strip())


def first_node(processes, *flags):
    return processes.node("--bootstrap", "--data-dir", "old", *ARCHIVE, *flags).wait_until_running()


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Name:
    """Stands for the host name that an operator points at the cluster which serves."""

    async def start(self, processes, node):
        """Starts a worker that knows only this name, and a workflow for it."""
        self.node, self.writers = node, []
        self.server = await asyncio.start_server(self._forward, "127.0.0.1", 0)
        address = f"127.0.0.1:{self.server.sockets[0].getsockname()[1]}"
        processes.started.append(Program([sys.executable, collector.__file__, address], processes.directory))
        return await (await Client.connect(node.address)).start_workflow("Collect", id="w", task_queue="q")

    async def point_at(self, node):
        self.node = node
        for writer in self.writers:
            writer.close()
        return (await Client.connect(node.address)).get_workflow_handle("w")

    async def _forward(self, reader, writer):
        async def copy(source, sink):
            with contextlib.closing(sink), contextlib.suppress(OSError):
                while data := await source.read(65536):
                    sink.write(data)

        self.writers.append(writer)
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            answers, requests = await asyncio.open_connection("127.0.0.1", self.node.port)
            await asyncio.gather(copy(reader, requests), copy(answers, writer))


def test_a_worker_continues_on_one_promoted_standby_without_the_lost_seconds(processes, bucket):
    standby, old = Standby(processes, *ARCHIVE), first_node(processes)

    async def main():
        nonlocal standby
        name = Name()
        run = await name.start(processes, old)
        await run.signal("add", "kept")
        assert await seen(run) == ["kept"]
        standby = standby.wait_until_following(old.group().applied_index).again().wait_until_following()
        away = bucket.rename(bucket.with_name("away"))
        await run.signal("add", "lost")
        assert await seen(run) == ["kept", "lost"]
        old.end()
        wait_for("the standby notices", lambda: standby.metric("failures_total"))
        assert "bucket" in standby.page("/readyz")
        away.rename(bucket)
        shutil.copytree(standby.wait_until_following().data_dir, processes.directory / "copy")
        assert "has taken over" in succeed(processes, "standby", "promote", *ARCHIVE, "--data-dir", standby.data_dir, DOWN)
        run = await name.point_at(standby)
        await run.signal("add", "end")
        assert await run.result() == ["kept", "end"]

    asyncio.run(asyncio.wait_for(main(), 600))
    before = standby.status()
    put(processes, standby, "new")
    node = standby.again().wait_until_running()
    assert (node.status().cluster_id, node.status().node_id) == (before.cluster_id, 2)
    # A repetition must not seal the new cluster.
    assert before.cluster_id in promote(processes, [node], *ARCHIVE, DOWN)
    assert get(processes, node) == "new"
    wait_for("the new chain grows", lambda: len(list((bucket / before.cluster_id / "1/log").iterdir())) > 1)
    node.end()
    (former,) = {path.parts[-3] for path in bucket.glob("*/1/log")} - {before.cluster_id}
    again = ("standby", *ARCHIVE, "--address", node.address, "--cluster", former, "--data-dir")
    assert "names another data directory" in refusal(processes, *again, "emptied")
    shutil.rmtree(processes.directory / "copy/state")
    assert "is an old copy" in refusal(processes, *again, "copy")


def test_three_standbys_fence_a_live_cluster_and_become_voters(processes):
    bound = ("--archive-lag-max", "4s")
    old = first_node(processes, *bound)
    # The wait comes from the archive, although the standbys have another bound.
    *standbys, unnamed = (Standby(processes, *ARCHIVE, "--archive-lag-max", "1h") for _ in range(4))
    index = put(processes, old, "old")
    for standby in [*standbys, unnamed]:
        standby.wait_until_following(index)
    began = time.monotonic()
    interrupted = processes.launch("standby", "promote", *ARCHIVE, "--members", ",".join(s.address for s in standbys))
    wait_for("the seal", lambda: "a seal names" in standbys[0].err.text)
    interrupted.end()
    standbys[0] = standbys[0].again()
    wait_for("the first node", lambda: any(" is node " in standby.out.text for standby in standbys))
    assert time.monotonic() - began >= 4.4
    promote(processes, standbys, *ARCHIVE)
    wait_for_voters(standbys[0], 3)
    assert [standby.status().node_id for standby in standbys] == [2, 3, 4]
    assert [get(processes, standby) for standby in standbys] == ["old"] * 3
    succeed(processes, "cluster", "verify", "-a", standbys[0].address)
    assert unnamed.wait() == 1
    assert f"does not name the standby at {unnamed.address}" in unnamed.err.text

    successor = standbys[0].status().cluster_id
    write = ("variable", "put", "v", "fenced", "-a", old.address)
    wait_for("the old cluster stops", lambda: successor in refusal(processes, *write))
    old.end()
    processes.node("--data-dir", "old", *ARCHIVE, *bound, port=old.port).wait_until_running()
    wait_for("it stays stopped", lambda: successor in refusal(processes, *write))
    standbys.pop().end()
    put(processes, standbys[0], "new")


def test_an_old_cluster_stops_although_its_folder_was_deleted(processes, bucket):
    old = first_node(processes)
    standby, name = Standby(processes, *ARCHIVE).wait_until_following(put(processes, old, "old")), old.status().cluster_id
    old.end()
    promote(processes, [standby], *ARCHIVE, "--old-cluster-is-down")
    (bucket / name).rename(bucket.parent / "deleted")
    old = processes.node("--data-dir", "old", *ARCHIVE, port=old.port).wait_until_running()
    wait_for("the old cluster stops", lambda: "the cluster has stopped" in old.err.text)
    assert standby.status().cluster_id in refusal(processes, "variable", "put", "v", "fenced", "-a", old.address)
    assert not (bucket / name).exists()


def test_a_planned_switch_and_the_way_back_lose_nothing(processes, bucket):
    async def main():
        name, node, values = Name(), first_node(processes), []
        run = await name.start(processes, node)
        assert await seen(run) == []
        for place in ("there", "back"):
            standby = Standby(processes, *ARCHIVE).wait_until_following()
            switch = asyncio.create_task(asyncio.to_thread(promote, processes, [standby], *ARCHIVE, "--from", node.address))
            signal_ = ("workflow", "signal", "w", "add", "-a", node.address, "--value")
            while (await asyncio.to_thread(processes.run, *signal_, f'"{place} {len(values)}"'))[0] == 0:
                values.append(f"{place} {len(values)}")
                assert not switch.done() or await switch
            assert "has stopped at entry" in await switch
            assert "has taken over" in promote(processes, [standby], *ARCHIVE, "--from", node.address)
            node, run = standby, await name.point_at(standby)
            found = await seen(run)
            # The outcome of the call that failed is unknown.
            assert found in (values, [*values, f"{place} {len(values)}"])
            values = [*found, place]
            succeed(processes, "workflow", "signal", "w", "add", "-a", node.address, "--value", f'"{place}"')
            # Without this image, the next standby has to cross from the first chain.
            wait_for("an image", lambda node=node: list(bucket.glob(f"{node.status().cluster_id}/1/image/*/manifest")))[0].unlink()
        await run.signal("add", "end")
        assert await run.result() == [*values, "end"]

    asyncio.run(asyncio.wait_for(main(), 600))


def test_mistakes_stop_seal_and_delete_nothing(processes, tmp_path, bucket):
    old, other = first_node(processes), processes.node("--bootstrap").wait_until_running()
    standby = Standby(processes, *ARCHIVE).wait_until_following()
    assert failure(standby.status).code() == grpc.StatusCode.UNAVAILABLE
    (tmp_path / "wrong").write_text("cd" * 32)
    (tmp_path / "both").write_text("cd" * 32 + "\n" + "ab" * 32)
    command, here, nobody = ("standby", "promote", *ARCHIVE), standby.address, f"127.0.0.1:{free_port()}"
    for text, *flags in [
        (DOWN, "--members", here),
        (f"a standby at {nobody}", "--members", f"{here},{nobody}", "--from", old.address),
        ("named twice", "--members", f"{here},{here}", DOWN),
        ("at most 5", "--members", ",".join([here] * 6), DOWN),
        ("not a standby", "--members", old.address, DOWN),
        ("not the directory of a standby", "--data-dir", "old", DOWN),
        ("--from names a node of cluster", "--members", here, "--from", other.address),
        ("Check --cluster", "--members", here, "--cluster", "another", DOWN),
        ("could not read the seal", "--members", here, "--archive-key-file", "both", DOWN),
    ]:
        assert text in refusal(processes, *command, *flags)
    (tmp_path / "node.conf").write_text("[serve]\narchive = bucket\narchive-key-file = key\n")
    check = ("--config", "node.conf", "--members", here, "--from", old.address, "--check")
    assert "could begin" in succeed(processes, "standby", "promote", *check)
    standby.wait_until_following(put(processes, old, "still"))
    put(processes, other, "still")
    assert "key" in refusal(processes, "standby", *ARCHIVE, "--archive-key-file", "wrong", "--address", nobody)

    standby.send(signal.SIGTERM)
    assert standby.wait() == 0
    old.end()
    other.end()
    before = files(tmp_path)
    assert "belongs to a standby" in refusal(processes, "--address", here, "--data-dir", standby.data_dir, "--bootstrap")
    assert "has the data of a node" in refusal(processes, "standby", *ARCHIVE, "--address", here, "--data-dir", "old")
    command += ("--data-dir", standby.data_dir, DOWN)
    assert "could begin" in succeed(processes, *command, "--check")
    assert files(tmp_path) == before

    store = (standby.data_dir / "state/1.state").stat().st_ino
    assert "Start its nodes" in succeed(processes, *command)
    # This is what a crash before the last step leaves.
    (standby.data_dir / "identity").unlink()
    succeed(processes, *command)
    node = processes.node("--data-dir", standby.data_dir, *ARCHIVE, port=standby.port).wait_until_running()
    assert get(processes, node) == "still"
    assert (standby.data_dir / "state/1.state").stat().st_ino == store


def test_a_secured_standby_outlasts_a_full_disk_and_exits_when_promoted(processes, tmp_path):
    certs = make_certificates(tmp_path / "certs")
    (tmp_path / "token").write_text(token := "token-of-the-admin-0123456789")
    (tmp_path / "access").write_text(f"token ada sha256:{hashlib.sha256(token.encode()).hexdigest()} admin\n")
    (tmp_path / "secret").write_text("secret-of-the-cluster-0123456789-0123456789")
    security = (*server_flags(certs), "--access-file", "access", "--cluster-token-file", "secret")
    with contextlib.closing(SmallDisk(tmp_path / "disk", 256)) as disk:
        standby = Standby(processes, *ARCHIVE, *security, "--exit-when-promoted", data_dir="disk/data", prefix=disk.prefix)
        wait_for("the standby waits", lambda: "no archive yet" in standby.page("/readyz"))
        disk.fill_but_for(32 << 10)
        old = first_node(processes)
        wait_for("the disk is full", lambda: "free some space" in standby.page("/readyz"))
        command = ("standby", "promote", *ARCHIVE, "--members", standby.address, DOWN, "--tls-ca", certs / "ca.pem")
        assert "bearer token" in refusal(processes, *command)
        assert "cannot continue" in refusal(processes, *command, "--token-file", "token")
        disk.free()
        standby.wait_until_following(put(processes, old, "kept"))
        old.end()
        assert "Start its nodes" in succeed(processes, *command, "--token-file", "token")
        assert standby.wait() == 0
        shutil.copytree(disk.inside / "data", tmp_path / "new")
    assert get(processes, processes.node("--data-dir", "new").wait_until_running()) == "kept"
