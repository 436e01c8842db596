"""Conformance cases: functions and methods that call objects."""

import itertools

import owners_pb2
import pytest

from functions import banks as fixtures
from functions.banks import RECEIVE, SWIFT_NODE, SWIFT_WORKER, Bank, add, call, start
from functions.sites import IS_LONG, failure, needs_raftoral, result
from sharding.groups import Groups
from support.grpc_proxy import Proxy
from support.nodes import wait_for

pytestmark = [needs_raftoral, pytest.mark.long]
bank, banks, language = fixtures.bank, fixtures.banks, fixtures.language


@pytest.mark.not_for(SWIFT_NODE, reason="a node executes only the runs of its own group")
def test_calls_keep_their_order_across_shards_and_every_node_reads_their_results(processes, language):
    groups = Groups(processes, 3 if IS_LONG else 1)
    groups.add("other")
    groups.change("namespace", "create", "shop", "--groups", "1,2")
    with Bank(processes, groups.entry.address, language, namespace="shop") as bank:
        bank.worker()
        readers = [bank.enter_context(bank.app.connect_blocking(node.address, namespace="shop")) for node in groups.nodes]
        for key in "abcdefgh":
            orders = [how(key, ["log", str(number), 1]) for number, how in enumerate([start, call, start, start, start, call])]
            bank.script(["all", orders[:4]], *orders[4:])
            assert [reader.read(bank.accounts, key)["log"] for reader in readers] == [list("012345")] * len(readers)
        bank.hold("a", ["clear"])
        assert all(reader.read(bank.accounts, "a") for reader in readers)


def test_a_failure_keeps_no_write_and_passes_through_two_callers(bank):
    error = failure(bank.start("script", [call("outer", add(1), start("aside", add(3)), call("inner", add(2), ["fail"]))]))
    # The type of a Swift error is that of its workflow's `Failure`.
    assert (error.message, error.details) == ("no", ({"code": 7},)) and (bank.is_swift or error.type == "Declined")
    assert [bank.do(key, add(0)) for key in ("outer", "inner", "aside")] == [[0], [0], [3]]


@pytest.mark.parametrize("action", ["cancel", "terminate"])
def test_the_end_of_a_tree_of_calls_frees_its_keys(bank, action):
    top, sleeper, receiver = keys = [f"{action}-{number}" for number in range(3)]
    leaves = [call(sleeper, add(1), ["step", action], ["sleep", 3600]), call(receiver, add(1), ["step", action], RECEIVE)]
    root = bank.start("script", [call(top, add(1), ["all", leaves])])
    bank.await_effect(action, 2)
    getattr(root, action)()
    assert failure(root).type == {"cancel": "Cancelled", "terminate": "Terminated"}[action]
    assert [bank.do(key, add(10)) for key in keys] == [[10]] * 3


@pytest.mark.parametrize("waits_again", [False, True])
def test_a_cancelled_caller_learns_the_outcome(bank, waits_again):
    source, target = f"source-{waits_again}", f"target-{waits_again}"
    caller = bank.begin(source, call(target, add(1), ["survive"], id="a"), add(-1), *[RECEIVE] * waits_again)
    bank.await_events(caller, "child_workflow_execution_started")
    bank.await_receive(bank.handle(target, "a"))
    caller.cancel()
    if waits_again:
        assert failure(caller).type == "Cancelled" and bank.cents(source, target) == [0, 1]
    else:
        assert result(caller) == [[1, None], -1] and bank.cents(source, target) == [-1, 1]


def test_a_cancelled_joiner_waits_for_the_outcome(bank):
    holder = bank.hold("joined", add(1), id="a")
    bank.await_events(joiner := bank.start("script", [call("joined", add(1), RECEIVE, id="a")]), "child_workflow_execution_started")
    joiner.cancel()
    bank.await_events(joiner, "request_cancel_external_workflow_execution_failed")
    holder.signal("go")
    assert result(joiner) == [[1, None]]


