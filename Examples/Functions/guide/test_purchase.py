"""The examples of docs/functions/testing.md."""

import asyncio
from collections.abc import Callable
from datetime import timedelta

import pytest
import raftoral
from raftoral.testing import BlockingEnvironment, serve, serve_blocking

from .messages import app, purchase
from .steps import charge


def test_an_approved_purchase_is_charged(durable: Callable[..., BlockingEnvironment]) -> None:
    client = durable(app, steps={charge: lambda cents: "test receipt"})
    run = client.start(purchase, 900)
    run.signal("approval", True)
    assert run.result() == "test receipt"


def test_a_purchase_expires() -> None:
    with serve_blocking(app) as client:
        run = client.start(purchase, 900)
        client.skip(timedelta(days=2))
        assert run.status() == "running"
        with pytest.raises(raftoral.RunFailed, match="not approved"):
            run.result()


async def check_expiry() -> None:
    async with serve(app) as environment:
        run = await purchase.start(900)
        await environment.skip(timedelta(days=4))
        assert await run.status() == "failed"


def test_a_purchase_expires_in_an_event_loop() -> None:
    asyncio.run(check_expiry())
