"""The page of the support agent, and its routes. The same process serves the function."""

import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Annotated
from uuid import UUID

import raftoral
from fastapi import Body, FastAPI, Request
from fastapi.responses import FileResponse, JSONResponse, StreamingResponse
from support_agent import answer, app

QUESTION_LENGTH_MAX = 2_000
api = FastAPI(lifespan=lambda _: app.serve())


@api.exception_handler(raftoral.CallError)
async def refuse(_: Request, error: raftoral.CallError) -> JSONResponse:
    return JSONResponse({"detail": error.message}, 404 if error.code == "NOT_FOUND" else 503)


@api.exception_handler(raftoral.IdInUse)
async def conflict(_: Request, error: raftoral.IdInUse) -> JSONResponse:
    return JSONResponse({"detail": str(error)}, 409)


@api.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("page.html"))


@api.put("/questions/{id}")
async def ask(id: UUID, question: Annotated[str, Body(max_length=QUESTION_LENGTH_MAX)]) -> None:
    await answer.options(id=str(id)).start(question)


@api.get("/questions/{id}")
async def state(id: UUID) -> dict[str, object]:
    run = answer.handle(str(id))
    status = await run.status()
    return {"status": status, "pending": await run.query("pending") if status == "running" else []}


@api.get("/questions/{id}/stream")
async def stream(id: UUID, request: Request) -> StreamingResponse:
    """A browser that reconnects sends the last id that it has."""

    async def events() -> AsyncIterator[str]:
        async for chunk in answer.handle(str(id)).stream(after=request.headers.get("last-event-id")):
            yield f"id: {chunk.cursor}\ndata: {json.dumps([chunk.kind, chunk.step, chunk.value])}\n\n"
        yield "event: end\ndata:\n\n"

    return StreamingResponse(events(), media_type="text/event-stream")


@api.put("/questions/{id}/approvals/{call}")
async def decide(id: UUID, call: UUID, is_approved: Annotated[bool, Body()]) -> None:
    """The signal's id makes a repeated request harmless, and refuses the opposite decision."""
    await answer.handle(str(id)).signal(f"approval-{call}", is_approved, id=str(call))
