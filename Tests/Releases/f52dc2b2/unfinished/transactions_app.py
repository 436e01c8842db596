"""A user's apps with SQLAlchemy and Django, whose tables and unfinished runs are in transactions.tar.xz.
Usage: transactions_app.py ADDRESS begin|finish CACHE

A run whose id ends with `reset-after` is reset before it finishes, so its step has to find its row in `raftoral_steps`.
"""

import asyncio
import contextlib
import dataclasses
import json
import socket
import sqlite3
import sys
from decimal import Decimal
from functools import partial
from pathlib import Path

import django
import raftoral
import raftoral.django
import raftoral.sqlalchemy
import sqlalchemy
from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from sqlalchemy.orm import Session, sessionmaker

ADDRESS, PHASE, CACHE = sys.argv[1], sys.argv[2], int(sys.argv[3])
# The runs that clients start, with their amounts, and those whose starts stay in the outbox.
STARTED = {"paid-reset-after": 5, "refused-reset-after": 500, "undone-reset-after": 13, "returned": 7}
COMMITTED = {"committed": {}, "committed-with-signal": {"signal": ("delivered", True)}}

# While the runs begin, the web processes cannot reach the cluster: nothing listens on this socket.
unreachable = socket.socket()
unreachable.bind(("127.0.0.1", 0))
WEB_ADDRESS = f"127.0.0.1:{unreachable.getsockname()[1]}" if PHASE == "begin" else ADDRESS


class Reversal:
    def encode(self, payloads):
        return [raftoral.Payload(metadata={"encoding": b"binary/reversed"}, data=one.SerializeToString()[::-1]) for one in payloads]

    def decode(self, payloads):
        return [
            raftoral.Payload.FromString(one.data[::-1]) if one.metadata.get("encoding") == b"binary/reversed" else one
            for one in payloads
        ]


@dataclasses.dataclass
class Receipt:
    total: Decimal
    phase: str


class Overdrawn(raftoral.Failed):
    def __init__(self, missing: Decimal, phase: str) -> None:
        super().__init__("overdrawn")
        self.missing, self.phase = missing, phase


def book(execute, cents: int) -> Receipt:
    attempt = raftoral.attempt()
    execute(f"INSERT INTO bookings VALUES ('{attempt.workflow_id}', {cents}, '{PHASE}', '{attempt.key}')")
    if cents < -100:
        raise Overdrawn(Decimal(-cents - 100), PHASE)
    return Receipt(Decimal(cents) / 100, PHASE)


Path("databases").mkdir(exist_ok=True)
alchemy_app, metadata = raftoral.App("sqlalchemy", lease=60), sqlalchemy.MetaData()
engine = sqlalchemy.create_engine("sqlite:///databases/sqlalchemy", connect_args={"timeout": 60})
sessions = sessionmaker(engine)
database = raftoral.sqlalchemy.Database(alchemy_app, sessions, metadata, client=alchemy_app.connect_blocking(WEB_ADDRESS, lazy=True, timeout=1))
metadata.create_all(engine)


@database.transactional
def alchemy_withdraw(session: Session, cents: int) -> Receipt:
    return book(session.connection().exec_driver_sql, -cents)


@database.transactional
def alchemy_refund(session: Session, receipt: Receipt) -> None:
    book(session.connection().exec_driver_sql, -int(receipt.total * 100))


def alchemy_commit(function: raftoral.Function, cents: int) -> None:
    with sessions.begin() as session:
        database.start_on_commit(session, function, cents)


settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "databases/django", "OPTIONS": {"timeout": 60}}},
    INSTALLED_APPS=["raftoral.django"],
    RAFTORAL={"address": WEB_ADDRESS, "timeout": 1, "codec": Reversal()},
)
django.setup()
call_command("migrate", verbosity=0)
django_app = raftoral.App("django", lease=60)


@raftoral.django.transactional
def django_withdraw(cents: int) -> Receipt:
    return book(connection.cursor().execute, -cents)


@raftoral.django.transactional
def django_refund(receipt: Receipt) -> None:
    book(connection.cursor().execute, -int(receipt.total * 100))


def django_commit(function: raftoral.Function, cents: int) -> None:
    with transaction.atomic():
        raftoral.django.start_on_commit(function, cents)


def declare(app: raftoral.App, withdraw, refund) -> raftoral.Function:
    @app.function
    async def pay(ctx: raftoral.Context, cents: int) -> str:
        try:
            async with ctx.saga() as saga:
                outcome = repr(await saga.options(undo=refund).step(withdraw, cents))
                if cents == 13 or not await ctx.receive("delivered", bool):
                    raise raftoral.Failed("not delivered", type="NotDelivered")
        except Overdrawn as error:
            outcome = f"{error.missing!r} were missing in the phase {error.phase}"
        except raftoral.Failed as error:
            outcome = error.type
        await ctx.receive("go")
        return outcome

    return pay


def query(app: raftoral.App, statement: str) -> list:
    with contextlib.closing(sqlite3.connect(f"databases/{app.queue}", timeout=60)) as file:
        return file.execute(statement).fetchall()


async def until(app: raftoral.App, condition: str) -> None:
    while query(app, f"SELECT {condition}") != [(1,)]:
        await asyncio.sleep(0.1)


async def begin(app: raftoral.App, pay: raftoral.Function, serve, commit) -> None:
    query(app, "CREATE TABLE bookings (run, cents, phase, key)")
    async with serve():
        for name, cents in STARTED.items():
            await pay.options(id=f"{app.queue}-{name}").start(cents)
        # The worker's relay sends this start, and the cluster refuses its other input.
        await asyncio.to_thread(commit, pay.options(id=f"{app.queue}-returned"), 8)
        await until(app, "count(*) FROM raftoral_outbox WHERE due IS NULL")
    for name, options in COMMITTED.items():
        await asyncio.to_thread(commit, pay.options(id=f"{app.queue}-{name}", **options), 9)
    await asyncio.sleep(3600)


async def finish(app: raftoral.App, pay: raftoral.Function, serve, _commit) -> None:
    async with serve():
        await until(app, "count(due) = 0 FROM raftoral_outbox")
        for name in *STARTED, *COMMITTED:
            run = pay.handle(f"{app.queue}-{name}")
            if name != "committed-with-signal":
                await run.signal("delivered", name != "returned")
            await run.signal("go")
            print(json.dumps({run.id: await run.result()}), flush=True)
    # A start with a signal has no seed, so its keys differ each time that the outbox is sent.
    statements = {
        "bookings": "SELECT run, cents, phase, iif(run LIKE '%signal', '', key) FROM bookings ORDER BY run, cents",
        "refused starts": "SELECT workflow_id, failures FROM raftoral_outbox",
        "steps": "SELECT workflow_id, name, iif(workflow_id LIKE '%signal', '', key) FROM raftoral_steps ORDER BY 1, 2",
    }
    print(json.dumps({f"{app.queue}: {name}": query(app, statement) for name, statement in statements.items()}), flush=True)


async def main() -> None:
    await asyncio.gather(*(
        (begin if PHASE == "begin" else finish)(app, declare(app, *steps), partial(app.serve, ADDRESS, cache=CACHE, **coding), commit)
        for app, steps, coding, commit in [
            (alchemy_app, (alchemy_withdraw, alchemy_refund), {}, alchemy_commit),
            (django_app, (django_withdraw, django_refund), {"codec": Reversal()}, django_commit),
        ]
    ))  # fmt: skip


asyncio.run(main())
