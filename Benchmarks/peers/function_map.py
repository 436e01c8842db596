"""Maps a function of one step over numbers, and prints the seconds. Arguments: ADDRESS COUNT LIMIT."""

import asyncio
import sys
import time

import raftoral

app = raftoral.App("map", lease=60)


async def twice(number: int) -> int:
    return 2 * number


@app.function
async def double(ctx: raftoral.Context, number: int) -> int:
    return await ctx.step(twice, number)


@app.function
async def double_all(ctx: raftoral.Context, count: int, limit: int) -> bool:
    return await ctx.map(double, range(count), limit=limit) == list(range(0, 2 * count, 2))


async def main(address: str, count: str, limit: str) -> None:
    async with app.serve(address):
        began = time.monotonic()
        if not await (await double_all.start(int(count), int(limit))).result():
            sys.exit("the results are wrong")
        print(time.monotonic() - began, flush=True)
        # The caller reads its peak memory, and ends it.
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
