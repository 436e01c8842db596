"""The programs in Examples/Functions/objects: as commands under `raftoral dev`, and on a server that skips time."""

import asyncio
import contextlib
import importlib.util
import signal
import subprocess
import sys
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest
import raftoral
from raftoral.testing import serve_blocking

from functions.sites import CACHED_BYTECODE, PYTHON_PATH, failure, node_command, result
from support.commands import succeed
from support.nodes import PATIENCE, Processes, Program, wait_for
from support.reference_data import REPOSITORY

EXAMPLES = REPOSITORY / "Examples/Functions/objects"
PYTHON = ["env", PYTHON_PATH, CACHED_BYTECODE, sys.executable]
BALANCES = ["refused: ada has too little money", "refused: eve has no account", "ada has 70", "bob has 130"]
# The test server's clock also runs by itself, so periods are far longer than any test.
HOUR = 3600


@pytest.fixture(scope="module")
def shared_node(program, tmp_path_factory):
    started = Processes(program, tmp_path_factory.mktemp("objects"))
    try:
        yield started.development_node().wait_until_running()
    finally:
        started.end_all()


@pytest.fixture
def node(shared_node, monkeypatch):
    monkeypatch.setenv("RAFTORAL_ADDRESS", shared_node.address)


@pytest.fixture
def example(program, monkeypatch):
    """Imports a new copy of a program, which a test may extend."""
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")

    def load(name):
        spec = importlib.util.spec_from_file_location(f"example_{name}", EXAMPLES / f"{name}.py")
        monkeypatch.setitem(sys.modules, spec.name, module := importlib.util.module_from_spec(spec))
        spec.loader.exec_module(module)
        return module

    return load


def lines_of(*command):
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=PATIENCE, check=True)
    return [line.strip() for line in done.stdout.splitlines()]


def test_the_bank_moves_money_once(node):
    assert [lines_of(*PYTHON, EXAMPLES / "bank.py") for _ in range(2)] == [BALANCES] * 2


def test_the_bank_in_typescript_moves_money_once(node, tmp_path):
    # `make check` checks the types.
    script = "require('/usr/share/nodejs/typescript').transpile(fs.readFileSync(process.argv[1], 'utf8'), {target: 'es2022'})"
    (tmp_path / "bank.mjs").write_text("\n".join(lines_of(*node_command(), "-p", script, EXAMPLES / "bank.mts")))
    (tmp_path / "node_modules").symlink_to(REPOSITORY / ".build/node_modules")
    assert [lines_of("node", tmp_path / "bank.mjs") for _ in range(2)] == [BALANCES] * 2


def test_states_change_in_place_so_that_a_rollback_stalls_no_call(example):
    bank, events = example("bank"), example("events")
    opening, delivery = bank.accounts._methods["open_account"], events.mailboxes._methods["deliver"]
    for method, state, argument in (opening, bank.Account(), 1), (delivery, events.Mailbox(), events.Event("a", "b", "c")):
        asyncio.run(method._body(ctx := AsyncMock(state=state, key="ada"), argument))
        assert ctx.state is state and state != type(state)()


def test_the_chat_streams_its_answers_in_order(node):
    answers = [line.rpartition("[restart] ")[2] for line in lines_of(*PYTHON, EXAMPLES / "chat.py")]
    assert answers == ["You have said: hello", "You have said: hello, goodbye", "the session has 4 messages"]


@pytest.mark.parametrize(("name", "last"), [("debounce", "indexed home: Hello"), ("batcher", "comment 5")])
def test_a_program_with_timers_serves_until_it_is_interrupted(processes, node, name, last):
    processes.started.append(running := Program(["env", "--default-signal=INT", *PYTHON, EXAMPLES / f"{name}.py"], processes.directory))
    wait_for(last, lambda: last in running.out.text or not running.is_running)
    running.send(signal.SIGINT)
    assert running.wait() == 0 and last in running.out.text, running.err.text


def test_a_repeated_or_reset_publication_starts_each_subscriber_once(processes, node, example):
    assert lines_of(*PYTHON, EXAMPLES / "events.py") == ["shipped invoice-7 for 9 euros", "thanked for 9 euros"]
    events = example("events")
    processes.started.append(Program([*PYTHON, "-c", "import events; events.app.run()"], EXAMPLES))
    with events.app.connect_blocking() as client:
        for name in "book", "gone":
            result(client.start(events.subscribe.of("paid"), name, "elsewhere"))
        result(client.start(events.unsubscribe.of("paid"), "gone"))
        for _ in range(2):
            result(client.start(events.publish.options(id="again"), events.Event("paid", "invoice-8", "1 euro")))
        result(client.handle(events.thank, "again-thank"))
        delivered = client.read(events.mailboxes, "paid/invoice-8")
        succeed(processes, "workflow", "reset", "again", "--to", "first-task", "--yes", "--allow-repeats")
        result(client.handle(events.publish, "again"))
        assert client.read(events.mailboxes, "paid/invoice-8") == delivered
    listed = succeed(processes, "workflow", "list")
    assert [listed.count(name) for name in ("webhook-1-thank", "again-thank", "again-book", "again-gone")] == [1, 1, 1, 0]


