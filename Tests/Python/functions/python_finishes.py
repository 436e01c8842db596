"""The program of test_finish_cases.py. Tests/TypeScript/finishes.js is its twin."""

import asyncio
import json
import logging
import os
import signal
import sys
import time

import raftoral
from raftoral import attempt
from raftoral._worker.finishes import Rescue

from functions.sealing import Sealing

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"])
logging.basicConfig(level=logging.INFO, stream=sys.stdout)
if not OPTIONS.get("rescues"):
    # A busy machine looks like blocking code.
    Rescue.look = lambda _: None


def act(what):
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt().workflow_id, "what": what, "attempt": attempt().number}) + "\n")
    if what == "retried" and attempt().number == 1:
        raise OSError("not yet")
    return what * 20_000 if what == "large" else what


def trap():
    if os.path.exists("kill"):
        os.kill(os.getpid(), signal.SIGKILL)
    if os.path.exists("bug"):
        raise ValueError("a bug")
    while os.path.exists("block"):
        time.sleep(0.02)


@app.function
async def script(ctx, words):
    """Any word without a meaning is the name of a step. Returns what it has seen, in order."""
    seen, loop = [], asyncio.get_running_loop()
    ctx.on_query("seen", lambda: seen)
    ctx.on_query("time", loop.time)
    ctx.on_update("note", lambda: seen.append("note"))

    async def step(name):
        seen.append((await ctx.options(name=name, attempts=1 if name == "once" else 3, backoff=0.01).step(act, name))[:10])
        ctx.logger.info("%s has seen %s.", ctx.id, " ".join(seen))

    async def note(wait, argument):
        await wait(argument)
        seen.append("note")

    for word in words.split():
        match word:
            case "listen":
                branch = asyncio.create_task(note(ctx.receive, "note"))
            case "alarm" | "timer":
                branch = asyncio.create_task(note(ctx.sleep, 1 if word == "alarm" else 3600))
            case "untimer":
                branch.cancel()
            case "notes":
                ctx.uuid()
                ctx.set_progress(len(seen))
            case "sleep":
                await ctx.sleep(0.001)
            case "wait":
                await ctx.receive("go")
            case "both":
                await asyncio.gather(step("left"), step("right"))
            case "replaying":
                if not ctx.is_replaying:
                    print(f"{ctx.id} is live.", flush=True)
            case "chatter":
                for _ in range(101):
                    ctx.logger.info("%s chatters.", ctx.id)
            case "trap":
                trap()
            # Only in Python.
            case "time":
                seen.append(str(round(loop.time() * 1000)))
            case "advice":
                seen.append(str(ctx.should_continue_as_new))
            case "mutate":
                ctx.logger.info("%s has %s.", ctx.id, seen)
                seen.append("more")
            case _:
                await step(word)
    return " ".join(seen)


async def main():
    sizes = {name: OPTIONS[name] for name in ("cache", "slots") if name in OPTIONS}
    async with app.serve(OPTIONS["address"], **sizes, codec=Sealing() if OPTIONS.get("sealed") else None):
        print("serving", flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
