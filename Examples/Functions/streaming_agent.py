"""An agent that streams a draft to a browser, and waits for approval. Start `raftoral dev`, and then `uvicorn streaming_agent:api`."""

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path

import raftoral
from fastapi import FastAPI, Request
from fastapi.responses import FileResponse, StreamingResponse

app = raftoral.App("agent")
api = FastAPI(lifespan=lambda _: app.serve())


async def model(question: str) -> AsyncIterator[str]:
    """Stands in for a language model."""
    for word in f"You have asked: {question}".split():
        await asyncio.sleep(0.1)
        yield f"{word} "


async def write(question: str) -> str:
    text = ""
    async for token in model(question):
        raftoral.attempt().emit(token)
        text += token
    return text


@app.function
async def answer(ctx: raftoral.Context, question: str) -> str:
    draft = await ctx.step(write, question)
    await ctx.receive("approval")
    return f"Sent. {draft}"


@api.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("agent.html"))


@api.post("/ask")
async def ask(id: str, question: str) -> None:
    await answer.options(id=id).start(question)


@api.get("/stream")
async def stream(id: str, request: Request) -> StreamingResponse:
    """A browser that reconnects sends the last id that it has."""
    chunks = answer.handle(id).stream(after=request.headers.get("last-event-id"))
    events = (f"id: {chunk.cursor}\nevent: {chunk.kind}\ndata: {json.dumps(chunk.value)}\n\n" async for chunk in chunks)
    return StreamingResponse(events, media_type="text/event-stream")


@api.post("/approve")
async def approve(id: str) -> str:
    await answer.handle(id).signal("approval", id="approval")
    return await answer.handle(id).result()
