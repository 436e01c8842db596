"""Conformance cases: the calls of one object, and its state."""

import json
import re
import signal
import threading

import grpc
import pytest
import raftoral

from functions import banks as fixtures
from functions.banks import RECEIVE, SWIFT, Bank, add, call
from functions.pauses import await_pause
from functions.sites import IS_LONG, failure, needs_raftoral, result
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, wait_for
from support.object_player import ObjectPlayer

pytestmark = needs_raftoral
bank, banks, language = fixtures.bank, fixtures.banks, fixtures.language
KEYS = ["k/b", "k%2Fb", "k%252Fb", "k%", "k/", "k\u00e9", "ke\u0301", "k😀", "k" + "/" * 255]


def test_calls_wait_in_order_and_reads_do_not(bank):
    bank.do("line", add(1))
    holder = bank.hold("line", add(10))
    waiters = [bank.begin("line", add(100), ["step", "line"]) for _ in range(3)]
    assert bank.read("line") == bank.outside("read", "line") == bank.script(["read", "line"])[0] == {"cents": 1, "log": []}
    holder.signal("go")
    assert [result(one)[0] for one in (holder, *waiters)] == [11, 111, 211, 311]


def test_an_id_acts_once_from_clients_and_functions(bank):
    assert bank.do("once", add(1), id="a") == bank.outside("call", "once", add(1), id="a") == [1]
    assert bank.script(call("once", add(1), id="a"), *[call("once", add(2), id="b")] * 2) == [[1], [3], [3]]
    assert bank.do("once", add(2), id="b") == [3]
    with pytest.raises(raftoral.IdInUse):
        bank.do("once", add(50), id="b")
    assert re.search("another (function, method, queue or )?input", bank.outside("call", "once", add(50), id="a"))
    assert bank.script(["try", call("once", add(50), id="a")]) == ["NotStarted"]
    holder = bank.hold("once", add(4), id="c")
    bank.await_events(joiner := bank.start("script", [call("once", add(4), RECEIVE, id="c")]), "child_workflow_execution_started")
    repeated = bank.begin("once", add(4), RECEIVE, id=holder.id)
    holder.signal("go")
    assert result(holder) == result(repeated) == result(joiner)[0] == [7, None]
    assert bank.do("twice", add(9), id="a") == [9]
    assert bank.outside("call", "once", add(50), id="").startswith("refused: ")
    assert bank.cents("once") == [7]


@pytest.mark.parametrize("ending", ["Cancelled", "TimedOut"])
def test_a_waiting_call_that_ends_never_runs(bank, ending):
    holder = bank.hold(ending)
    waiter = bank.begin(ending, add(1), **({"timeout": 0.1} if ending == "TimedOut" else {}))
    if ending == "Cancelled":
        waiter.cancel()
    assert failure(waiter).type == ending
    holder.signal("go")
    assert bank.do(ending, add(2)) == [2]
    assert not bank.events(waiter, "workflow_task_scheduled")


def test_a_key_whose_state_does_not_fit_continues_after_its_correction(bank):
    def correct(**state):
        version = operator.ask("ReadObject", key="corrected").version
        operator.ask("CorrectObject", key="corrected", version=version, state=json.dumps(state).encode())

    bank.do("corrected", add(1))
    with grpc.insecure_channel(bank.address) as channel:
        operator = ObjectPlayer(channel, bank.queue)
        correct(cents=1, log=5)
        holder, waiter = bank.begin("corrected", add(10), ["log", "a", 1]), bank.begin("corrected", add(100))
        bank.stall(holder)
        correct(cents=2, log=[])
    assert [result(one)[0] for one in (holder, waiter)] == [12, 112]


def test_clearing_affects_one_key(bank):
    for key in "clear-a", "clear-a/b", "clear-c":
        bank.do(key, add(5))
    assert failure(bank.begin("clear-a/b", ["clear"], ["fail"])).message == "no"
    bank.do("clear-a", ["clear"], ["step", "cleared"])
    bank.do("clear-c", ["clear"], add(1))
    bank.do("clear-unchanged", ["key"])
    assert bank.read("clear-a") is None and bank.cents("clear-a/b", "clear-c") == [5, 1]
    assert bank.outside("read", "clear-a") == bank.script(["read", "clear-a"])[0] == {"cents": 0, "log": []}
    assert sorted(bank.outside("keys", "clear-")) == sorted(bank.client.keys(bank.accounts, prefix="clear-")) == ["clear-a/b", "clear-c"]


