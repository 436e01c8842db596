"""The support agent in Examples/Applications/agent."""

import contextlib
import json
import sqlite3
import uuid

import pytest
from playwright.sync_api import expect

from functions.model_server import ModelServer, call, script
from support.nodes import PATIENCE, wait_for
from web_ui.page_browser import launch_browser

browser = pytest.fixture(launch_browser)


def refunds(site):
    with contextlib.closing(sqlite3.connect(site.data / "bank.sqlite")) as bank:
        return sorted(bank.execute("SELECT number, cents FROM refunds"))


@pytest.mark.variant
def test_a_person_approves_in_the_browser(deployment, browser):
    site = deployment("agent", MODEL="", DO_NOT_TRACK=1)
    with site.one_command():
        page = browser.new_page()
        page.set_default_timeout(PATIENCE * 1000)
        page.goto(site.url)
        page.get_by_role("button", name="Ask").click()
        expect(page.locator("li")).to_have_count(2)
        page.locator("li", has_text="1900").get_by_text("Deny").click()
        expect(page.locator("li")).to_have_count(1)
        page.reload()
        page.locator("li", has_text="4500").get_by_text("Approve").click()
        expect(page.get_by_role("status")).to_have_text("completed")
        expect(page.locator("#answer p")).to_contain_text(["Let me look that up.", "approval", "Refunded 4500 cents for order 2."])
    assert refunds(site) == [(2, 4500)]


def test_refunds_act_once_through_a_kill_an_outage_and_a_deploy(deployment):
    path, prices = f"/questions/{uuid.uuid4()}", [(1, 1900), (2, 4500), (3, 700)]
    lookups = [call("look_up", order=order) for order, _ in prices]
    question = script(lookups, *([call("refund", "same", order=order, cents=cents)] for order, cents in prices))

    def pending(order):
        return [one["id"] for one in site.http.get(path).json().get("pending", ()) if one["arguments"]["order"] == order]

    def kill():
        site.kill("web")
        site.start("web")

    def outage():
        with site.outage():
            assert site.http.get("/").is_success

    def deploy():
        site.edit("support_agent.py", "Look an order up", "Be kind. Look an order up")
        site.edit("support_agent.py", 'f"Refunded {cents}', 'f"Returned {cents}')
        site.deploy()

    with ModelServer() as model:
        site = deployment("agent", MODEL="openai-chat:scripted", **model.variables)
        # The bank would hide a repeated call.
        site.edit("support_agent.py", "    key = raftoral", f"    print(order, file=open('{site.data}/ledger', 'a'))\n    key = raftoral")
        site.up().http.put(path, json=question).raise_for_status()
        for order, disturb in enumerate([kill, outage, deploy], 1):
            [call_id] = wait_for("the question for approval", lambda order=order: pending(order))
            disturb()
            answers = [site.http.put(f"{path}/approvals/{call_id}", json=decision).status_code for decision in (True, True, False)]
            assert answers == [200, 200, 409]
        events = [json.loads(line[6:]) for line in site.http.get(f"{path}/stream").text.splitlines() if line.startswith("data: ")]
        assert "".join(value for _, _, value in events).endswith("Refunded 4500 cents for order 2. | Returned 700 cents for order 3.")
        assert model.turns(question) == [0, 1, 2, 3, 4] and "Be kind." in model.last(question)
    assert refunds(site) == prices and (site.data / "ledger").read_text().split() == ["1", "2", "3"]
