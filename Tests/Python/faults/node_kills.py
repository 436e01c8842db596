"""Kills nodes under clients of Temporal's SDK."""

import asyncio
import time

from temporalio.service import RPCError, RPCStatusCode

# What a client sees while a leader is chosen.
PASSING = {RPCStatusCode.UNAVAILABLE, RPCStatusCode.DEADLINE_EXCEEDED, RPCStatusCode.CANCELLED, RPCStatusCode.UNKNOWN}


async def persist(call):
    """Repeats a call that fails because a node has died."""
    deadline = time.monotonic() + 120
    while True:
        try:
            return await call()
        except RPCError as error:
            if error.status not in PASSING or time.monotonic() > deadline:
                raise
            await asyncio.sleep(0.05)


async def kill_nodes(processes, nodes, flags, chance, done, count=4):
    for _ in range(count):
        await asyncio.sleep(chance.uniform(0.5, 2.5))
        place = chance.randrange(len(nodes))
        nodes[place].process.kill()
        await asyncio.to_thread(nodes[place].wait)
        await asyncio.sleep(chance.uniform(0, 2))
        nodes[place] = processes.node(*flags, port=nodes[place].port)
        await asyncio.to_thread(nodes[place].wait_until_running)
    done.set()