@pytest.mark.not_for(SWIFT_NODE, reason="the commands of a node pass no proxy")
def test_a_transfer_that_is_cancelled_at_any_event_loses_no_money(processes, address, language, cache_size):
    def cancel_around(sent):
        """Each event follows from a workflow task or a Swift worker's command, of the transfer or of a call."""
        has_commands = sent.method == "ExchangeRuns" and owners_pb2.ExchangeRunsRequest.FromString(sent.data).commands
        if not (has_commands or sent.method == "RespondWorkflowTaskCompleted") or not plans:
            return None
        handle, countdown, is_before = plans[-1]
        if (is_due := next(countdown) == 0) and is_before:
            handle.cancel()
        response = sent.forward()
        if is_due and not is_before:
            handle.cancel()
        return response

    plans, outcomes, moved = [], set(), 0
    with Proxy(address, cancel_around) as proxy, Bank(processes, address, language, cache=cache_size) as bank:
        bank.worker(address=proxy.address)
        bank.do("ada", add(100))
        for target, task, is_before in itertools.product(["bob", "closed"], range(10), [True, False]):
            handle = bank.client.handle(bank.function("transfer"), f"{bank.queue}-{len(plans)}")
            plans.append((handle, itertools.count(task, -1), is_before))
            run = bank.transfer("ada", target, 1, id=handle.id)
            wait_for("the end", lambda run=run: run.status() != "running")
            moved += run.status() == "completed"
            assert bank.cents("ada", "bob", "closed") == [100 - moved, moved, 0], (target, task, is_before)
            outcomes.add((run.status(), len(bank.events(run, "child_workflow_execution_completed"))))
    assert {("completed", 2), ("cancelled", 2)} <= outcomes


def test_a_delayed_call_holds_no_key_and_inherits_no_timeout(bank):
    ids = result(bank.start("script", [start("later", add(100), delay=3600), start("later", add(1), delay=0.05)], timeout=600))
    distant, near = (bank.handle("later", id) for id in ids)
    assert result(near) == [1] and bank.do("later", add(1)) == [2]
    [started] = bank.events(distant, "workflow_execution_started")
    assert (started.first_workflow_task_backoff.seconds, started.workflow_execution_timeout.seconds) == (3600, 0)
    distant.cancel()
    assert failure(distant).type == "Cancelled" and bank.cents("later") == [2]


def test_awaiting_a_held_key_fails_and_starting_a_call_of_it_works(bank):
    own = call("own", add(100))
    ways = [own, call("other", own), ["child", [own]], ["child", [["again", [own]]]], ["map", [[own]]]]
    assert bank.do("own", *(["try", way] for way in ways)) == ["Deadlock"] * len(ways)
    bank.do("own", start("own", add(1)), start("other", call("own", add(2))), ["detach", [call("own", add(4))]])
    wait_for("the three calls", lambda: bank.cents("own") == [7])


def test_a_cycle_is_reported_and_a_cancellation_ends_it(bank):
    left, right = bank.begin("left", RECEIVE, call("right", add(1))), bank.begin("right", RECEIVE, call("left", add(2)))
    for one in left, right:
        one.signal("go")
        bank.await_events(one, "child_workflow_execution_started")
    wait_for("the diagnosis", lambda: "A deadlock: calls hold" in bank.processes.run("status", "--address", bank.address)[1])
    left.cancel()
    assert result(right) == [None, [2]] and bank.cents("right") == [0]


@pytest.mark.parametrize("key", ["direct", "by a child"])
def test_a_caller_that_is_reset_joins_its_calls(bank, key):
    orders = [call(key, add(1)), start(key, add(1)), call(key, add(1))]
    before = result(caller := bank.start("script", orders if key == "direct" else [["child", orders]]))
    if key == "direct":
        bank.reset(caller)
    else:
        bank.command("workflow", "reset", caller.id, "--to", "first-task", "--allow-repeats", "--yes")
    assert result(bank.client.handle(bank.function("script"), caller.id)) == before
    assert bank.cents(key) == [3]


