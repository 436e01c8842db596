"""Connects for each line of its input, makes one call of the client, and prints the outcome. callers.py has the fields."""

import asyncio
import dataclasses
import json
import os
import sys

import raftoral

from functions.sealing import Sealing


class Salted(Sealing):
    async def encode(self, payloads):
        return [type(one)(metadata={**one.metadata, "salt": os.urandom(8)}, data=one.data) for one in await super().encode(payloads)]


async def body(ctx, *arguments):
    pass


async def act(function, order):
    action, handle = order["action"], function.handle(order["id"])
    if action == "start":
        return (await function.options(id=order["id"], **order.get("options", {})).start(*order.get("arguments", ()))).id
    if action == "start unnamed":
        return (await function.start()).id
    if action == "update":
        return await handle.update("add")
    if action in ("signal once", "update once"):
        name, value, id = order["message"]
        return await getattr(handle, action.split()[0])(name, value, id=id)
    if action == "stream":
        return [dataclasses.asdict(chunk) async for chunk in handle.stream(after=order["after"])]
    if action == "signal":
        await asyncio.gather(*(handle.signal("go", "x" * size) for size in order["sizes"]))
    elif action not in ("connect", "serve"):
        return await getattr(handle, action)()
    return None


def declare(app, order):
    name, queue, method = order["name"], order["queue"], order.get("method")
    if order.get("remote"):
        return app.remote_object("Wallet", queue=queue).remote_method(method).of(order["id"]) if method else app.remote(name, queue=queue)
    if method:
        return app.object("Wallet", list).method(name=method)(body).of(order["id"])
    return app.function(name=name, **({"schedule": order["schedule"], "overlap": "wait"} if "schedule" in order else {}))(body)


async def obey(order):
    app = raftoral.App(order["queue"], **order.get("app", {}))
    function = declare(app, order)
    connection = order.get("connection", {}) | ({"transport": "grpcio"} if order.get("library") else {})
    connection |= {"codec": Salted() if order.get("sealed") else None, "store": order.get("store")}
    try:
        async with (app.serve if order["action"] == "serve" else app.connect)(order["address"], **connection):
            return await act(function, order)
    except raftoral.IdInUse as error:
        return f"IdInUse {error.id}: {error}"
    except (raftoral.CallError, raftoral.UsageError) as error:
        return str(error)


for line in sys.stdin:
    print(json.dumps(asyncio.run(obey(json.loads(line)))), flush=True)
