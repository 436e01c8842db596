"""The web app of docs/functions/frameworks.md."""

import raftoral
from fastapi import FastAPI, HTTPException

from .messages import app, purchase

api = FastAPI(lifespan=lambda _: app.serve(lazy=True, timeout=10))


@api.put("/purchases/{id}")
async def place(id: str, cents: int) -> None:
    try:
        await purchase.options(id=id).start(cents)
    except raftoral.CallError as error:
        raise HTTPException(503, error.message) from None