def test_a_call_that_the_worker_cannot_take_keeps_its_key_until_it_is_cancelled_or_times_out(bank):
    remedy = "Deploy code that takes it" if bank.is_swift else "waits for a worker that can take it"
    for method, *arguments in ["absent"], ["add", "many"], ["add", None], ["add"]:
        wrong, next_call = bank.invoke(method, "unfit", *arguments), bank.invoke("add", "unfit", 1)
        assert remedy in bank.stall(wrong).message and next_call.status() == "running"
        wrong.cancel()
        assert failure(wrong).type == "Cancelled" and result(next_call)
    assert failure(bank.invoke("absent", "unfit", timeout=1)).type == "TimedOut"
    assert result(bank.invoke("add", "unfit", 1)) == 5


def test_a_wrong_call_fails_alone(bank):
    assert "divide it" in bank.outside("call", "wrong", add(1), ["log", "x", 1 << 20])
    assert result(bank.invoke("add", "wrong", 2)) == 2
    for key in "", "é" * 129, "a\0":
        assert bank.outside("call", key, add(1)).startswith("refused: ")


def test_a_state_that_cannot_be_stored_holds_the_key(bank):
    spoiler, waiter = bank.begin("spoiled", add(1), ["spoil"]), bank.begin("spoiled", add(2))
    assert "log[0]" in bank.stall(spoiler).message and waiter.status() == "running"
    spoiler.terminate()
    assert result(waiter) == [2]


def test_a_step_of_a_method_pauses_although_the_app_chooses_to_fail(bank, language):
    payment = bank.begin("paused", add(1), ["step", "down"])
    await_pause(bank, payment, {"python": "OSError", "typescript": "Error"}.get(language, "Outage"))
    payment.complete_step(payment.describe().steps[0].pause, None)
    assert result(payment) == [1, None]


@pytest.mark.not_for(*SWIFT, reason="a Swift run has no workflow task that its start could return")
def test_a_free_key_begins_in_the_entry_of_its_start_beside_backlogs(bank):
    unserved = bank.app.remote_object(bank.queue, queue="unserved").remote_method("add")
    for number in range(2_000 if IS_LONG else 40):
        bank.client.start(unserved.of(f"busy-{number // 2}"), 1)
    assert bank.outside("call", "free", add(1), id="a") == [1]
    assert bank.events(bank.handle("free", "a"), "workflow_execution_started")[0].eager_execution_accepted


def test_keys_stay_distinct_and_states_pass_the_codec_but_not_the_store(processes, address, language):
    (store := processes.directory / "store").mkdir()
    with Bank(processes, address, language, sealed=True, store=store) as bank:
        bank.worker()
        assert bank.script(["all", [call(key, add(number), ["key"]) for number, key in enumerate(KEYS, 1)]]) == [
            [[number, key] for number, key in enumerate(KEYS, 1)]
        ]
        assert bank.cents(*KEYS) == list(range(1, len(KEYS) + 1))
        assert sorted(bank.outside("keys", "k")) == sorted(KEYS)
        assert bank.outside("call", KEYS[0], add(10)) == [11]
        bank.do("large", ["log", "x", 900_000])
        assert not list(store.iterdir()) and len(bank.read("large")["log"][0]) == 900_000
        bank.script(call("argument", ["log", "y" * 200_000, 1]))
        assert list(store.iterdir()) and bank.read("argument")["log"] == ["y" * 200_000]
        assert bank.script(["read", KEYS[1]])[0]["cents"] == 2
        with bank.app.connect_blocking(address) as plain, pytest.raises(raftoral.UsageError, match="codec"):
            plain.read(bank.accounts, KEYS[0])


