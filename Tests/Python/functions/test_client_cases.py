"""Conformance cases: a client reaches only the run that it means, also when a proxy ends calls or loses answers."""

import time

import grpc
import pytest

from functions.callers import caller, callers, player  # noqa: F401
from functions.sites import needs_raftoral
from support.grpc_proxy import Proxy
from support.temporal_player import command

# ruff: noqa: F811
LENIENT = {"strict": False}
SIGNAL = {"signal": ["go", 1]}
DONE = command("complete_workflow_execution", result={"payloads": [{"metadata": {"encoding": b"json/plain"}, "data": b"7"}]})


@pytest.mark.parametrize("options", [{}, SIGNAL], ids=["plain", "signal"])
@pytest.mark.parametrize("other", [{"name": "Refund"}, {"queue": "warehouse"}], ids=["name", "queue"])
def test_the_id_of_another_function_is_refused(caller, address, player, options, other):
    player.start()
    for reuse in False, True:
        assert "belongs to a run of 'Order'" in caller(address, "start", player.name, options=options | {"reuse": reuse}, **other)
    assert len(player.history().history.events) == 2
    assert caller(address, "start", player.name, options=options) == player.name
    player.complete(player.task(), DONE)
    assert "belongs to a run of 'Order'" in caller(address, "start", player.name, options=options, **other)
    for app in {}, LENIENT:
        assert "belongs to a run of 'Order'" in caller(address, "result", player.name, app=app, **other)
        assert caller(address, "result", player.name, app=app) == 7
    assert caller(address, "start", player.name, options=options | {"reuse": True}, **other) == player.name


def test_a_workflow_that_has_continued_as_another_keeps_its_id(caller, address, player):
    player.run(command("continue_as_new_workflow_execution", workflow_type={"name": "Delivery"}))
    assert caller(address, "start", player.name, remote=True) == player.name


def test_a_signal_that_has_lost_the_race_for_its_id_is_reported(caller, address, player):
    def hook(call):
        if call.method == "SignalWithStartWorkflowExecution":
            player.start(request_id="once")

    with Proxy(address, hook) as proxy:
        assert "has received the signal" in caller(proxy.address, "start", player.name, name="Refund", options=SIGNAL)


@pytest.mark.parametrize(("action", "is_reused"), [("terminate", False), ("terminate", True), ("cancel", True)])
def test_a_call_whose_answer_is_lost_succeeds_and_spares_a_newer_run(caller, address, player, action, is_reused):
    def hook(call):
        if action in call.method.lower() and proxy.methods.count(call.method) == 1:
            call.forward()
            if action == "cancel":
                player.complete(player.task(), DONE)
            if is_reused:
                player.start()
            call.fail(grpc.StatusCode.UNAVAILABLE)

    player.start()
    with Proxy(address, hook) as proxy:
        assert caller(proxy.address, action, player.name) is None
    if is_reused:
        assert len(player.history().history.events) == 2
    else:
        assert caller(address, action, player.name).startswith("NOT_FOUND")


@pytest.mark.parametrize("is_down", [False, True], ids=["healthy", "down"])
def test_a_wait_outlasts_a_proxy_that_ends_it_unless_the_cluster_is_down(caller, address, player, is_down):
    def hook(call):
        if call.method == "GetWorkflowExecutionHistory" and (is_down or proxy.methods.count(call.method) <= 3):
            time.sleep(1)
            call.fail(grpc.StatusCode.UNAVAILABLE)
        if call.method == "DescribeWorkflowExecution" and is_down and "GetWorkflowExecutionHistory" in proxy.methods:
            call.fail(grpc.StatusCode.UNAVAILABLE)

    player.run(DONE)
    with Proxy(address, hook) as proxy:
        seen = caller(proxy.address, "result", player.name, connection={"timeout": 1.5})
    assert seen.startswith("UNAVAILABLE") if is_down else seen == 7


@pytest.mark.parametrize(("fields", "is_marked"), [({}, True), ({"options": SIGNAL}, True), ({"app": LENIENT}, True), ({"remote": True}, False)])
def test_a_start_names_the_history_format_unless_another_sdk_may_serve_it(caller, address, player, fields, is_marked):
    assert caller(address, "start", player.name, **fields) == player.name
    header = player.history().history.events[0].workflow_execution_started_event_attributes.header.fields
    assert [f"raftoral-format-{number}" in header for number in (2, 3, 4)] == [is_marked] * 3


@needs_raftoral
def test_a_declared_schedule_keeps_what_an_operator_has_changed_under_release_0_6(caller, address, player):
    def described():
        return player.call("DescribeSchedule", schedule_id=f"{player.name}/Order").schedule

    assert caller(address, "serve", player.name, schedule="0 0 1 JAN * 2099") is None
    start = (schedule := described()).action.start_workflow
    assert list(start.header.fields) == ["raftoral-format-2"]
    start.memo.fields["schedule"].data, start.workflow_id = b'"0 0 1 JAN * 2099 (strict)"', "changed"
    player.call("UpdateSchedule", schedule_id=f"{player.name}/Order", schedule=schedule, request_id=player.name)
    for app, year in ({}, 2099), (LENIENT, 2099), ({}, 2098):
        assert caller(address, "serve", player.name, app=app, schedule=f"0 0 1 JAN * {year}") is None
        assert described().action.start_workflow.workflow_id == "changed"


@needs_raftoral
@pytest.mark.parametrize("app", [{}, LENIENT], ids=["strict", "lenient"])
def test_cron_expressions_that_other_programs_read_otherwise_are_refused(caller, address, player, app):
    remedies = {"0 0 9 * * *": "0 0 9 * * * *", "0 9 1 * MON": "0 0 9 1 * MON *", "0 9 */2 * 1 2099": "0 0 9 */2 * 1 2099"}
    for line, remedy in remedies.items():
        assert f"write '{remedy}'" in caller(address, "serve", player.name, app=app, schedule=f"CRON_TZ=UTC {line} # daily")
    for line in *remedies.values(), "0 9 1 * *", "0 9 * * MON", "@daily":
        assert caller(address, "serve", player.name, app=app, schedule=f"CRON_TZ=UTC {line} # daily") is None
