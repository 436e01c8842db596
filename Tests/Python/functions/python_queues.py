"""Functions with keys, limits and step queues. As a program, it serves them, or only starts them."""

import asyncio
import json
import os
import sys
import time
from datetime import timedelta

import raftoral

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], build=OPTIONS.get("build"))
app.step_queue("model", limit=3, limit_per_key=2)
app.step_queue("mail", rate=OPTIONS.get("rate", 100.1), rate_per_key=0.0001)


def work(what: str) -> None:
    """It ends once the file `go` exists."""
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": raftoral.attempt().workflow_id, "what": what, "pid": os.getpid()}) + "\n")
    while not os.path.exists("go"):
        time.sleep(0.05)


@app.function(key=lambda tenant, later: tenant, limit=OPTIONS.get("limit", 3), limit_per_key=2, overlap="wait")
async def convert(ctx, tenant, later=None):
    if later:
        ctx.continue_as_new(tenant=later)
    await ctx.step(work, tenant)


@app.function
async def fan_out(ctx, tenants, is_map):
    await (ctx.map(convert, tenants, limit=10) if is_map else asyncio.gather(*(ctx.child(convert, one) for one in tenants)))


@app.function
async def helper(ctx, tenant, queue, is_first):
    if is_first:
        ctx.continue_as_new(tenant, queue, False)
    await ctx.options(queue=queue).step(work, tenant)


@app.function(key=lambda tenant, *_: tenant)
async def ask(ctx, tenant, queue, delegates=False):
    await (ctx.child(helper, tenant, queue, True) if delegates else ctx.options(queue=queue).step(work, tenant))


@app.function(key=lambda: "house", limit_per_key=1, schedule=timedelta(seconds=1) if OPTIONS.get("schedule") else None, overlap="wait")
async def sweep(ctx):
    await ctx.step(work, ctx.id)


async def main():
    options = {name: OPTIONS[name] for name in ("namespace", "only", "token", "lazy", "cache") if name in OPTIONS}
    async with (app.connect if OPTIONS.get("connects") else app.serve)(OPTIONS["address"], **options):
        if OPTIONS.get("applies"):
            await app.apply_limits()
        if "scheduled" in OPTIONS:
            await (await convert.schedule("yearly", "0 0 1 1 *", OPTIONS["scheduled"])).trigger()
        for _ in range(OPTIONS.get("failures", 0)):
            print(*await asyncio.gather(convert.start("lost"), return_exceptions=True))
        await asyncio.gather(*(globals()[name].start(*args) for name, *args in OPTIONS.get("starts", ())))
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
