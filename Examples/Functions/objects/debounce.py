"""A debounce turns a burst of edits into one run, which gets the last text."""

import asyncio
import contextlib
from dataclasses import dataclass

import raftoral

app = raftoral.App("debounce")


@dataclass
class Burst:
    text: str = ""
    quiet_timer_id: str = ""
    deadline_timer_id: str = ""


def debounce(function: raftoral.Function[[str, str], None], *, period: float, at_most: float) -> raftoral.Method[[str], None]:
    """Starts `function(key, text)` after `period` seconds without a call, or `at_most` seconds after the first call."""
    bursts = app.object(f"Debounce-{function.name}", Burst)

    @bursts.method
    async def push(ctx: raftoral.ObjectContext[Burst], text: str) -> None:
        ctx.state.text = text
        ctx.state.quiet_timer_id = await ctx.start_child(fire.of(ctx.key).options(delay=period))
        if not ctx.state.deadline_timer_id:
            ctx.state.deadline_timer_id = await ctx.start_child(fire.of(ctx.key).options(delay=at_most))

    @bursts.method
    async def fire(ctx: raftoral.ObjectContext[Burst]) -> None:
        if ctx.id in (ctx.state.quiet_timer_id, ctx.state.deadline_timer_id):
            await ctx.start_child(function, ctx.key, ctx.state.text)
            ctx.clear()

    return push


def write_index(page: str, text: str) -> None:
    print(f"indexed {page}: {text}", flush=True)


@app.function
async def reindex(ctx: raftoral.Context, page: str, text: str) -> None:
    await ctx.step(write_index, page, text)


edit = debounce(reindex, period=2, at_most=10)


async def main() -> None:
    async with app.serve():
        for text in "H", "Hel", "Hello":
            await edit.of("home").call(text)
        print("Press Ctrl+C to stop.", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(main())
