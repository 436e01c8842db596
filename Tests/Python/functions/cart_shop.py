"""An app with carts as objects, whose worker runs in the test's process."""

import asyncio
import dataclasses
import uuid

import raftoral

from support.nodes import PATIENCE


@dataclasses.dataclass
class Cart:
    items: list[str] = dataclasses.field(default_factory=list)
    token: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)


class Shop:
    def __init__(self, address, is_strict=True):
        self.address, self.app = address, raftoral.App(uuid.uuid4().hex, strict=is_strict)
        self.carts = self.app.object(self.app.queue, Cart)

        @self.carts.method
        async def put(ctx, item: str, *, is_stubborn: bool = False) -> int:
            try:
                if is_stubborn:
                    await ctx.receive("never")
            except asyncio.CancelledError:
                pass
            ctx.state.items.append(item)
            return len(ctx.state.items)

        self.put = put.of("ada")

    def run(self, work, **options):
        async def serve():
            async with self.app.serve(self.address, **options), asyncio.timeout(PATIENCE):
                return await work()

        return asyncio.run(serve())


async def until(condition):
    while not condition():
        await asyncio.sleep(0.01)
