"""What the test helpers and the workers of `raftoral dev` find in Python code, and what they let pass."""

import asyncio
import copy
import dataclasses
import datetime
import importlib
import logging
import os
import random
import secrets
import socket
import subprocess
import sys
import time
import uuid
from pathlib import Path
from time import time as imported_time

import pydantic
import pytest
import raftoral
from opentelemetry.sdk.trace import TracerProvider
from raftoral import _values as values
from raftoral._worker import mistakes

from functions.memory_history import Decider, History, decide, flags

LIBRARY = {"__name__": "library", "__file__": "/opt/site-packages/library.py", "time": time, "uuid": uuid, "socket": socket}
exec("def stamp(): return time.time(), uuid.uuid4()\ndef fetch(): return socket.getaddrinfo('127.0.0.1', 1)", LIBRARY)  # noqa: S102


@dataclasses.dataclass
class Ticket:
    id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)


class Order(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=lambda: uuid.uuid4())
    items: list[str] = []


class Stamping(logging.Handler):
    def emit(self, record):
        record.stamp = time.time()


def watched(history, work):
    app = raftoral.App("runs")
    app.function(work, name="work")
    with Decider(app) as decider:
        decider.runs.run_class = mistakes.WatchedRun
        return history.decide(decider)


def calling(call):
    async def work(ctx):
        try:
            call()
        except Exception:  # noqa: BLE001, S110
            pass
        await ctx.step(int)

    return work


@pytest.mark.parametrize(
    ("call", "remedy"),
    [
        (lambda: time.time(), "ctx.now"),
        (lambda: imported_time(), "ctx.now"),
        (lambda: time.monotonic(), "ctx.now"),
        (lambda: datetime.datetime.now(), "ctx.now"),
        (lambda: datetime.date.today(), "ctx.now"),
        (lambda: uuid.uuid4(), "ctx.uuid"),
        (lambda: random.random(), "ctx.random"),
        (lambda: random.choice("ab"), "ctx.random"),
        (lambda: random.Random(), "ctx.random"),
        (lambda: secrets.token_hex(), "ctx.random"),
        (lambda: os.urandom(1), "ctx.random"),
        (lambda: Ticket(), "ctx.uuid"),
        (lambda: time.sleep(0), "ctx.sleep"),
        (lambda: Path(__file__).read_text(), "into a step"),
        (lambda: subprocess.run(["true"], check=True), "into a step"),
        (lambda: LIBRARY["fetch"](), "into a step"),
    ],
)
def test_the_first_execution_stalls_with_the_line_even_if_the_code_catches_the_error(call, remedy):
    message = str(watched(History("work", "runs"), calling(call)))
    assert f"at {__file__}:{call.__code__.co_firstlineno}," in message and remedy in message
    assert sys.getprofile() is None


def test_logs_traces_imports_libraries_and_the_sdk_pass(tmp_path, monkeypatch):
    (tmp_path / "lazily_imported.py").write_text("import time\nLOADED = time.time()")
    monkeypatch.syspath_prepend(tmp_path)
    logger, tracer = logging.Logger("shop"), TracerProvider().get_tracer("shop")  # noqa: LOG001
    logger.addHandler(Stamping())

    async def work(ctx, order: Order):
        with tracer.start_as_current_span("work"):
            logger.warning("%s", importlib.import_module("lazily_imported").LOADED)
            print(LIBRARY["stamp"](), ctx.uuid(), ctx.random(), random.Random(7).random(), datetime.date(2001, 2, 3))
        await asyncio.wait_for(ctx.step(int), 60)

    history = History("work", "runs")
    values.put({}, history.events[0].workflow_execution_started_event_attributes.input.payloads.add())
    assert watched(history, work) is None


@pytest.mark.parametrize("recorded", [[1], [2], [2, 1_000], None])
def test_only_runs_of_the_newest_format_are_watched(recorded):
    async def waits(ctx):
        await ctx.receive("go")
        await ctx.step(int, time.time())

    history = History("work", "runs")
    assert decide(history, waits, strict=True) is None
    flags(history)[:] = recorded or flags(history)
    history.add("workflow_execution_signaled", signal_name="go")
    assert ("ctx.now" in str(watched(history, waits))) == (recorded is None)


class Session:
    count = 0


@dataclasses.dataclass
class Services:
    session: Session
    call_count: int = 0


def test_a_step_may_change_its_clients_and_not_its_data(durable):
    app, deep = raftoral.App("mistakes"), []
    for _ in range(mistakes.DEPTH_MAX + 1):
        deep = [deep]

    def use(session: Session, services: Services, order: Order, nested: list, ratio: float) -> None:
        session.count += 1
        services.call_count += 1
        order.model_copy(deep=True).items.append("gift")
        nested.append(1)

    def add_gift(orders: dict[str, Order]) -> None:
        orders["first"].items.append("gift")

    @app.function
    async def buy(ctx, order: Order, changes: bool):
        await ctx.step(use, Session(), Services(Session()), order, copy.deepcopy(deep), float("nan"))
        if changes:
            await ctx.step(add_gift, orders={"first": order})

    client = durable(app)
    client.start(buy, Order(), False).result()
    with pytest.raises(raftoral.UsageError, match=f"argument orders of the step add_gift at .*:{add_gift.__code__.co_firstlineno} .* a copy"):
        client.start(buy, Order(), True).result()
