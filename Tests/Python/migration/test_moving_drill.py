"""The commands of "Move production" against a source that stays busy. Each phase is killed, and undone if it can be."""

import concurrent.futures
import contextlib
import itertools

import grpc
import pytest

from backups.manual_site import blocks
from migration.busy_bank import Bank, pay
from migration.moved_schedules import create_schedule
from migration.source_hooks import FENCE, kill
from support.grpc_proxy import Proxy
from support.nodes import wait_for


@pytest.mark.variant
def test_nothing_is_lost_or_doubled(move):
    check, copy, switch, release = (line.split("shop ")[1].split() for line in blocks("Move production", "../temporal/moving")[0].splitlines())
    source, numbers = move.source, itertools.count()

    def step():
        return move.report("--status")["step"]

    def disturb():
        create_schedule(move.there(f"tick-{next(numbers)}"))
        assert pay(move.there, "pay-0").run_id == first and pay(move.here, "pay-0").code == grpc.StatusCode.UNAVAILABLE

    def switch_during(command):
        known = len(move.processes.started)
        outcome = concurrent.futures.ThreadPoolExecutor(1).submit(command)
        wait_for("the request to switch", lambda: any("Switch the" in one.err.text for one in move.processes.started[known:]))
        bank.switch(move.here, move.target)
        assert outcome.result()
        disturb()

    def undo():
        assert not move.report("--undo", "--check")["warnings"]
        move.run("--undo", "--yes")
        disturb()
        bank.switch(move.there, source)
        bank.wait_for_work()

    def pass_on(call):
        # However slow the machine is, the worker shows until it is switched.
        if call.method == "DescribeTaskQueue" and bank.address == source:
            answer = call.response()
            answer.pollers.add(last_access_time={"seconds": len(proxy.methods)})
            return answer
        return proxy.inner(call)

    with contextlib.closing(Bank(move.there, source)) as bank, Proxy(source, pass_on) as proxy:
        move.source, proxy.inner = proxy.address, lambda call: None
        bank.wait_for_work()
        first = pay(move.there, "pay-0").run_id
        move.run(*check)
        assert kill(move, proxy, lambda call: call.method == "GetWorkflowExecutionHistory" and step() == "copying", *copy)
        undo()
        move.run(*copy, "--yes")
        disturb()
        switch_during(lambda: kill(move, proxy, lambda call: call.method == FENCE, *switch))
        assert step() == "switching"
        undo()
        switch_during(lambda: move.run(*switch, "--yes"))
        undo()
        switch_during(lambda: kill(move, proxy, lambda call: call.method == FENCE, *switch))
        move.run(*switch, "--yes")
        disturb()
        assert kill(move, proxy, lambda call: call.method == "DescribeSchedule" and step() == "releasing", *release)
        assert "cannot be undone" in move.run("--undo", "--yes", code=1).err.text and pay(move.here, "pay-0").run_id == first
        move.run(*release, "--yes")
        bank.wait_for_work()
        bank.stop_clients()
        wait_for("all calls have acted", lambda: set(bank.acknowledged) <= set(bank.ledger))
        assert bank.ledger == dict.fromkeys(bank.acknowledged, 1)
    assert [entry.info.paused for entry in move.here().call("ListSchedules").schedules] == [False] * next(numbers)
    move.until_listed(0, "ExecutionStatus = 'Running'")
