"""The program of test_lazy.py. Tests/TypeScript/lazy.js is its twin."""

import asyncio
import json
import signal
import sys

import raftoral

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"])


@app.function
async def double(ctx, number):
    return await ctx.step(sum, [number, number])


if OPTIONS.get("has_objects"):

    @app.object("Counter", dict).method
    async def touch(ctx):
        pass


async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, (stop := asyncio.Event()).set)
    async with getattr(app, OPTIONS["call"])(OPTIONS["address"], lazy=True, timeout=OPTIONS["timeout"]):
        print("serving", flush=True)
        if OPTIONS.get("starts"):
            try:
                print("result", await (await double.start(21)).result(), flush=True)
            except raftoral.CallError as error:
                print("error", error.code, error.message, flush=True)
        else:
            await stop.wait()


asyncio.run(main())
