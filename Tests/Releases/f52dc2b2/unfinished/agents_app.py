"""A user's agents, whose unfinished runs are in agents.tar.xz. Usage: agents_app.py ADDRESS begin|finish CACHE

The model is that of Tests/Python/functions/model_server.py. It follows the script in the question, and then answers with the
results of all calls.
"""

import asyncio
import json
import sys
from decimal import Decimal
from pathlib import Path

import agents
import pydantic
import pydantic_ai
import raftoral
import raftoral.openai_agents
import raftoral.pydantic_ai

ADDRESS, PHASE, CACHE = sys.argv[1], sys.argv[2], int(sys.argv[3])
TOOL_OPTIONS = {"wire": {"lease": 2, "backoff": 0.01}, "check": {"backoff": 60}}


class Payee(pydantic.BaseModel):
    name: str
    share: Decimal = Decimal("1.0")


def act(what: str) -> str:
    with open("ledger", "a") as ledger:
        ledger.write(f"{raftoral.attempt().workflow_id} {what} {raftoral.attempt().key}\n")
    return what


def pay(cents: int, payee: Payee, note: str = "none") -> str:
    return act(f"paid {cents} {payee.name} {payee.share} {note}")


def refund(cents: int) -> str:
    return act(f"refunded {cents}")


def check(account: str) -> str:
    if PHASE == "begin":
        raise ConnectionError("the bank is down")
    return act(f"checked {account}")


async def wire(cents: int) -> str:
    """Its lease is short, so a busy machine may repeat it. As a bank does, it acts once for each key."""
    if f"wire {PHASE} {raftoral.attempt().key}" not in Path("ledger").read_text():
        act(f"wire {PHASE}")
    if PHASE == "begin":
        await asyncio.sleep(3600)
    return f"wired {cents}"


def mail(call_id: str, cents: int) -> None:
    Path(f"mail/{raftoral.attempt().workflow_id}-{cents}").write_text(call_id)
    with open("ledger", "a") as ledger:
        ledger.write(f"{raftoral.attempt().workflow_id}/{cents} mail {raftoral.attempt().key}\n")


pydantic_agent = pydantic_ai.Agent(
    "openai-chat:scripted", instructions="Be brief.", tools=[pay, check, wire, pydantic_ai.Tool(refund, requires_approval=True)]
)
openai_tools = [*map(agents.function_tool, (pay, check, wire)), agents.function_tool(refund, needs_approval=True)]
billing = agents.Agent("billing", model="scripted", instructions="Be brief.", tools=openai_tools)
openai_agent = agents.Agent("reception", model="scripted", handoffs=[billing])


def call(name: str, **arguments: object) -> dict:
    return {"name": name, "id": "unique", "arguments": json.dumps(arguments)}


# The same call before and after the interruption, so that its key depends on the count of the earlier ones.
PAY = [call("pay", cents=5, payee={"name": "ada"})]
TURNS = {
    "interrupted": [PAY, [call("wire", cents=7), *PAY], PAY],
    "retried": [PAY, [call("check", account="A")], PAY],
    "approval": [PAY, [call("refund", cents=1), call("refund", cents=2)], PAY],
    "chat": [PAY],
}


def declare(app: raftoral.App) -> dict:
    def options(ctx: raftoral.Context) -> dict:
        async def approve(call: raftoral.pydantic_ai.ToolCall) -> bool:
            await ctx.options(id=call.id).step(mail, call.id, call.arguments["cents"])
            return await ctx.receive(f"approval-{call.id}", bool)

        return {"approve": approve, "tool_options": TOOL_OPTIONS}

    @app.function
    async def with_pydantic(ctx: raftoral.Context, question: str, is_chat: bool) -> list[object]:
        result = await raftoral.pydantic_ai.durable(ctx, pydantic_agent, **options(ctx)).run(question)
        if is_chat:
            question, history = await ctx.receive("question", str), result.all_messages()
            result = await raftoral.pydantic_ai.durable(ctx, pydantic_agent, **options(ctx)).run(question, message_history=history)
        return [result.output, len(result.all_messages()), result.usage.total_tokens]

    @app.function
    async def with_openai(ctx: raftoral.Context, question: str, is_chat: bool) -> list[object]:
        result = await raftoral.openai_agents.durable(ctx, openai_agent, **options(ctx)).run(question)
        if is_chat:
            items = [*result.to_input_list(), {"role": "user", "content": await ctx.receive("question", str)}]
            result = await raftoral.openai_agents.durable(ctx, result.last_agent, **options(ctx)).run(items)
        return [result.final_output, len(result.to_input_list()), result.context_wrapper.usage.total_tokens]

    return {"pydantic": (with_pydantic, []), "openai": (with_openai, [[call("transfer_to_billing")]])}


async def play(id: str, kind: str, function: raftoral.Function, first_turns: list) -> None:
    if PHASE == "begin":
        await function.options(id=id).start(json.dumps({"script": id, "turns": first_turns + TURNS[kind]}), kind == "chat")
        return
    run = function.handle(id)
    if kind == "approval":
        for cents, decision in (1, False), (2, True):
            await run.signal(f"approval-{Path(f'mail/{id}-{cents}').read_text()}", decision)
    elif kind == "chat":
        await run.signal("question", json.dumps({"script": id, "turns": [PAY, PAY]}))
    print(json.dumps({id: await run.result()}), flush=True)


async def main() -> None:
    Path("mail").mkdir(exist_ok=True)
    app = raftoral.App("agents", lease=60)
    runs = [(f"{name}-{kind}", kind, *start) for name, start in declare(app).items() for kind in TURNS]
    async with app.serve(ADDRESS, cache=CACHE):
        await asyncio.gather(*(play(*run) for run in runs))
        await asyncio.sleep(3600 if PHASE == "begin" else 0)


asyncio.run(main())
