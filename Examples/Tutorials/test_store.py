from raftoral.testing import replay, serve_blocking
from store import app, order


def test_an_order_that_nobody_packs_is_refunded() -> None:
    with serve_blocking(app) as client:
        assert client.start(order, "US").result() == "refunded"


def test_the_code_still_replays_old_orders() -> None:
    assert replay(app, "orders.jsonl") == 4
