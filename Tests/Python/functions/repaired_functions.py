"""The programs of workflow_features/generated_workflows.py as durable functions, for the same test of repairs."""

import asyncio
import contextlib

import raftoral

from workflow_features.generated_workflows import LEDGERS, ROW_COUNT

app = raftoral.App("generated")


async def perform(node, drawn):
    attempt, name = raftoral.attempt(), node["name"]
    ledger = LEDGERS[attempt.workflow_id.split("/")[0]]
    ledger.attempts.append((name, attempt.key, drawn))
    ledger.busy_count += 1
    try:
        if node.get("extra") in ("signal", "update") and name not in ledger.sent:
            ledger.sent.add(name)
            run = FUNCTIONS["Root"].handle(attempt.workflow_id)
            await (run.signal("tell", name) if node["extra"] == "signal" else run.update("ask", name))
        await asyncio.sleep(node.get("seconds", 0))
        if name in ledger.failing or node["kind"] == "handled":
            ledger.failed.add(name)
            raise raftoral.Failed(f"the service of {name} is down")
        ledger.effects[name, ROW_COUNT - 1] += node.get("attempts", 1) == 1 or attempt.key not in ledger.keys
        ledger.keys.add(attempt.key)
    finally:
        ledger.busy_count -= 1
    return name


async def interpret(ctx, program):
    begun, messages = set(), {}

    def tell(name):
        messages[name] = "in its step" if name in begun else "out of place"

    async def listen():
        while True:
            tell(await ctx.receive("tell"))

    async def step(node):
        begun.add(name := node["name"])
        result = await ctx.options(name=name, attempts=node.get("attempts", 1)).step(perform, node, ctx.random())
        begun.remove(name)
        return [result, messages.get(name)]

    async def sequence(node, outer):
        return [await do(part, outer) for part in node["parts"]]

    async def do(node, outer):
        match kind := node["kind"]:
            case "step":
                return await step(node)
            case "handled":
                with contextlib.suppress(raftoral.Failed):
                    await step(node)
            case "timer":
                await ctx.sleep(node["seconds"])
            case "child":
                return await ctx.child(FUNCTIONS[node["name"]].options(id=f"{ctx.id}/{node['name']}", reuse=True), node["parts"][0])
            case "race" | "all" | "fan":
                results = await asyncio.gather(*(do(part, outer) for part in node["parts"]), return_exceptions=kind != "race")
                if failures := [one for one in results if isinstance(one, BaseException)]:
                    raise failures[0] if kind == "all" else raftoral.Failed(f"these have failed: {failures}")
                return results
            case "reminder":
                timer = asyncio.create_task(ctx.sleep(node["seconds"]))
                try:
                    return await sequence(node, outer)
                finally:
                    timer.cancel()
            case "saga":
                async with outer.saga() as undo:
                    undo.options(name=node["name"], attempts=1)(perform, node, 0)
                    return await sequence(node, undo)
            case _:
                return await sequence(node, outer)

    ctx.on_update("ask", tell, validator=lambda name: name in begun)
    asyncio.create_task(listen())
    return await do(program, ctx)


FUNCTIONS = {name: app.function(name=name)(interpret) for name in ["Root", *(f"child{number}" for number in range(1_000))]}
