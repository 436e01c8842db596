"""The recipes of docs/functions/transactions.md, on a real PostgreSQL."""

import contextlib
import importlib.util
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import raftoral
from raftoral._client.blocking import BlockingClient

from applications.postgres import losing_first_commit
from support.nodes import PATIENCE, free_port, wait_for
from support.reference_data import REPOSITORY


@pytest.fixture
def bank(postgres, monkeypatch):
    spec = importlib.util.spec_from_file_location("transactions", REPOSITORY / "Examples/Functions/guide/transactions.py")
    spec.loader.exec_module(module := importlib.util.module_from_spec(spec))
    for name, value in postgres.variables.items():
        monkeypatch.setenv(name, value)
    postgres.rows(f"DROP SCHEMA public CASCADE; CREATE SCHEMA public; {module.SCHEMA} INSERT INTO accounts VALUES ('ada', 100)")
    return module


@pytest.fixture
def client(bank, processes):
    """With a worker in this process."""
    address = processes.node("--bootstrap", "--no-busy-wait").wait_until_running().address

    @contextlib.asynccontextmanager
    async def serve():
        async with bank.app.serve(address):
            yield bank.app._connected()

    with BlockingClient(serve) as opened:
        yield opened


def balance(postgres):
    return postgres.rows("SELECT cents FROM accounts")[0][0]


def test_a_lost_response_to_the_commit_withdraws_once(bank, client, postgres, monkeypatch):
    with losing_first_commit(postgres.port) as (port, lost):
        monkeypatch.setenv("PGPORT", str(port))
        assert client.start(bank.pay.options(signal=("delivered", True)), "ada", 30).result(timeout=PATIENCE) == 70
    assert lost.is_set() and balance(postgres) == 70


def test_overlapping_attempts_withdraw_once(bank, client, postgres):
    @bank.app.function
    async def hurry(ctx):
        return await ctx.options(timeout=1, backoff=0.1, attempts=100).step(bank.withdraw, "ada", 30)

    with postgres.connect() as blocker:
        blocker.execute("SELECT * FROM accounts FOR UPDATE")
        run = client.start(hurry)
        wait_for("two attempts are in their transactions", lambda: postgres.sessions("wait_event_type = 'Lock'") >= 2)
    assert run.result(timeout=PATIENCE) == 70
    wait_for("all attempts have ended", lambda: not postgres.sessions())
    assert balance(postgres) == 70


@pytest.mark.parametrize(("cents", "message"), [(30, "not delivered"), (130, "overdrawn")])
def test_a_failed_saga_leaves_the_balance(bank, client, postgres, cents, message):
    with pytest.raises(raftoral.RunFailed, match=message):
        client.start(bank.pay.options(signal=("delivered", False)), "ada", cents).result(timeout=PATIENCE)
    assert balance(postgres) == 100


@pytest.mark.parametrize("earlier", [["refund"], ["withdraw", "refund", "refund"], ["overdraw"]], ids="-".join)
def test_an_attempt_after_a_refund_or_a_refusal_does_nothing(bank, postgres, monkeypatch, earlier):
    monkeypatch.setattr(raftoral, "attempt", lambda: SimpleNamespace(key="k", undone_key="k"))
    for name in earlier:
        with contextlib.suppress(raftoral.Failed):
            bank.withdraw("ada", 130) if name == "overdraw" else getattr(bank, name)("ada", 30)
    with pytest.raises(raftoral.Failed):
        bank.withdraw("ada", 30)
    assert balance(postgres) == 100


def test_each_attempt_gets_the_type_of_the_first_refusal(bank, monkeypatch):
    class CardDeclined(raftoral.Failed): ...

    def decline(_):
        raise CardDeclined("no funds")

    monkeypatch.setattr(raftoral, "attempt", lambda: SimpleNamespace(key="k"))
    for work in decline, str:
        with pytest.raises(raftoral.Failed, match="no funds") as raised:
            bank.once(work)
        assert raised.value.type == "CardDeclined"


def test_the_outbox_starts_each_committed_order_once(bank, client, postgres):
    with bank.connect() as db:
        bank.place_order(db, "dropped", "ada", 50)
        db.rollback()
        for number in range(10):
            bank.place_order(db, str(number), "ada", 1)

    with bank.app.connect_blocking(f"127.0.0.1:{free_port()}", timeout=0.1) as absent, pytest.raises(raftoral.CallError):
        bank.relay_one(absent)

    def start_and_die(*arguments):
        client.start(*arguments)
        raise SystemExit

    with pytest.raises(SystemExit):
        bank.relay_one(SimpleNamespace(start=start_and_die))
    assert len(postgres.rows("UPDATE outbox SET due = now() RETURNING id")) == 10
    postgres.rows("INSERT INTO outbox VALUES ('unfit', '[]', now() - interval '1 day')")

    with ThreadPoolExecutor() as relays, contextlib.ExitStack() as stack:
        stack.callback((stop := threading.Event()).set)
        for _ in range(2):
            relays.submit(bank.relay, client, stop)
        wait_for("only the unfit row is left", lambda: postgres.rows("SELECT id FROM outbox") == [("unfit",)])
    runs = [client.handle(bank.pay, f"pay-{number}") for number in range(10)]
    for run in runs:
        run.signal("delivered", True)
    assert sorted(run.result(timeout=PATIENCE) for run in runs) == list(range(90, 100))
    assert balance(postgres) == 90
