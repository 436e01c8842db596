"""Functions that put load on a worker, or outlive it. As a program, it serves them, also with the SDK of 0.5.0."""

import asyncio
import contextlib
import contextvars
import ctypes
import json
import multiprocessing
import os
import signal
import sys
import time
import uuid

import raftoral
from raftoral import attempt

OPTIONS = json.loads(sys.argv[1])
app = raftoral.App(OPTIONS["queue"], lease=OPTIONS["lease"], **({"on_max_attempts": "fail"} if OPTIONS.get("fails") else {}))
tenant = contextvars.ContextVar("tenant", default=None)


def write(what, **facts):
    entry = {"id": attempt().workflow_id, "what": what, "attempt": attempt().number, "pid": os.getpid(), **facts}
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps(entry) + "\n")


def in_thread(job):
    write("begins", name=job["name"], thread=True, tenant=tenant.get())
    while not os.path.exists(job.get("gate", ".")):
        time.sleep(0.05)
    write("ends", name=job["name"], thread=True)
    return "x" * job.get("size", 0)


async def on_loop(job):
    write("begins", name=job["name"], tenant=tenant.get())
    while not os.path.exists(job.get("gate", ".")):
        await asyncio.sleep(0.05)
    write("ends", name=job["name"])
    return "x" * job.get("size", 0)


async def perform(ctx, job):
    tenant.set(job["name"])
    options = {"attempts": 1, "backoff": 0.01} | {key: job[key] for key in ("name", "attempts", "timeout", "queue") if key in job}
    return len(await ctx.options(**options).step(in_thread if job.get("thread") else on_loop, job))


@app.function
async def stages(ctx, *lists):
    """Runs the jobs of each list in parallel."""
    return [await asyncio.gather(*(perform(ctx, job) for job in jobs)) for jobs in lists]


@app.function
async def desk(ctx):
    """Runs the job of each signal, until an empty one."""
    notes = []

    def note(text):
        notes.append(text)
        return len(notes)

    ctx.on_query("worker", lambda: os.getpid())
    ctx.on_update("note", note)
    while job := await ctx.receive("job"):
        await perform(ctx, job)
    return notes


@app.function
async def ships(ctx, size):
    """The result of its step has this size. With 0, it is no value that can be stored."""

    async def ship():
        write("ship")
        return "x" * size or object()

    async with ctx.saga() as undo:
        undo(write, "refund")
        return await ctx.step(ship)


@app.function
async def guesses(ctx, catches):
    """Two undos precede one step, so neither knows the key of its step."""

    async def refund():
        with contextlib.suppress(*[Exception] * catches):
            write("refund", undone=attempt().undone_key)

    async with ctx.saga() as undo:
        undo(refund)
        undo(refund)
        await ctx.step(write, "charge")
        raise raftoral.Failed("sold out")


@app.function
async def misuses(ctx):
    """Its step emits a value that is too large."""

    def notify():
        write("notify")
        attempt().emit("x" * (3 << 20))

    async with ctx.saga() as undo:
        undo(write, "refund")
        await ctx.step(notify)


@app.function
async def repeats(ctx, is_bound):
    """Two branches have a step of the same name."""

    async def mail(reads_key):
        return attempt().key if reads_key else write("mail")

    async def branch(reads_key):
        await (ctx.receive("go") if reads_key else ctx.sleep(0.001))
        options = {"undo": lambda *_: None} if is_bound else {}
        return await (undo if is_bound else ctx).options(**options).step(mail, reads_key)

    async with ctx.saga() as undo:
        undo(write, "refund")
        return (await asyncio.gather(branch(False), branch(True)))[1]


@app.function
async def books(ctx):
    """The first attempt outlasts its timeout, and does not stop."""

    def reserve():
        if attempt().number == 1:
            while not attempt().is_aborted:
                time.sleep(0.02)
            write("aborted")
            while not os.path.exists("slow"):
                time.sleep(0.02)
        write("reserved")

    async with ctx.saga() as undo:
        undo(write, "released")
        await ctx.options(timeout=0.2, backoff=0.01).step(reserve)
        raise raftoral.Failed("declined")


@app.function
async def throttled(ctx, delay, backoff):
    async def call():
        write("call")
        if attempt().number == 1:
            raise raftoral.RetryLater("rate limit", delay=delay)

    await ctx.options(backoff=backoff).step(call)


@app.function
async def draws(ctx):
    return str(uuid.uuid4())


@app.function
async def starves(ctx, count, seconds):
    """Its threads keep the interpreter's lock from the event loop, as computations do, but use no processor."""

    def hog(number):
        in_thread({"name": number, "gate": "hog"})
        if not number:
            ctypes.PyDLL(None).sleep(seconds)
            open("fed", "w").close()
        while not os.path.exists("fed"):
            time.sleep(0.05)
        time.sleep(0.3)
        return attempt().is_aborted

    return await asyncio.gather(*(ctx.options(attempts=1).step(hog, number) for number in range(count)))


@app.function
async def forks(ctx):
    def convert():
        (child := multiprocessing.get_context("fork").Process(target=time.sleep, args=(20,))).start()
        child.terminate()
        child.join()
        return child.exitcode

    return await ctx.step(convert)


class FlakyCodec:
    """It fails once for the value "x", and always for "xx"."""

    has_failed = False

    def encode(self, payloads):
        if payloads[0].data == b'"xx"' or payloads[0].data == b'"x"' and not self.has_failed:
            self.has_failed = True
            raise OSError("no key")
        return payloads

    def decode(self, payloads):
        return payloads


async def main():
    options = {name: OPTIONS[name] for name in ("cache", "grace", "queues", "slots", "threads", "timeout") if name in OPTIONS}
    options["codec"] = FlakyCodec() if OPTIONS.get("flaky") else None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, (stop := asyncio.Event()).set)
    async with app.serve(OPTIONS["address"], namespace=OPTIONS["namespace"], **options):
        if queue := OPTIONS.get("namesake"):
            await app.remote("stages", queue=queue).options(id=queue).start([{"name": "remote"}])
        print("serving", flush=True)
        await stop.wait()


asyncio.run(main())
