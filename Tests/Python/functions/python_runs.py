"""An app that makes one call for each line of its input. consoles.py has the fields, and runs.js is its twin."""

import asyncio
import contextlib
import dataclasses
import functools
import inspect
import json
import os
import sys
import tempfile

import raftoral

given = json.loads(sys.argv[1])
app = raftoral.App(given["queue"], on_max_attempts="fail" if given["portable"] else "pause", lease=120)


@dataclasses.dataclass
class Receipt:
    code: int
    scan: str = ""


class Salting:
    """Like a cipher, it never gives the same bytes twice."""

    def encode(self, payloads):
        return [type(one)(metadata={"encoding": b"binary/salted"}, data=os.urandom(8) + one.SerializeToString()[::-1]) for one in payloads]

    def decode(self, payloads):
        return [type(one).FromString(one.data[8:][::-1]) for one in payloads]


async def reserve() -> None:
    pass


async def charge() -> Receipt:
    raise ConnectionError("the bank is down")


@app.function(overlap="wait")
async def obey(ctx, progress=None):
    if progress is not None:
        ctx.set_progress(progress)
    order = await ctx.receive("go", str)
    if order == "continue":
        ctx.continue_as_new()
    if order == "fail":
        raise raftoral.Failed("no")
    if order == "bug":
        raise TypeError("a bug")
    if order == "child":
        await ctx.child(pay.options(attributes={"Parent": ctx.id}), 2)


@app.function(overlap="wait")
async def pay(ctx, attempts: int) -> int:
    await ctx.step(reserve)
    return (await ctx.options(attempts=attempts, backoff=0.001).step(charge)).code


functions = {"obey": obey, "pay": pay, "foreign": app.remote("obey", queue=f"{app.queue}-other")}
if not given["portable"]:

    @app.function(name=f"{app.queue}-limited", key=lambda key: key, limit_per_key=1, overlap="wait")
    async def limited(ctx, key):
        await ctx.receive("go")

    functions["limited"] = limited


async def call(blocking, name, options, handle, method, args, keywords):
    function = functions[name].options(**options)

    def member(name):
        return functools.partial(getattr(blocking, name), function) if blocking else getattr(function, name)

    if method == "complete_step":
        args[1] = Receipt(**args[1])
    work = functools.partial(getattr(member(handle[0])(handle[1]), method) if handle else member(method), *args, **keywords)
    result = await asyncio.to_thread(work) if blocking else work()
    if method == "list":
        return list(result) if blocking else [run async for run in result]
    result = await result if inspect.isawaitable(result) else result
    return result.id if method in ("start", "schedule") else result


async def main():
    store = tempfile.TemporaryDirectory()
    options = {"codec": Salting(), "store": store.name} if given["salted"] else {}
    blocking = app.connect_blocking(given["address"], **options) if given["blocking"] else None
    async with app.connect(given["address"], **options), contextlib.AsyncExitStack() as serving:
        while line := await asyncio.to_thread(sys.stdin.readline):
            try:
                if (order := json.loads(line)) == "serve":
                    answer = {"value": await serving.enter_async_context(app.serve(given["address"], **options))}
                else:
                    answer = {"value": await (serving.aclose() if order == "stop" else call(blocking, *order))}
            except (raftoral.CallError, raftoral.UsageError, raftoral.RunFailed) as error:
                answer = {"error": f"{type(error).__name__}: {error}"}
            print(json.dumps(answer, default=lambda one: vars(one) if dataclasses.is_dataclass(one) else one.isoformat()), flush=True)


asyncio.run(main())
