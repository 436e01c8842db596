"""A function and an object that note what reaches them. The arguments are an address, a queue and a store."""

import sys

import raftoral

from functions.sealing import Sealing

address, queue, store = sys.argv[1:]
app = raftoral.App(queue)
wallets = app.object("Wallet", list)


@app.function(name="Order")
async def order(ctx: raftoral.Context, *seen: object) -> list[object]:
    noted = list(seen)

    def add(value: object) -> int:
        noted.append(value)
        return len(noted)

    ctx.on_update("add", add)
    while (value := await ctx.receive("go")) != "end":
        if value == "continue":
            ctx.continue_as_new(*noted)
        noted.append(value)
    return noted


@wallets.method
async def hold(ctx: raftoral.ObjectContext[list[object]], value: object) -> int:
    ctx.state.append(value)
    return len(ctx.state)


app.run(address, codec=Sealing(), store=store)