def test_a_caller_is_not_reset_to_before_the_calls_of_its_saga(bank):
    bank.script(call("payer", add(1)))
    result(caller := bank.transfer("payer", "payee", 1))
    words = "workflow", "reset", caller.id, "--to", "first-task", "--allow-repeats", "--yes", "--address", bank.address
    code, output, errors = bank.processes.run(*words)
    assert code and "a saga has called" in output + errors
    assert [bank.cents("payer"), bank.cents("payee")] == [[0], [1]]


def test_a_child_that_starts_again_stalls_at_the_call_that_its_former_run_has_undone(bank):
    script = bank.function("script")
    parent = bank.start("script", [RECEIVE, ["child", [RECEIVE, ["lend", "lender", [RECEIVE]]]]])
    bank.await_receive(parent)
    parent.signal("go")
    [started] = bank.await_events(parent, "child_workflow_execution_started")
    child = bank.client.handle(script, started.workflow_execution.workflow_id)
    bank.reset(parent, reset_reapply_type="RESET_REAPPLY_TYPE_NONE")
    child.signal("go")
    bank.await_events(child, "child_workflow_execution_completed")
    child.cancel()
    assert failure(child).type == "Cancelled"
    bank.client.handle(script, parent.id).signal("go")
    bank.await_events(parent, "child_workflow_execution_started")
    child.signal("go")
    child.signal("go")
    assert "may have undone it" in bank.stall(child).message and child.status() == "running"
    assert bank.cents("lender") == [0]
    child.terminate()


def test_a_call_that_is_reset_reads_the_state_again(bank):
    (holder := bank.hold("again", add(1), id="a")).terminate()
    bank.do("again", add(10))
    bank.command("workflow", "reset", holder.id, "--to", "first-task", "--yes")
    holder.signal("go")
    assert result(holder) == [11, None]


@pytest.mark.parametrize("language, other", [
    ("python", "typescript"), (SWIFT_WORKER, "python"), (SWIFT_WORKER, "typescript"),
    *(pytest.param(SWIFT_NODE, other, marks=pytest.mark.variant) for other in ("python", "typescript")),
])  # fmt: skip
def test_two_languages_call_the_objects_of_each_other(processes, address, language, other):
    def abroad(key, *orders, **options):
        return ["abroad", key, options, orders]

    with Bank(processes, address, language) as one, Bank(processes, address, other) as another:
        pairs = (one, another), (another, one)
        for caller, callee in pairs:
            caller.worker(abroad={"name": callee.queue, "queue": callee.task_queue})
        for caller, callee in pairs:
            assert caller.script(abroad("é/%", add(1), id="a"), ["read abroad", "é/%"]) == [[1], {"cents": 1, "log": []}]
            assert caller.outside("abroad", "é/%", add(1), id="a") == callee.script(call("é/%", add(1), id="a"))[0] == [1]
            assert caller.script(["try", abroad("é/%", add(2), id="a")]) == ["NotStarted"]
            error = failure(caller.start("script", [abroad("é/%", add(10), ["fail"])]))
            assert error.message.endswith("no") and callee.cents("é/%") == [1]
            assert caller.do("held", abroad("relay", ["try", abroad("held", add(1))])) == [["Deadlock"]]
            waiting = caller.start("script", [abroad("é/%", add(100), ["step", "waits"], RECEIVE)])
            callee.await_effect("waits")
            waiting.cancel()
            assert failure(waiting).type == "Cancelled" and callee.do("é/%", add(1)) == [2]


@pytest.mark.parametrize("is_sealed", [False, pytest.param(True, marks=pytest.mark.variant)])
def test_a_swift_client_starts_a_function_once(processes, address, is_sealed):
    with Bank(processes, address, SWIFT_WORKER, sealed=is_sealed) as bank, Bank(processes, address, "python", sealed=is_sealed) as python:
        bank.worker(abroad={"name": python.queue, "queue": python.queue})
        python.worker()
        deposit = call("ada", add(1))
        assert [bank.outside("script", "", deposit, id=bank.queue) for _ in range(2)] == [[[1]]] * 2
        assert "alreadyExists" in bank.outside("script", "", call("ada", add(50)), id=bank.queue)
        assert [bank.outside("script", "", deposit) for _ in range(2)] == [[[2]], [[3]]]
