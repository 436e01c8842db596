"""The example of docs/functions/agents.md for OpenAI Agents."""

import raftoral
from agents import Agent, function_tool
from raftoral.openai_agents import ToolCall, durable

from .services import bank, send_mail

app = raftoral.App("reception")


@function_tool(needs_approval=True)
def charge(cents: int) -> str:
    return bank.charge(cents, idempotency_key=raftoral.attempt().key)


agent = Agent("reception", handoffs=[Agent("billing", tools=[charge])])


@app.function
async def assist(ctx: raftoral.Context, question: str) -> str:
    async def approve(call: ToolCall) -> bool:
        await ctx.options(id=call.id).step(send_mail, f"Allow {call.name} {call.arguments}? {call.id}")
        return await ctx.receive(f"approval-{call.id}", bool)

    return (await durable(ctx, agent, approve=approve).run(question)).final_output_as(str)
