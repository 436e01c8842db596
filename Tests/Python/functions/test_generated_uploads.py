"""On a slow link, a call that makes progress is not given up, and small calls overtake uploads."""

import asyncio
import hashlib
import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from raftoral._wire.channel import Channel
from raftoral._wire.settings import Settings

from functions.programs import probe
from functions.scripted_peer import GRPC, Peer, headers, success
from functions.sites import IS_LONG
from support import http2_frames as h2
from support.nodes import PATIENCE

# The link needs longer for all uploads than a call may be silent.
TIMEOUT_SECONDS, UPLOAD_SECONDS = 4, 6
TRANSPORTS = [("python", "builtin"), ("typescript", "builtin"), ("typescript", "node:http2"), ("python", "grpcio")]


def digest(request):
    return success(request, hashlib.sha256(request.body).digest())


def upload(language, transport, seed):
    drawn = random.Random(seed)
    largest = drawn.choice([30_000, 300_000, 1_000_000])
    sizes = [drawn.randint(17_000, largest) for _ in range(drawn.randint(30, 90) if largest < 100_000 else drawn.randint(4, 9))]
    with Peer(digest, bytes_per_second=sum(sizes) / UPLOAD_SECONDS) as peer:
        ends = probe(language, peer.address, sizes=sizes, timeout=TIMEOUT_SECONDS, transport=transport, beats=True)
    assert ends.keys() == {"OK"}, (seed, ends)
    # The waits of the small calls are measured in bytes, which do not pass while the machine is busy.
    beats = [0, *(request.offset for request in peer.requests if len(request.body) == 1), peer.offset]
    assert max(after - before for before, after in itertools.pairwise(beats)) < peer.offset / 2, seed
    assert transport == "grpcio" or not any("grpc-timeout" in request.fields for request in peer.requests if len(request.body) > 1)


@pytest.mark.parametrize("batch", range(10 if IS_LONG else 1))
@pytest.mark.parametrize(("language", "transport"), TRANSPORTS)
def test_uploads_arrive_and_small_calls_overtake_them(language, transport, batch):
    seeds = [f"{language} {transport} {batch} {index}" for index in range(5 if IS_LONG else 1)]
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda seed: upload(language, transport, seed), seeds))


def test_an_answer_that_makes_progress_meets_no_deadline(language):
    def answer(request):
        yield headers(request, GRPC)
        for byte in (message := h2.message(request.body)):
            time.sleep(UPLOAD_SECONDS / len(message))
            yield h2.frame(h2.DATA, 0, request.stream, bytes([byte]))
        yield headers(request, {"grpc-status": "0"}, h2.END_STREAM)

    with Peer(answer) as peer:
        assert probe(language, peer.address, sizes=[30], timeout=TIMEOUT_SECONDS) == {"OK": 1}


def test_an_upload_that_makes_no_progress_meets_its_deadline(language):
    with Peer(is_mute=True) as peer:
        assert probe(language, peer.address, sizes=[100_000] * 3, timeout=0.2) == {"DEADLINE_EXCEEDED": 3}


def test_a_callback_that_raises_takes_no_other_answer_with_it():
    async def main(address):
        channel, ended = Channel(Settings(address, {})), asyncio.get_running_loop().create_future()
        channel.peers.pong_seconds = PATIENCE
        for done in lambda *_: 1 / 0, lambda code, _: ended.set_result(code):
            channel.free_link().call("/echo", b"", PATIENCE, done)
        try:
            return await asyncio.wait_for(ended, PATIENCE)
        finally:
            channel.close()

    with Peer(lambda request: b"".join(map(success, peer.requests)) if request.stream > 1 else b"") as peer:
        assert asyncio.run(main(peer.address)) == "OK"
