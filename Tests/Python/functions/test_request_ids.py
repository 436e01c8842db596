"""Conformance cases: an id stands for one request. A repetition gets the first outcome, and another request is refused."""

import contextlib
import dataclasses
import json
import os
import subprocess
import time
import uuid
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

import grpc
import pydantic
import pytest
import raftoral

from functions.callers import Caller, caller, callers, player  # noqa: F401
from functions.sealing import Sealing
from functions.sites import PYTHON, command_of, interpreter, needs_raftoral
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, Program
from support.temporal_player import command

# ruff: noqa: F811
REFUSED = "IdInUse"
FIRST, EQUAL, OTHER = {"customer": "ada", "cents": 900}, {"cents": 900.0, "customer": "ada"}, {"customer": "ada", "cents": 901}
LARGE = {"text": "x" * 200_000}
PLAIN, SEALED = {}, {"sealed": True}


def payload(value):
    return {"metadata": {"encoding": b"json/plain"}, "data": json.dumps(value).encode()}


def header_of(player, workflow_id=None):
    history = player.call("GetWorkflowExecutionHistory", execution={"workflow_id": workflow_id or player.name}).history
    return history.events[0].workflow_execution_started_event_attributes.header.fields


@pytest.fixture
def ask(caller, address, player, processes, tmp_path):
    """Calls a worker of python_wallet.py, with a codec that never repeats its bytes."""
    processes.started.append(Program([*command_of("python", "wallet"), address, player.name, tmp_path], processes.directory))
    return lambda action, **fields: caller(fields.pop("via", address), action, player.name, **SEALED | {"store": tmp_path} | fields)


@pytest.mark.parametrize("starter", ["python", "typescript"])
@pytest.mark.parametrize(("fields", "more"), [(PLAIN, {}), (SEALED, {}), (SEALED, LARGE)], ids=["plain", "sealed", "large"])
def test_a_start_is_compared_with_the_first_whichever_sdk_has_sent_that(callers, caller, address, player, tmp_path, starter, fields, more):
    def start(client, *arguments, **options):
        return client(address, "start", player.name, arguments=arguments, remote=True, store=tmp_path, options=options, **fields)

    assert start(callers[starter], FIRST | more) == player.name
    for is_open in True, False:
        assert start(caller, EQUAL | more) == player.name
        for arguments in [OTHER | more], [FIRST | more, 1], []:
            refusal = start(caller, *arguments)
            assert refusal.startswith(f"{REFUSED} {player.name}: ") and f"workflow describe {player.name}" in refusal and "ada" not in refusal
        if is_open:
            assert start(caller, OTHER, reuse=True).startswith(REFUSED)
            assert start(caller, OTHER, signal=["go", 1]) == player.name
            assert caller(address, "terminate", player.name) is None
    assert start(caller, OTHER, reuse=True) == player.name


@pytest.mark.parametrize("packages", ["c115e7a5"], indirect=True)
def test_a_start_is_compared_with_that_of_release_0_6(caller, address, player, language, packages):
    with contextlib.closing(Caller(language, packages)) as released:
        assert released(address, "start", player.name, arguments=[FIRST], **SEALED) == player.name
    assert caller(address, "start", player.name, arguments=[EQUAL], **SEALED) == player.name
    assert caller(address, "start", player.name, arguments=[OTHER], **SEALED).startswith(REFUSED)


def test_the_first_run_of_a_chain_counts_as_long_as_it_is_readable(caller, address, player):
    def hide(call):
        if call.method == "GetWorkflowExecutionHistory":
            call.fail(grpc.StatusCode.NOT_FOUND)

    player.start(input={"payloads": [payload(FIRST)]})
    player.complete(player.task(), command("continue_as_new_workflow_execution", input={"payloads": [payload(OTHER)]}))
    assert caller(address, "start", player.name, arguments=[EQUAL]) == player.name
    assert caller(address, "start", player.name, arguments=[OTHER]).startswith(REFUSED)
    with Proxy(address, hide) as proxy:
        assert caller(proxy.address, "start", player.name, arguments=[OTHER]) == player.name
        assert caller(proxy.address, "start", player.name, name="Refund").startswith(REFUSED)


def test_a_client_without_the_codec_does_not_take_a_start_for_a_repetition(caller, address, player):
    assert caller(address, "start", player.name, arguments=[FIRST], **SEALED) == player.name
    assert "pass the codec" in caller(address, "start", player.name, arguments=[FIRST])


def test_a_first_start_reads_nothing_and_its_own_retry_is_not_refused(caller, address, player):
    def lose_answer(call):
        if call.method == "StartWorkflowExecution" and proxy.methods.count(call.method) == 1:
            call.forward()
            call.fail(grpc.StatusCode.UNAVAILABLE)

    with Proxy(address, lose_answer) as proxy:
        assert caller(proxy.address, "start", player.name, arguments=[FIRST], **SEALED) == player.name
    assert [name for name in proxy.methods if "Workflow" in name] == ["StartWorkflowExecution"] * 2


