"""The programs in Examples/Functions under `raftoral dev`, and their runs in the web UI."""

import contextlib
import sqlite3
import subprocess

import httpx
import pytest
from playwright.sync_api import expect

from functions.odd_servers import listening
from functions.sites import PYTHON, node_command
from support.nodes import PATIENCE, Program, free_port, wait_for
from support.reference_data import REPOSITORY
from web_ui.page_browser import Tab, launch_browser

EXAMPLES = REPOSITORY / "Examples/Functions"
browser = pytest.fixture(scope="module")(launch_browser)


@pytest.fixture
def node(processes, monkeypatch):
    started = processes.development_node().wait_until_running()
    for name in "RAFTORAL_ADDRESS", "TEMPORAL_ADDRESS":
        monkeypatch.setenv(name, started.address)
    return started


def serve(processes, module):
    return "http://" + listening(processes, port := free_port(), *PYTHON, "-m", "uvicorn", f"{module}:api", "--app-dir", EXAMPLES, "--port", port)


def output(name):
    return subprocess.run([*PYTHON, EXAMPLES / name], stdout=subprocess.PIPE, text=True, timeout=PATIENCE, check=True).stdout


def test_an_order_survives_a_kill(processes, node):
    processes.started.append(first := Program([*PYTHON, EXAMPLES / "order.py"], processes.directory))
    wait_for("the sleep", lambda: "sleep-1" in processes.run("export", "--out", "-")[1])
    first.end()
    assert first.out.text.startswith("charged for a book\n") and output("order.py") == "shipped a book\n"


def test_a_temporal_workflow_calls_a_function(node):
    assert output("from_temporal.py") == "charged for a cake\nshipped a cake\n"


def test_the_shop_charges_once_and_refunds(processes, node):
    with httpx.Client(base_url=serve(processes, "web_shop"), timeout=PATIENCE, trust_env=False) as shop:
        for name in "aab":
            shop.put(f"/orders/{name}", json={"item": "book", "cents": 900}).raise_for_status()
        answers = [shop.post(f"/orders/{name}/approval", params={"approved": name == "a"}).status_code for name in "abca"]
        assert shop.put("/orders/a", json={"item": "pen", "cents": 900}).status_code == 409
        assert shop.post("/orders/a/approval", params={"approved": False}).status_code == 409
        reset = "workflow", "reset", "b", "--to", "first-task", "--yes"
        assert (processes.run(*reset)[0], processes.run(*reset, "--allow-repeats")[0]) == (1, 0)
        assert "was refunded" in processes.run("workflow", "result", "b")[2]
    with contextlib.closing(sqlite3.connect(processes.directory / "payments.sqlite")) as bank:
        assert answers == [200, 409, 404, 200] and sorted(bank.execute("SELECT cents FROM charges")) == [(0,), (900,)]


def ask(browser, url):
    """Returns the page, and the id of its run."""
    page = browser.new_page()
    page.set_default_timeout(PATIENCE * 1000)
    page.goto(url)
    page.fill("#question", "<b>Why?</b>")
    with page.expect_request("**/ask?*") as asked:
        page.click("#ask")
    expect(page.locator("#draft")).to_have_text("You have asked: <b>Why?</b>")
    return page, httpx.URL(asked.value.url).params["id"]


def test_the_agent_streams_to_a_browser_and_to_the_web_ui(processes, node, browser):
    page, name = ask(browser, serve(processes, "streaming_agent"))
    page.click("#approve")
    expect(page.locator("#draft")).to_have_text("Sent. You have asked: <b>Why?</b>")
    with Tab(browser, node) as tab:
        tab.open("run", id=name)
        tab.main.get_by_text("write", exact=True).first.click()
        tab.shows("StreamYou have asked: <b>Why?</b>")
        assert "raftoral/" not in tab.main.inner_text()


def test_the_agent_in_typescript_calls_a_python_function(processes, node, browser):
    agent = ["env", "-C", EXAMPLES, *node_command(), REPOSITORY / ".build/function-examples/agent.js"]
    subprocess.run(["/usr/bin/tsc", "--project", EXAMPLES], check=True)
    processes.started.append(Program([*PYTHON, "-c", "import order; order.app.run()"], EXAMPLES))
    page, _ = ask(browser, "http://" + listening(processes, port := free_port(), *agent, port))
    page.click("#approve")
    expect(page.locator("#draft")).to_contain_text("We have shipped a manual.")
