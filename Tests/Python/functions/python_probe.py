"""Calls an echo server through the SDK's transport, and prints how each call has ended. test_transport.py has the options."""

import asyncio
import hashlib
import json
import os
import sys

from raftoral._wire.channel import Channel
from raftoral._wire.settings import Settings


async def main(address, sizes, rounds=1, first_id=None, timeout=120, transport="builtin", beats=False):
    async def call(channel, size):
        sent, ended = os.urandom(size), asyncio.get_running_loop().create_future()
        channel.free_link().call("/echo", sent, timeout, lambda *outcome: ended.set_result(outcome))
        code, answer = await ended
        print("DIFFERENT" if code == "OK" and answer not in (sent, hashlib.sha256(sent).digest()) else code)

    for _ in range(rounds):
        channel = Channel(Settings(address, {"transport": transport}))
        # A test's server that a busy machine holds up is not dead.
        channel.peers.pong_seconds = 120
        if first_id:
            channel.free_link().next_id = first_id
        calls = asyncio.gather(*(call(channel, size) for size in sizes))
        while beats and not calls.done():
            await asyncio.sleep(0.1)
            await call(channel, 1)
        await calls
        channel.close()


asyncio.run(main(**json.loads(sys.argv[1])))
