"""The child process that renews the leases of a Python worker with many threads."""

import asyncio
import contextlib
import signal
import ssl
import threading

import pytest
import raftoral
from raftoral._client.client import Client
from raftoral._wire import schema as pb
from raftoral._wire.settings import Settings
from raftoral._worker import keeper
from raftoral._worker.lease import Lease

from functions.peer_certificates import certificate, serving  # noqa: F401
from functions.scripted_peer import Peer
from support.nodes import PATIENCE


async def until(condition, action=lambda: None):
    async with asyncio.timeout(PATIENCE):
        while not condition():
            action()
            await asyncio.sleep(0.02)


@contextlib.contextmanager
def keeping(peer, **options):
    """A keeper with one short lease. Its client makes no call, so all requests are the child's."""
    client = Client(Settings(peer.address, options))
    with contextlib.closing(keeper.Keeper(client, 120)) as kept:
        kept.keep([Lease(client, pb.PollActivityTaskQueueResponse(task_token=b"task"), 0, 1)])
        yield kept


@pytest.mark.parametrize(("transport", "has_key_file"), [("builtin", True), ("builtin", False), ("grpcio", False)])
def test_the_child_has_the_certificates_and_the_newest_token(certificate, tmp_path, transport, has_key_file):  # noqa: F811
    tls, key, both = serving(certificate, "h2"), certificate.with_suffix(".key"), tmp_path / "both.pem"
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_verify_locations(certificate)
    both.write_text(certificate.read_text() + key.read_text())
    own = {"tls_cert": certificate, "tls_key": key} if has_key_file else {"tls_cert": both}

    async def use(kept, token):
        kept.client.channel.peers.token = token
        kept.tick(kept.ticked, 1_000)
        await until(lambda: any(one.fields.get("authorization") == f"Bearer {token}" and b"task" in one.body for one in peer.requests))

    async def main():
        with keeping(peer, tls_ca=certificate, tls_server_name="flows.test", transport=transport, **own) as kept:
            await use(kept, "first")
            await use(kept, "second")

    with Peer(tls=tls) as peer:
        asyncio.run(main())


def test_a_backlog_shrinks_between_ticks_and_has_a_limit(caplog):
    async def main():
        with keeping(peer) as kept:
            child = kept.child
            kept.tell("drop", "x" * 500_000)
            kept.flush()
            await until(lambda: len(kept.unsent) < 100, lambda: kept.tell("drop", 0))
            child.send_signal(signal.SIGSTOP)
            kept.tell("drop", "x" * (keeper.UNREAD_BYTE_COUNT_MAX - 1_000))
            kept.flush()
            assert kept.child
            kept.tell("drop", "x" * (2 << 20))
            kept.flush()
            assert child.returncode == -signal.SIGKILL and not kept.unsent and "it does not read" in caplog.text

    with Peer() as peer:
        asyncio.run(main())


def test_a_dead_child_is_replaced_although_no_further_step_begins(address, monkeypatch):
    monkeypatch.setattr(keeper, "_RESTART_SECONDS", 0)
    monkeypatch.setattr(keeper, "_TURN_COUNT_MIN", 1e6)
    app, finished = raftoral.App("kept"), threading.Event()

    @app.function
    async def work(ctx):
        await ctx.step(finished.wait, 2 * PATIENCE)

    async def main():
        async with app.serve(address):
            kept = app._connected().worker.steps.keeper
            try:
                await work.start()
                await until(lambda: kept.child)
                (first := kept.child).kill()
                await until(lambda: kept.child not in (None, first))
            finally:
                finished.set()

    asyncio.run(main())
