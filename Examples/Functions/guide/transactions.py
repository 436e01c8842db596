"""The recipes of docs/functions/transactions.md. The variables PGHOST, PGDATABASE and so on name the database."""

import logging
import threading
from collections.abc import Callable
from typing import Any, TypeVar, cast

import psycopg
import raftoral
from psycopg.types.json import Jsonb

T = TypeVar("T")
Database = psycopg.Connection[Any]
app, logger = raftoral.App("bank"), logging.getLogger(__name__)
SCHEMA = """
CREATE TABLE accounts (name text PRIMARY KEY, cents bigint NOT NULL);
CREATE TABLE orders (id text PRIMARY KEY, account text NOT NULL, cents bigint NOT NULL);
CREATE TABLE steps (key text PRIMARY KEY, result jsonb, refusal text, type text);
CREATE TABLE outbox (id text PRIMARY KEY, arguments jsonb NOT NULL, due timestamptz NOT NULL DEFAULT now());
CREATE INDEX ON outbox (due);
"""


def connect() -> Database:
    """Its `with` block is one transaction. The timeout frees the locks of a frozen worker."""
    return psycopg.connect(options="-c idle_in_transaction_session_timeout=5min")


def once(work: Callable[[Database], T]) -> T:
    key = raftoral.attempt().key
    with connect() as db:
        # While another attempt's transaction has the key, this waits for its commit or rollback.
        if db.execute("INSERT INTO steps (key) VALUES (%s) ON CONFLICT DO NOTHING", [key]).rowcount:
            try:
                with db.transaction():
                    db.execute("UPDATE steps SET result = %s WHERE key = %s", [Jsonb(work(db)), key])
            except raftoral.Failed as error:
                kind = error.type or type(error).__name__
                db.execute("UPDATE steps SET refusal = %s, type = %s WHERE key = %s", [str(error), kind, key])
        [(result, refusal, kind)] = db.execute("SELECT result, refusal, type FROM steps WHERE key = %s", [key])
    if refusal is not None:
        raise raftoral.Failed(refusal, type=kind)
    return cast(T, result)


def add(db: Database, account: str, cents: int) -> int:
    [(balance,)] = db.execute("UPDATE accounts SET cents = cents + %s WHERE name = %s RETURNING cents", [cents, account])
    if balance < 0:
        raise raftoral.Failed("overdrawn")
    return int(balance)


def withdraw(account: str, cents: int) -> int:
    return once(lambda db: add(db, account, -cents))


def refund(account: str, cents: int) -> None:
    key = raftoral.attempt().undone_key
    with connect() as db:
        db.execute("INSERT INTO steps (key, refusal) VALUES (%s, 'undone') ON CONFLICT DO NOTHING", [key])
        if db.execute("UPDATE steps SET refusal = 'undone' WHERE key = %s AND refusal IS NULL", [key]).rowcount:
            add(db, account, cents)


@app.function
async def pay(ctx: raftoral.Context, account: str, cents: int) -> int:
    async with ctx.saga() as saga:
        balance = await saga.options(undo=lambda _: refund(account, cents)).step(withdraw, account, cents)
        if not await ctx.receive("delivered", bool):
            raise raftoral.Failed("not delivered")
    return balance


def place_order(db: Database, order_id: str, account: str, cents: int) -> None:
    db.execute("INSERT INTO orders VALUES (%s, %s, %s)", [order_id, account, cents])
    db.execute("INSERT INTO outbox VALUES (%s, %s)", [f"pay-{order_id}", Jsonb([account, cents])])


def relay_one(client: raftoral.BlockingClient) -> bool:
    with psycopg.connect(autocommit=True) as db:
        row = db.execute("""
            UPDATE outbox SET due = now() + interval '30 seconds'
            WHERE id = (SELECT id FROM outbox WHERE due <= now() ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED)
            RETURNING id, arguments""").fetchone()
        if row:
            client.start(pay.options(id=row[0]), *row[1])
            db.execute("DELETE FROM outbox WHERE id = %s", [row[0]])
        return row is not None


def relay(client: raftoral.BlockingClient, stop: threading.Event) -> None:
    while not stop.is_set():
        try:
            if relay_one(client):
                continue
        except Exception:
            logger.exception("a start stays in the outbox")
        stop.wait(1)
