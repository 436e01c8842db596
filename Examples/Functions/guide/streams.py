"""The examples of docs/functions/streams.md."""

from dataclasses import dataclass

import raftoral

from .services import model

app = raftoral.App("support")


async def write(question: str) -> str:
    text = ""
    async for token in model.generate(question):
        raftoral.attempt().emit(token)
        text += token
    return text


@app.function
async def reply(ctx: raftoral.Context, question: str) -> str:
    return await ctx.step(write, question)


@dataclass
class Screen:
    text: str = ""
    cursor: str | None = None


async def show(reply_id: str, screen: Screen) -> None:
    async for chunk in reply.handle(reply_id).stream(after=screen.cursor):
        if chunk.kind == "value":
            screen.text += chunk.value
        elif chunk.kind == "restart":
            screen.text = ""
        elif chunk.kind == "truncated":
            screen.text += " [incomplete]"
        screen.cursor = chunk.cursor