@pytest.mark.parametrize(
    ("options", "is_seeded"), [({}, True), ({"delay": 1}, True), ({"reuse": True}, False), ({"signal": ["go", 1]}, False)]
)
def test_only_a_plain_start_with_a_chosen_id_asks_for_the_seed(caller, address, player, options, is_seeded):
    def note(call):
        if "Start" in call.method:
            seeds.append(call.request.header.fields.get("raftoral-seed"))

    seeds = []
    with Proxy(address, note) as proxy:
        caller(proxy.address, "start", player.name, options=options, **SEALED)
        caller(proxy.address, "start unnamed", player.name)
    assert [seed and seed.data for seed in seeds] == [b"" if is_seeded else None, None]


@needs_raftoral
@pytest.mark.parametrize("is_remote", [False, True], ids=["own", "remote"])
def test_a_call_is_compared_by_its_method_and_its_input(ask, player, is_remote):
    def call(action, method, *arguments):
        return ask(action, method=method, arguments=arguments, remote=is_remote)

    workflow_id = call("start", "hold", FIRST)
    assert call("result", "hold") == 1 and call("start", "hold", EQUAL) == workflow_id
    assert call("start", "hold", OTHER).startswith(f"{REFUSED} {workflow_id}: ")
    assert "began with the method 'hold'" in call("start", "release", FIRST)
    assert "belongs to a call of the method 'hold'" in call("result", "release")
    header = header_of(player, workflow_id)
    assert header["raftoral-method"].data == b'"hold"' and "raftoral-seed" not in header
    assert any(name.startswith("raftoral-format-") for name in header) != is_remote


@needs_raftoral
@pytest.mark.parametrize(("library", "more"), [(False, {}), (True, {}), (False, LARGE)], ids=["builtin", "library", "large"])
def test_a_signal_and_an_update_act_once_for_each_id_across_continue_as_new(ask, library, more):
    def send(kind, value, id=None, name=None):
        return ask(f"{kind} once", message=[name or {"signal": "go", "update": "add"}[kind], value, id], library=library)

    ask("start")
    assert send("update", FIRST | more, "pay") == 1 and send("signal", FIRST | more, "note") is None
    for _ in range(2):
        assert send("update", EQUAL | more, "pay") == 1 and send("signal", EQUAL | more, "note") is None
        for kind, id in ("update", "pay"), ("signal", "note"):
            assert send(kind, OTHER | more, id).startswith(f"{REFUSED} {id}: ")
            assert send(kind, FIRST | more, id, "other").startswith(f"{REFUSED} {id}: ")
        send("signal", "continue")
    send("signal", "end", "last")
    assert ask("result") == [FIRST | more] * 2
    assert send("signal", "end", "last") is None


@needs_raftoral
def test_the_signal_of_a_start_acts_once_for_its_id(ask, player, language):
    def start(value):
        return ask("start", options={"signal": ["go", value], option: "note"})

    option = "signal_id" if language == "python" else "signalId"
    assert "also give the options signal and id" in ask("start", options={option: "note"})
    assert start(FIRST) == player.name and ask("update once", message=["add", 0, None]) > 0
    assert start(EQUAL) == player.name and start(OTHER).startswith(f"{REFUSED} note: ")
    assert ask("signal once", message=["go", EQUAL, "note"]) is None
    ask("signal once", message=["go", "end", None])
    assert ask("result") in ([FIRST, 0], [0, FIRST])


@pytest.mark.parametrize("id", ["", 7, "a\0"])
def test_the_id_of_a_signal_is_text(caller, address, id):
    assert "the id of the signal go is" in caller(address, "signal once", message=["go", 1, id])


def test_each_try_of_an_update_has_the_same_bytes(caller, address, player):
    def answer(call):
        if call.method != "UpdateWorkflowExecution":
            return None
        tries.append(call.data)
        if len(tries) == 1:
            time.sleep(1)
            call.fail(grpc.StatusCode.UNAVAILABLE)
        return call.types[1](outcome={"success": {"payloads": [payload(7)]}} if len(tries) == 3 else None)

    tries = []
    player.start()
    with Proxy(address, answer) as proxy:
        assert caller(proxy.address, "update once", player.name, message=["add", FIRST, "pay"], **SEALED) == 7
    assert tries == tries[:1] * 3 and b"raftoral-chosen-id" in tries[0]


def test_a_refusal_stands_if_the_first_signal_is_gone(caller, address):
    with Proxy(address, lambda call: call.fail(grpc.StatusCode.ALREADY_EXISTS, reason="ID_IN_USE") if "Signal" in call.method else None) as proxy:
        assert "no longer stored" in caller(proxy.address, "signal once", message=["go", 1, "note"])