def test_a_session_is_forgotten_only_when_it_is_idle(example):
    chat = example("chat")
    with serve_blocking(chat.app) as client:
        for text in "ab":
            result(client.start(chat.say.of("ada"), text))
            client.skip(chat.IDLE * 0.6)
        assert client.read(chat.sessions, "ada").messages[::2] == ["a", "b"]
        client.skip(chat.IDLE)
        assert list(client.keys(chat.sessions)) == []


def test_a_debounce_fires_when_quiet_or_by_its_deadline_and_has_its_own_keys(example):
    module, fired = example("debounce"), []

    def debounced(name):
        @module.app.function(name=name)
        async def function(ctx, page: str, text: str) -> None:
            await ctx.step(module.write_index, page, f"{name} {text}")

        return module.debounce(function, period=3 * HOUR, at_most=7 * HOUR).of("home")

    busy, quiet = debounced("busy"), debounced("quiet")
    with serve_blocking(module.app, steps={"write_index": lambda page, text: fired.append(text)}) as client:
        result(client.start(quiet, "x"))
        for text, count in zip("abcde", [0, 1, 1, 2, 2]):
            result(client.start(busy, text))
            client.skip(2 * HOUR)
            assert len(fired) == count
        client.skip(24 * HOUR)
        assert fired == ["quiet x", "busy d", "busy e"]
        assert list(client.keys(module.app.remote_object("Debounce-busy", queue="debounce"))) == []


def test_a_debounce_survives_a_crash_of_node_and_worker(processes, example, monkeypatch):
    module, node = example("debounce"), processes.node("--bootstrap", "--no-busy-wait").wait_until_running()
    monkeypatch.setenv("RAFTORAL_ADDRESS", node.address)
    # The first worker cannot index, however late it is killed.
    script = "import asyncio, debounce; debounce.app.run(middleware=[{}])"
    processes.started.append(Program([*PYTHON, "-c", script.format("lambda *_: asyncio.Event().wait()")], EXAMPLES))
    with module.app.connect_blocking() as client:
        result(client.start(module.edit.of("home"), "kept"))
        processes.end_all()
        processes.node("--no-busy-wait", port=node.port).wait_until_running()
        processes.started.append(worker := Program([*PYTHON, "-c", script.format("")], EXAMPLES))
        wait_for("the index", lambda: "indexed home: kept" in worker.out.text)
        assert client.count(module.reindex) == 1


def test_an_item_that_meets_a_closing_batch_is_in_one_batch(example):
    batcher, sent = example("batcher"), []
    batcher.PERIOD = timedelta(hours=1)

    @batcher.batches.method
    async def hold(ctx) -> None:
        await ctx.receive("go")

    with serve_blocking(batcher.app, steps={"send_mail": lambda user, items: sent.append("".join(items))}) as client:
        add = batcher.add.of("ada")
        # The timer of the first item waits for the key between the earlier and the later items.
        for first, earlier, later in ("a", "b", "cdef"), ("g", "hij", "k"):
            result(client.start(add, first))
            holder = client.start(hold.of("ada"))
            for item in earlier:
                client.start(add, item)
            client.skip(2 * HOUR)
            for item in later:
                client.start(add, item)
            holder.signal("go")
            client.skip(2 * HOUR)
        assert sorted(sent) == ["ab", "cde", "f", "ghi", "jk"]
        assert list(client.keys(batcher.batches)) == []


def test_an_event_before_during_or_after_the_start_of_a_wait_arrives_once(example):
    events = example("events")

    @events.app.function
    async def ship_and_wait_again(ctx, invoice: str) -> list[str]:
        texts = []
        with contextlib.suppress(raftoral.TimedOut):
            for key in invoice, "unpaid":
                texts.append((await events.wait_for(ctx, "paid", key, timeout=timedelta(days=1))).text)
        return texts

    with serve_blocking(events.app) as client:

        def publish(key):
            return client.start(events.publish, events.Event("paid", key, key))

        def await_waiters(key, count):
            wait_for("the waiters", lambda: len(client.read(events.mailboxes, f"paid/{key}").waiters_by_signal) == count)

        result(publish("before"))
        terminated, cancelled = client.start(events.ship, "after"), client.start(events.ship, "never")
        await_waiters("after", 1)
        terminated.terminate()
        runs = {key: client.start(ship_and_wait_again, key) for key in ("before", "after", "during")}
        publish("during")
        await_waiters("after", 2)
        publish("after")
        await_waiters("never", 1)
        cancelled.cancel()
        assert {key: result(run) for key, run in runs.items()} == {key: [key] for key in runs}
        assert failure(cancelled).type == "Cancelled"
        assert list(client.keys(events.mailboxes)) == []