def test_a_state_survives_a_fix_a_rollback_and_the_other_language(processes, address, language):
    with Bank(processes, address, language, cache=0, lease=2) as bank:
        old = bank.worker()
        bank.do("ada", add(100))
        stalled, waiter = bank.begin("ada", add(1), ["step", "once"], ["bug"]), bank.begin("ada", add(10))
        bank.stall(stalled)
        old.end()
        assert bank.cents("ada") == [100]
        new = bank.worker(model=2, fixed=True)
        assert result(waiter) == [111] and bank.read("ada")["tier"] == "basic"
        bank.do("ada", ["tier", "gold"])
        bank.hold("held")
        bank.begin("held", RECEIVE)
        new.end()
        bank.command("export", "--query", f"TaskQueue = '{bank.task_queue}'", "--out", export := bank.folder / "runs.jsonl")
        assert bank.worker(model=2, fixed=True, replay=export).wait() == 0
        for former in language, "typescript" if language == "python" else "python":
            worker = bank.worker(former)
            bank.call_in(former)
            bank.do("ada", add(1_000))
            worker.end()
        assert bank.read("ada") == {"cents": 2_111, "log": [], "tier": "gold"}


@pytest.mark.not_for(*SWIFT, reason="a Swift run has no workflow task to hold back; the next case freezes its owner")
def test_a_late_write_is_refused(processes, address, language):
    def freeze_first(sent):
        if sent.method == "RespondWorkflowTaskCompleted" and not late:
            late.append(sent)
            thaw.wait(PATIENCE)

    late, thaw = [], threading.Event()
    with Proxy(address, freeze_first) as proxy, Bank(processes, address, language, lease=120) as bank:
        bank.callback(thaw.set)
        bank.worker(address=proxy.address)
        frozen = bank.begin("ada", add(1))
        wait_for("the write", lambda: late)
        frozen.terminate()
        assert bank.do("ada", add(10)) == [10]
        assert late[0].begin().code() == grpc.StatusCode.NOT_FOUND
        assert bank.cents("ada") == [10]


@pytest.mark.not_for("python", "typescript", reason="the previous case holds back their write")
def test_a_frozen_owner_writes_nothing(processes, address, language):
    with Bank(processes, address, language) as bank:
        frozen = bank.worker()
        holder = bank.hold("ada", add(1), ["step", "begun"])
        bank.worker()
        frozen.send(signal.SIGSTOP)
        holder.signal("go")
        assert result(holder) == [1, None, None] and bank.do("ada", add(10)) == [11]
        frozen.send(signal.SIGCONT)
        assert [bank.do("ada", add(100)) for _ in range(4)] == [[111], [211], [311], [411]] and bank.effects() == ["begun"]


def test_a_full_backlog_refuses_a_client_at_once_but_no_function(processes, address, language):
    assert processes.run("namespace", "create", language, "--max-key-backlog", "1", "--address", address)[0] == 0
    with Proxy(address) as proxy, Bank(processes, address, language, namespace=language) as bank:
        bank.worker(address=proxy.address)
        holder = bank.hold("ada")
        bank.begin("ada", add(1))
        refusal = bank.outside("call", "ada", add(100))
        assert "has a backlog of 1" in refusal and "unknown" not in refusal and proxy.methods.count("StartWorkflowExecution") == 1
        bank.await_events(caller := bank.start("script", [call("ada", add(10))]), "child_workflow_execution_started")
        holder.signal("go")
        assert result(caller) == [[11]]


def test_no_method_runs_without_its_key(bank):
    bank.stall(plain := bank.start(bank.queue, "do", *([] if bank.is_swift else [[["step", "keyless"]]])))
    plain.terminate()
    assert not bank.effects(plain)


@pytest.mark.not_for(*SWIFT, reason="Swift runs only on clusters that have objects")
def test_a_worker_needs_a_server_with_objects(bank, address):
    with Proxy(address, lambda sent: sent.fail(grpc.StatusCode.UNIMPLEMENTED) if sent.method == "GetWorkerLimits" else None) as proxy:
        refused = bank.worker(address=proxy.address)
        assert refused.wait() != 0 and "has no objects" in refused.err.text
