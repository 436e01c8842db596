"""The examples of docs/functions/agents.md for Pydantic AI."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import raftoral
from pydantic_ai import Agent, ModelMessagesTypeAdapter, RunContext
from pydantic_ai.mcp import CallToolFunc, MCPToolset, ToolResult
from raftoral.pydantic_ai import ToolCall, durable

from .services import bank, send_mail, warehouse

app = raftoral.App("assistant")
agent = Agent("openai:gpt-5", instructions="Help our customers.")


@agent.tool_plain
def count(shelf: str) -> int:
    return warehouse.count(shelf)


@agent.tool_plain(requires_approval=True)
def charge(cents: int) -> str:
    return bank.charge(cents, idempotency_key=raftoral.attempt().key)


@app.function
async def assist(ctx: raftoral.Context, question: str) -> str:
    async def approve(call: ToolCall) -> bool:
        await ctx.options(id=call.id).step(send_mail, f"Allow {call.name} {call.arguments}? {call.id}")
        return await ctx.receive(f"approval-{call.id}", bool, timeout=timedelta(days=3), default=False)

    result = await durable(ctx, agent, approve=approve, tool_options={"charge": {"timeout": 30}}).run(question)
    return result.output


async def with_key(run: RunContext[None], call: CallToolFunc, name: str, arguments: dict[str, Any]) -> ToolResult:
    return await call(name, arguments, metadata={"idempotency_key": raftoral.attempt().key})


tickets = MCPToolset("http://127.0.0.1:8001/mcp", id="tickets", process_tool_call=with_key)
clerk = Agent("openai:gpt-5", toolsets=[tickets])


@dataclass
class Cart:
    ctx: raftoral.Context
    items: list[str]


def set_aside(item: str) -> str:
    return warehouse.reserve(item, idempotency_key=raftoral.attempt().key)


async def reserve(run: RunContext[Cart], item: str) -> list[str]:
    if item not in run.deps.items:
        run.deps.items.append(item)
        await run.deps.ctx.options(id=item).step(set_aside, item)
    return list(run.deps.items)


seller = Agent("openai:gpt-5", deps_type=Cart, tools=[reserve])


@app.function
async def chat(ctx: raftoral.Context, items: list[str], history: bytes = b"[]") -> list[str]:
    if not (question := await ctx.receive("question", str)):
        return items
    messages = ModelMessagesTypeAdapter.validate_json(history)
    result = await durable(ctx, seller, in_function=["reserve"]).run(question, deps=Cart(ctx, items), message_history=messages)
    ctx.continue_as_new(items, result.all_messages_json())
