"""A codec that reverses bytes, and takes a random time."""

import asyncio
import os
import random


class Sealing:
    async def encode(self, payloads):
        await asyncio.sleep(random.random() / 200)
        return [type(one)(metadata={"encoding": b"binary/sealed"}, data=one.SerializeToString()[::-1]) for one in payloads]

    async def decode(self, payloads):
        await asyncio.sleep(random.random() / 200)
        return [type(one).FromString(one.data[::-1]) if one.metadata["encoding"] == b"binary/sealed" else one for one in payloads]


class Salted(Sealing):
    """It never repeats its bytes."""

    async def encode(self, payloads):
        encoded = await super().encode(payloads)
        for payload in encoded:
            payload.data += os.urandom(8)
        return encoded

    async def decode(self, payloads):
        for payload in payloads:
            payload.data = payload.data[:-8] if payload.metadata["encoding"] == b"binary/sealed" else payload.data
        return await super().decode(payloads)
