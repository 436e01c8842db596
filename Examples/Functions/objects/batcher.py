"""A batcher collects the items of each key, and starts one run when the batch is full or its period has ended."""

import asyncio
import contextlib
from dataclasses import dataclass, field
from datetime import timedelta

import raftoral

app = raftoral.App("batcher")
SIZE = 3
PERIOD = timedelta(seconds=2)


@dataclass
class Batch:
    items: list[str] = field(default_factory=list)
    timer_id: str = ""


batches = app.object("Batch", Batch)


@batches.method
async def add(ctx: raftoral.ObjectContext[Batch], item: str) -> None:
    ctx.state.items.append(item)
    if len(ctx.state.items) >= SIZE:
        await close(ctx)
    elif not ctx.state.timer_id:
        ctx.state.timer_id = await ctx.start_child(end_period.of(ctx.key).options(delay=PERIOD))


@batches.method
async def end_period(ctx: raftoral.ObjectContext[Batch]) -> None:
    if ctx.id == ctx.state.timer_id:
        await close(ctx)


async def close(ctx: raftoral.ObjectContext[Batch]) -> None:
    """An item that arrives meanwhile waits for the key, and begins the next batch."""
    await ctx.start_child(digest, ctx.key, ctx.state.items)
    ctx.clear()


def send_mail(user: str, items: list[str]) -> None:
    print(f"mail to {user}: {', '.join(items)}", flush=True)


@app.function
async def digest(ctx: raftoral.Context, user: str, items: list[str]) -> None:
    await ctx.step(send_mail, user, items)


async def main() -> None:
    async with app.serve():
        for number in range(1, 6):
            await add.of("ada").call(f"comment {number}")
        print("Press Ctrl+C to stop.", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(main())