@needs_raftoral
@pytest.mark.parametrize("language", ["python"])
def test_the_blocking_client_gives_signals_ids(ask, address, player):
    app = raftoral.App(player.name)
    with app.connect_blocking(address, codec=Sealing()) as client:
        run = client.start(app.remote("Order", queue=player.name).options(id=player.name))
        assert run.update("add", 0) == 1
        for _ in range(2):
            run.signal("go", Deposit(5), id="book")
        with pytest.raises(raftoral.IdInUse, match="the signal 'go' with another value"):
            run.signal("go", Withdrawal(5), id="book")
        run.signal("go", "end")
    assert ask("result") == [0, {"cents": 5}]


TYPESCRIPT = """
const { rejects } = require("node:assert");
const { App, IdInUse } = require("raftoral");
const [address, id] = process.argv.slice(1);
const app = new App(id, { strict: false });
const validate = ({ due, count = 1 }) => ({ value: { due: new Date(due), count } });
const buy = app.function("Order", async () => {}, { schema: { "~standard": { validate } } }).options({ id });
app.connect(address).then(async (connection) => {
  const due = new Date("2030-01-01T12:00:00Z");
  await buy.start({ due, count: 1 });
  await rejects(buy.start({ due, count: 2 }), IdInUse);
  await app.connect([address, address]);
  await rejects(buy.start({ due }), /choose one with connection.use/);
  await connection.use(() => buy.start({ due }));
  process.exit();
});
"""


def test_typescript_compares_what_its_schema_makes_of_the_input_and_guesses_no_connection(address, player):
    player.start(input={"payloads": [payload({"due": "2030-01-01T14:00:00+02:00"})]})
    subprocess.run([*interpreter("typescript"), "-e", TYPESCRIPT, address, player.name], check=True, timeout=PATIENCE)


class Order(pydantic.BaseModel):
    tags: set[str]
    price: Decimal
    due: datetime
    note: str = ""


@dataclasses.dataclass
class Deposit:
    cents: int


@dataclasses.dataclass
class Withdrawal:
    cents: int


def test_python_compares_the_arguments_as_its_function_gets_them(address, player):
    app = raftoral.App(player.name)

    @app.function(name="Order")
    async def buy(ctx: raftoral.Context, order: Order, count: int = 1, *, is_urgent: bool = False) -> None: ...

    due = datetime(2030, 1, 1, 12, tzinfo=UTC)
    player.start(input={"payloads": [payload({"due": "2030-01-01T12:00:00.000Z", "price": "19.90", "tags": ["b", "a"]})]})
    order = Order(tags={"a", "b"}, price=Decimal("19.9"), due=due.astimezone(timezone(timedelta(hours=2))), note="")
    with app.connect_blocking(address) as client:
        for id in player.name, uuid.uuid4().hex:
            chosen = buy.options(id=id)
            client.start(chosen, order)
            client.start(chosen, count=1, is_urgent=False, order=order.model_copy(update={"due": due}))
            for changed in {"count": 2}, {"is_urgent": True}, {"order": order.model_copy(update={"tags": {"a"}})}:
                with pytest.raises(raftoral.IdInUse, match="another input") as raised:
                    client.start(chosen, **{"order": order} | changed)
                assert raised.value.id == id


def test_python_tells_classes_apart_whose_json_is_alike(address, player):
    app = raftoral.App(player.name)

    @app.function
    async def book(ctx: raftoral.Context, entry: Deposit | Withdrawal) -> None: ...

    with app.connect_blocking(address) as client:
        for function in book, app.remote("book", queue=player.name):
            for _ in range(2):
                client.start(function.options(id=player.name), Deposit(5))
            with pytest.raises(raftoral.IdInUse):
                client.start(function.options(id=player.name), Withdrawal(5))


def test_python_sorts_a_set_that_its_function_takes_as_a_list(address, player):
    app = raftoral.App(player.name)

    @app.function
    async def mail(ctx: raftoral.Context, names: list[str]) -> None: ...

    with app.connect_blocking(address) as client:
        client.start(mail.options(id=player.name), set("hgfedcba"))
        client.start(mail.options(id=player.name), list("abcdefgh"))


SETS = """
import sys, pydantic, raftoral
class Cart(pydantic.BaseModel):
    items: set[str]
letters = list("abcdefgh")[:: int(sys.argv[3])]
app = raftoral.App("sets")
function = app.remote("Order", queue="sets").options(id=sys.argv[2])
with app.connect_blocking(sys.argv[1]) as client:
    client.start(function, Cart(items=letters), {frozenset(letters[:7]), frozenset(letters[1:]), None, b"\\xff"}, {8 * ord(one) for one in letters})
"""


def test_python_writes_sets_alike_in_each_process_because_keys_derive_from_the_input(address, player):
    inputs = []
    for seed, direction in ("1", "1"), ("2", "-1"):
        subprocess.run([*PYTHON, "-c", SETS, address, id := player.name + seed, direction], env=os.environ | {"PYTHONHASHSEED": seed}, check=True)
        history = player.call("GetWorkflowExecutionHistory", execution={"workflow_id": id}).history
        inputs.append(history.events[0].workflow_execution_started_event_attributes.input)
    assert inputs[0] == inputs[1]
