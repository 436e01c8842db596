"""Connects for each line of its input, makes one call of the client, and prints the outcome. callers.py has the fields."""

import asyncio
import dataclasses
import json
import sys

import raftoral


async def body(ctx):
    pass


async def act(function, order):
    action, handle = order["action"], function.handle(order["id"])
    if action == "start":
        return (await function.options(id=order["id"], **order.get("options", {})).start()).id
    if action == "start unnamed":
        return (await function.start()).id
    if action == "update":
        return await handle.update("add")
    if action == "stream":
        return [dataclasses.asdict(chunk) async for chunk in handle.stream(after=order["after"])]
    if action == "signal":
        await asyncio.gather(*(handle.signal("go", "x" * size) for size in order["sizes"]))
    elif action not in ("connect", "serve"):
        return await getattr(handle, action)()
    return None


async def obey(order):
    app = raftoral.App(order["queue"], **order.get("app", {}))
    function = app.function(name=order["name"], schedule=order.get("schedule"))(body)
    connection = order.get("connection", {}) | ({"transport": "grpcio"} if order.get("library") else {})
    try:
        async with (app.serve if order["action"] == "serve" else app.connect)(order["address"], **connection):
            return await act(app.remote(order["name"], queue=order["queue"]) if order.get("remote") else function, order)
    except (raftoral.CallError, raftoral.UsageError) as error:
        return str(error)


for line in sys.stdin:
    print(json.dumps(asyncio.run(obey(json.loads(line)))), flush=True)
