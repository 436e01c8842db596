"""What only the Python SDK has: its fixture, its types, and OpenTelemetry."""

import asyncio
import contextlib
import dataclasses
import functools
import subprocess
import sys
import uuid
from datetime import timedelta
from pathlib import Path

import pytest
import raftoral
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from raftoral._wire.settings import Settings

from support.nodes import free_port, wait_for
from support.reference_data import REPOSITORY

app = raftoral.App("tools")


@dataclasses.dataclass
class Order:
    cents: int


def charge(order: Order, timeout: str = "") -> Order:
    return Order(order.cents + len(timeout))


@app.function
async def buy(ctx: raftoral.Context, order: Order) -> Order:
    if not await ctx.receive("approval", bool, timeout=timedelta(days=3), default=True):
        raise raftoral.Failed("refused")
    return await ctx.step(charge, order, timeout="x")


@app.function
async def careless(ctx, kind):
    while kind == "loop":
        await asyncio.sleep(0)
    await ctx.step(charge, Order(1), {"uuid": lambda: str(uuid.uuid4()), "file": Path(__file__).read_text}[kind]())


def test_the_fixture_skips_time_and_replaces_steps(durable):
    client = durable(app, steps={"charge": lambda order, timeout: Order(-order.cents)})
    assert client.start(buy, Order(5)).result() == Order(-5)
    run = client.start(buy, order=Order(5))
    client.skip(timedelta(days=2))
    run.signal("approval", False)
    with pytest.raises(raftoral.RunFailed, match="refused"):
        run.result()


def test_the_fixture_skips_through_a_pause_to_the_next_deadline(durable):
    pausing = raftoral.App("pausing")

    @pausing.function
    async def ship(ctx, days):
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(ctx.options(attempts=2).step(int, "no carrier"), days and days * 86_400)
        return "given up"

    client = durable(pausing, allow_pauses=True)
    assert client.start(ship, 3).result() == "given up"
    with pytest.raises(raftoral.RunFailed, match="TimedOut"):
        client.start(ship, None).result()


def test_a_step_that_pauses_raises_its_last_error(durable):
    pausing = raftoral.App("pausing")

    async def send(kind):
        await asyncio.sleep(3_600 if kind == "slow" else 0)
        raise ConnectionError(f"attempt {raftoral.attempt().number}")

    @pausing.function
    async def ship(ctx, kind):
        with contextlib.suppress(raftoral.StepFailed):
            await ctx.options(name="optional", attempts=1, on_max_attempts="fail").step(send, "")
        await ctx.options(**{"attempts": 1, "timeout": 0.1} if kind == "slow" else {"attempts": 3}).step(send, kind)

    with pytest.raises(ConnectionError, match=r"attempt 3\nThe step send#1 .* allow_pauses") as raised:
        durable(pausing).start(ship, "broken").result()
    assert raised.traceback[-1].name == "send"
    with pytest.raises(TimeoutError, match="has timed out"):
        durable(pausing).start(ship, "slow").result()


class Mailer:
    def send(self, text: str) -> str:
        return "real mail"


class Pager:
    def send(self, text: str) -> str:
        return "real page"


@app.function
async def notify(ctx: raftoral.Context) -> list[str]:
    await ctx.now()
    mail = await ctx.options(name="mail").step(functools.partial(Mailer().send, "a"))
    return [mail, await ctx.options(name="page").step(Pager().send, "b")]


def test_a_function_names_its_replacement_for_all_attempts(durable):
    def mail(self, text):
        assert raftoral.attempt().number > 1
        return f"fake {text}"

    # An unused replacement is harmless while no step runs for real, and `now` calls no service.
    client = durable(app, steps={Mailer.send: mail, Pager.send: Pager.send, charge: int})
    assert client.start(notify).result() == ["fake a", "real page"]


@pytest.mark.usefixtures("durable")
def test_an_unused_replacement_fails_a_test_in_which_a_step_has_run_for_real():
    message = r"\['email'\] were never used, while the steps \['mail'\] ran"
    with pytest.raises(raftoral.UsageError, match=message), raftoral.testing.serve_blocking(app, steps={"email": str, "page": str}) as client:
        assert client.start(notify).result() == ["real mail", "b"]


def test_a_misspelt_choice_is_refused():
    with pytest.raises(ValueError, match="'pause' or 'fail'"):
        raftoral.App("tools", on_max_attempts="wait")


