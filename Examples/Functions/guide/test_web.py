"""The test of a web app in docs/functions/testing.md."""

from collections.abc import Callable

from fastapi.testclient import TestClient
from raftoral.testing import BlockingEnvironment

from .messages import app, purchase
from .web import api


def test_a_request_starts_a_purchase(durable: Callable[..., BlockingEnvironment]) -> None:
    client = durable(app, steps={"charge": lambda cents: "test receipt"})
    with TestClient(api) as web:
        web.put("/purchases/p-7?cents=900").raise_for_status()
        run = client.handle(purchase, "p-7")
        run.signal("approval", True)
        assert run.result() == "test receipt"
