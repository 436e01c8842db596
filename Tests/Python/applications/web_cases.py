"""Web apps under the fixture `durable`. test_web_tests.py runs this file."""

import asyncio
import contextlib
import os
import threading
import uuid

import pytest
import raftoral
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection, transaction
from fastapi import FastAPI
from fastapi.testclient import TestClient
from raftoral._worker import databases
from raftoral.django import start_on_commit
from raftoral.testing import serve

# Nothing listens there.
ABSENT = os.environ["RAFTORAL_ADDRESS"]
MOCKS = {"charge": lambda: "mock"}
DATABASE = {"ENGINE": "django.db.backends.sqlite3", "NAME": "web.sqlite", "CONN_MAX_AGE": None}
settings.configure(RAFTORAL={"address": ABSENT}, DATABASES={"default": DATABASE})
app = raftoral.App("web")
shared = app.connect_blocking()


async def charge():
    return id(asyncio.get_running_loop())


@app.function(key=lambda: "ada", limit_per_key=1)
async def buy(ctx):
    await ctx.sleep(86_400)
    return await ctx.step(charge)


@app.function
async def careless(ctx):
    await ctx.step(str, uuid.uuid4().hex)


def site(lifespan=None):
    api = FastAPI(lifespan=lifespan)

    @api.get("/async")
    async def awaiting():
        return await (await buy.start()).result()

    api.get("/blocking")(lambda: shared.start(buy).result())
    api.get("/loop")(charge)
    return TestClient(api)


@pytest.mark.parametrize("lifespan", [None, lambda _: app.connect(), lambda _: app.serve()], ids=["none", "connect", "serve"])
def test_handlers_get_the_mocks_and_skip_time(durable, lifespan):
    client = durable(app, steps=MOCKS)
    with site(lifespan) if lifespan else contextlib.nullcontext(site()) as web:
        assert [web.get(path).json() for path in ("/async", "/blocking", "/async")] == ["mock"] * 3
    assert client.start(buy).result() == "mock"


def test_steps_run_in_the_loop_of_the_lifespan_and_mistakes_reach_the_test(durable):
    client = durable(app)
    with site(lambda _: app.serve(ABSENT)) as web:
        assert {client.start(buy).result() for _ in range(4)} == {web.get("/loop").json()}
        with pytest.raises(raftoral.UsageError, match="in a replay"):
            client.start(careless).result()


@pytest.mark.parametrize("options", [{}, {"redirect_all": True}])
def test_no_connection_of_any_app_keeps_its_own_address(durable, options):
    lax = raftoral.App("lax", strict=False)
    function = lax.function(buy._body)
    durable(lax, steps=MOCKS, **options)
    for address in ABSENT, None:
        with lax.connect_blocking(address, timeout=0.1) as own:
            assert own.start(function).result() == "mock"


def test_a_connection_that_is_older_than_the_test_leads_to_its_server(durable):
    with site(lambda _: app.connect(ABSENT, lazy=True, timeout=0.1)) as web:
        durable(app, steps=MOCKS)
        assert web.get("/async").json() == "mock"


def test_a_test_can_ask_that_a_named_address_stays(durable):
    durable(app, steps=MOCKS, redirect_all=False)
    assert shared.start(buy).result() == "mock"
    with app.connect_blocking(ABSENT, timeout=0.1) as own, pytest.raises(raftoral.CallError):
        own.start(buy)


def test_functions_may_follow_the_fixture(durable):
    client = durable(late := raftoral.App("late"), steps=MOCKS)
    assert client.start(late.function(buy._body)).result() == "mock"


def test_a_start_after_the_commit_reads_its_options_at_once(durable):
    client, labels = durable(app), {"Customer": "ada"}
    with transaction.atomic():
        run_id = start_on_commit(buy.options(attributes=labels))
        labels["Customer"] = "grace"
        for wrong in {"attributes": {"Customer": object()}}, {"signal": ("go", object())}:
            with pytest.raises(raftoral.UsageError):
                start_on_commit(buy.options(**wrong))
    assert client.handle(buy, run_id).describe().attributes == {"Customer": "ada"}


def test_a_blocked_test_loop_is_an_error():
    async def check():
        async with serve(app, timeout=2):
            with pytest.raises(raftoral.UsageError, match="stopped the test's event loop"):
                site().get("/async")

    asyncio.run(check())


def test_django_leaves_the_cluster_of_its_settings_alone(durable):
    from guide import django_views as views

    client = durable(views.app, steps={"charge": lambda cents: "mock"})
    views.place("order-7", 900)
    views.approve("order-7")
    assert client.handle(views.purchase, "order-7").result() == "mock"


def test_a_busy_thread_keeps_its_persistent_connection(durable, monkeypatch):
    monkeypatch.setattr(databases, "IDLE_SECONDS", 3_600)

    def was_connected():
        former = connection.connection
        connection.ensure_connection()
        return former is not None

    client = durable(app, steps={"charge": was_connected}, threads=1)
    assert [client.start(buy).result() for _ in range(2)] == [False, True]


def test_a_cancelled_attempt_ends_only_after_its_query():
    async def check():
        began, finish = threading.Event(), threading.Event()
        attempt = asyncio.ensure_future(databases.AsyncQueries().around(sync_to_async(lambda: began.set() or finish.wait())))
        await asyncio.to_thread(began.wait)
        attempt.cancel()
        ended_early, _ = await asyncio.wait([attempt], timeout=0.1)
        finish.set()
        await asyncio.wait([attempt])
        assert attempt.cancelled() and not ended_early

    asyncio.run(check())