def test_a_busy_loop_is_a_mistake(durable, monkeypatch):
    monkeypatch.setattr("raftoral._replay.loop.CALLBACK_COUNT_MAX", 1_000)
    with pytest.raises(raftoral.UsageError, match="waits for nothing"):
        durable(app).start(careless, "loop").result()


def test_tests_on_one_server_do_not_share_their_runs(processes, monkeypatch):
    server = processes.launch("test-server", str(port := free_port()))
    wait_for("the server runs", lambda: "test server" in server.out.text)
    monkeypatch.setenv("RAFTORAL_TEST_SERVER", f"127.0.0.1:{port}")
    for cents in 1, 2:
        with raftoral.testing.serve_blocking(app) as client:
            assert client.start(buy.options(id="order-7"), Order(cents)).result() == Order(cents + 1)
            client.start(buy.options(id="left-behind"), Order(cents))


@pytest.mark.parametrize(("kind", "message"), [("uuid", "ctx.uuid"), ("file", "into a step"), ("bug", "'bug'")])
def test_the_fixture_raises_a_mistake_at_the_users_line(durable, kind, message):
    with pytest.raises((raftoral.UsageError, KeyError), match=message) as raised:
        durable(app).start(careless, kind).result()
    assert "careless" in [entry.name for entry in raised.traceback]


def test_a_run_and_its_attempt_are_one_span_each_in_spite_of_replays(durable):
    trace.set_tracer_provider(provider := TracerProvider())
    provider.add_span_processor(SimpleSpanProcessor(spans := InMemorySpanExporter()))
    with trace.get_tracer("test").start_as_current_span("request") as request:
        assert durable(app, tracing=True).start(buy, Order(1)).result() == Order(2)
        wait_for("the run's span", lambda: len(spans.get_finished_spans()) > 1)
        step, run = spans.get_finished_spans()
        assert [(span.name, span.parent.span_id) for span in (run, step)] == [("buy", request.context.span_id), ("charge", run.context.span_id)]
        assert run.start_time <= step.start_time <= step.end_time <= run.end_time


def read_baggage() -> dict[str, str]:
    return dict(baggage.get_all())


@app.function
async def forward(ctx: raftoral.Context) -> dict[str, str]:
    context.attach(baggage.set_baggage("plan", "gold"))
    return await ctx.step(read_baggage)


def test_a_step_has_the_baggage_of_the_start_and_of_its_function(durable):
    client = durable(app, tracing=True)
    token = context.attach(baggage.set_baggage("tenant", "acme"))
    try:
        assert client.start(forward).result() == {"tenant": "acme", "plan": "gold"}
    finally:
        context.detach(token)
    assert client.start(forward).result() == {"plan": "gold"}


TYPED = """import raftoral
app = raftoral.App("shop")
async def charge(cents: int) -> str: return ""
@app.function
async def buy(ctx: raftoral.Context, cents: int) -> str:
    await ctx.step(charge, "1")  # wrong
    await ctx.options(attempts=2).step(charge)  # wrong
    ctx.options(atempts=2)  # wrong
    ctx.options(on_max_attempts="wait")  # wrong
    await ctx.child(buy, None)  # wrong
    async with ctx.saga() as undo:
        undo(charge, "1")  # wrong
    return await ctx.step(charge, await ctx.receive("cents", int))
async def main() -> int:
    await buy.options(id="a").start("1")  # wrong
    return await (await buy.start(1)).result()  # wrong
"""


def test_a_type_checker_sees_wrong_arguments(monkeypatch):
    monkeypatch.setenv("MYPYPATH", "SDKs/Python")
    found = subprocess.run([sys.executable, "-m", "mypy", "-c", TYPED], cwd=REPOSITORY, capture_output=True, text=True, check=False).stdout
    wrong = {f"<string>:{number}" for number, line in enumerate(TYPED.split("\n"), 1) if "# wrong" in line}
    assert {line.partition(": error")[0] for line in found.split("\n") if ": error" in line} == wrong, found


def test_the_variables_of_clients_beat_the_general_ones_and_an_option_beats_both(monkeypatch):
    monkeypatch.setenv("RAFTORAL_TOKEN_FILE", "general")
    monkeypatch.setenv("RAFTORAL_CLIENT_TOKEN_FILE", "")
    assert Settings(None, {}).token_file == "general"
    monkeypatch.setenv("RAFTORAL_CLIENT_TOKEN_FILE", "client")
    assert [Settings(None, options).token_file for options in ({}, {"token_file": "option"})] == ["client", "option"]
