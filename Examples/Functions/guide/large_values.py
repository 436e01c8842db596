"""The example of docs/functions/large-values.md."""

import raftoral
from raftoral import Context

app = raftoral.App("scans")


def scan(pages: int) -> bytes:
    return bytes(pages * 1_000_000)


@app.function
async def archive(ctx: Context, pages: int) -> bytes:
    return await ctx.step(scan, pages)


async def main(store: str) -> None:
    async with app.serve(store=store):  # "/mnt/values" or "s3://bucket/values"
        run = await archive.start(3)
        print(len(await run.result()))
