"""Kill this program after it has charged, and start it again: it ships, and does not charge twice."""

import asyncio

import raftoral

app = raftoral.App("orders")


def charge(item: str) -> None:
    print("charged for", item, flush=True)


@app.function
async def buy(ctx: raftoral.Context, item: str) -> str:
    await ctx.step(charge, item)
    await ctx.sleep(5)
    return f"shipped {item}"


async def main() -> None:
    async with app.serve():
        run = await buy.options(id="order-7").start("a book")
        print(await run.result())


if __name__ == "__main__":
    asyncio.run(main())
