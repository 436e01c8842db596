"""Serves maps and the small calls of a context, with the options in its argument. Files of the test hold items or fail them."""

import asyncio
import json
import os
import sys
from pathlib import Path

import raftoral.testing
from raftoral import attempt

from functions.sealing import Sealing

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], strict=OPTIONS.get("strict", True))


def write(what):
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt().workflow_id, "what": what, "key": attempt().key}) + "\n")


async def work(item):
    name, size, *_ = *item.split("*"), 0
    write(f"+{name}")
    try:
        while os.path.exists(f"hold-{name}"):
            await asyncio.sleep(0.02)
    finally:
        write(f"-{name}")
    if os.path.exists(f"fail-{name}"):
        raise raftoral.Failed("no", name, type="Declined")
    if os.path.exists(f"pause-{name}"):
        raise OSError("down")
    return name.ljust(int(size), ".")


@app.function
async def one(ctx, item: str) -> str:
    return await ctx.options(attempts=OPTIONS.get("attempts", 100), backoff=0.01).step(work, item)


async def listed():
    return json.loads(Path("items").read_text())


@app.function
async def many(ctx, limit, padding=0):
    items = await ctx.step(listed)
    items = {"reverse": items[::-1], "empty": []}.get(OPTIONS.get("change"), items)
    results = await ctx.map(one, (f"{item}*{0:{padding}}" if padding else item for item in items), limit=OPTIONS.get("limit", limit))
    return [f"{text.rstrip('.')}*{len(text)}" if "." in text else text for text in results]


@app.function
async def tagged(ctx, item: dict[str, set[str]]) -> str:
    return await ctx.step(work, "".join(sorted(item["tags"])))


@app.function
async def many_tagged(ctx, words):
    return await ctx.map(tagged, [{"tags": set(word)} for word in words], limit=1)


@app.function
async def guarded(ctx, limit):
    items = await ctx.step(listed)
    async with ctx.saga() as undo:
        undo(write, "undone")
        return await ctx.map(one, items, limit=limit)


@app.function(limit=100)
async def misuses(ctx, kind):
    if kind == "progress":
        ctx.set_progress("x" * 2_047)
    if kind in ("set", "sets"):
        await ctx.map(app.remote("one", queue=app.queue), {"a", "b"} if kind == "set" else [{"stops": {"a", "b"}, "route": ["b", "a"]}], limit=1)
    function = {"body": work, "self": misuses, "id": one.options(id="one"), "remote": app.remote("one", queue=app.queue)}.get(kind, one)
    await ctx.map(function, ["a"] * (250_001 if kind == "count" else 1), limit={"limit": 1_001, "remote": 21}.get(kind, 1))


@app.function
async def shows(ctx):
    print("replays" if ctx.is_replaying else "begins", flush=True)
    if OPTIONS.get("change"):
        ctx.set_progress("added")
    while (value := await ctx.receive("show")) != "again":
        ctx.set_progress("x" * 2_046)
        ctx.set_progress(value)
    ctx.continue_as_new()


@app.function
async def cancels(ctx, other):
    await ctx.cancel(other)
    await ctx.step(write, "asked")


async def main():
    options = {"namespace": OPTIONS["namespace"], "cache": OPTIONS.get("cache", 1000), "codec": Sealing() if OPTIONS.get("sealed") else None}
    async with app.serve(OPTIONS["address"], store=OPTIONS.get("store"), **options):
        print("serving", flush=True)
        await asyncio.Event().wait()


if "replay" in OPTIONS:
    print(raftoral.testing.replay(app, OPTIONS["replay"]))
else:
    asyncio.run(main())
