"""A failure that the code has declared final raises no alarm if it leaves nothing in effect, or if its caller has handled it."""

import json
from datetime import timedelta

import pytest
import raftoral

from functions import banks as fixtures
from functions.banks import add, call
from functions.sites import failure, needs_raftoral
from support.nodes import wait_for

pytestmark = needs_raftoral
bank, banks, language = fixtures.bank, fixtures.banks, fixtures.language
FAIL, LOOK, CHARGE = ["fail"], ["look"], ["step", "charge"]


def status(processes, address):
    code, out, _ = processes.run("status", "--output", "json", "--address", address)
    return code, json.loads(out)


def test_only_failures_that_leave_something_in_effect_are_listed(bank):
    def listed():
        groups = [group for group in status(bank.processes, bank.address)[1]["failures"] if group["workflowType"] == script]
        return sum(group["count"] for group in groups)

    def outcome_count():
        return status(bank.processes, bank.address)[1]["outcomeCount"]

    def fail(*orders):
        failure(run := bank.start("script", [*orders, FAIL]))
        return run

    script = bank.function("script").name
    former_count, former_listed = outcome_count(), listed()
    fail(LOOK, ["read", "a"], call("a", LOOK), ["child", [LOOK]], ["map", [[LOOK], [LOOK]]])
    undone = fail(["lend", "b", [FAIL]])
    # The call, and the item with its batch, are outcomes of their own.
    bank.script(["try", call("c", CHARGE, FAIL)], ["try", ["map", [[CHARGE, FAIL]]]])
    left = {
        "effect": fail(LOOK, CHARGE),
        script: fail(["child", [CHARGE]]),
        '("d").do (2 times)': fail(call("d", add(1)), call("d", add(1))),
        '("e").do': fail(["lend", "e", [call("e", add(5)), FAIL]]),
    }
    # A small map of Swift has no batch.
    count = former_count + (4 if bank.is_swift else 5)
    wait_for("the verdicts", lambda: outcome_count() == count and listed() == former_listed + len(left))
    code, text, _ = bank.processes.run("status", "--address", bank.address)
    assert code == 1 and "raftoral workflow list" in text
    assert "Nothing is left in effect" in bank.command("workflow", "describe", undone.id)
    for name, run in left.items():
        assert bank.command("workflow", "describe", run.id).split("may still be in effect: ")[1].split(". Undo by hand")[0].endswith(name)


def test_a_day_of_declined_cards_raises_no_alert(durable, processes):
    app = raftoral.App("cards")

    def look_up():
        return 1

    def charge():
        raise raftoral.Failed("the card is declined")

    @app.function
    async def pay(ctx):
        await ctx.options(read_only=True).step(look_up)
        await ctx.step(charge)

    client = durable(app)
    address = "{}:{}".format(*client._thread.client.settings.addresses[0])
    for _ in range(6):
        client.skip(timedelta(hours=4))
        for run in [client.start(pay) for _ in range(6)]:
            with pytest.raises(raftoral.RunFailed):
                run.result()
        # The alert RaftoralRunsFail follows these problems.
        wait_for("the outcomes", lambda: status(processes, address)[1]["outcomeCount"] == 6)
        code, report = status(processes, address)
        assert (code, report["problems"], report["failures"]) == (0, [], [])
