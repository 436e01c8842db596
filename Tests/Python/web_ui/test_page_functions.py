"""Durable functions in the web UI and in lists: they speak of what the user wrote.

`--with=pictures=FOLDER` saves a picture of each view. `timeline.png` is that of the README.
"""

import json
import pathlib
import re

import pytest
from playwright.sync_api import expect

from functions.sites import PYTHON
from support import run_options
from support.nodes import Processes, Program, wait_for
from support.played_objects import PlayedCall
from support.temporal_player import Player, payload
from web_ui.page_browser import Tab, launch_browser

HOLD, RELEASE = 'Section("gig-a/1").hold("a81", seats=2)', 'Section("gig-a/1").release("a81")'
ITEM = 'resize("torn.png"), item 2'
# Names that our SDKs reserve, escaped keys, encodings, digests and UUIDs.
INTERNAL = re.compile(r"raftoral/|%2F|binary/|json/|\d+ bytes\)|[\da-f]{16}|[\da-f]{8}-[\da-f]{4}-")
browser = pytest.fixture(scope="module")(launch_browser)


@pytest.fixture(scope="module")
def shop(program, tmp_path_factory):
    """Its processes, its node, and the id of the call that holds the key."""
    processes = Processes(program, tmp_path_factory.mktemp("shop"))
    try:
        node = processes.node("--bootstrap", "--in-memory").wait_until_running()
        script = pathlib.Path(__file__).with_name("page_function_workload.py")
        worker = Program(["env", f"RAFTORAL_ADDRESS={node.address}", *PYTHON, script], processes.directory)
        processes.started.append(worker)
        wait_for("the runs of the shop", lambda: "\n" in worker.out.text or not worker.is_running)
        assert worker.is_running, worker.err.finish()
        yield processes, node, worker.out.text.strip()
    finally:
        processes.end_all()


@pytest.fixture
def tab(browser, shop):
    with Tab(browser, shop[1]) as tab:
        yield tab


def check(tab, picture):
    """The view has nothing internal, besides the run's own id among its facts."""
    expect(tab.main.locator("a.id", has_text=re.compile("^…$"))).to_have_count(0)
    text = re.sub(r"Run id\s+[\da-f-]{36}", "", tab.page.locator("body").inner_text()) + tab.page.title()
    assert not INTERNAL.search(text), text
    assert tab.overflow() <= 0
    if folder := run_options.value("pictures"):
        tab.page.screenshot(path=pathlib.Path(folder, f"{picture}.png"), full_page=True)


def open_all_steps(tab):
    for step in tab.main.locator(".view > .steps > li > .step > button").all():
        step.click()
    expect(tab.main).not_to_contain_text("Loading…")


def follow(tab, name):
    tab.main.get_by_role("link", name=name, exact=True).first.click()


def titles(tab):
    return tab.main.locator(".view > .steps > li > .step .name")


def listed(shop, *flags):
    status, out, err = shop[0].run("workflow", "list", "--address", shop[1].address, "--output", "json", *flags)
    assert status == 0, err
    return [run.get("title", run["workflowID"]) for run in json.loads(out)["workflows"]]


def test_a_compensated_checkout_with_objects(tab, shop):
    _, node, holder = shop
    order = Player(node.channel, "order-a81")
    order.start(workflow_type={"name": "checkout"}, task_queue={"name": "shop"}, input={"payloads": [payload("a81"), payload(2)]})
    tab.open("run", id=order.name)
    tab.shows("waits for the key", within=tab.row(HOLD))
    expect(tab.row(HOLD).locator(".track .key")).to_have_count(1)
    check(tab, "waiting-for-key")
    tab.open("objects", **{"class": "Section"}, id="gig-a/1")
    tab.shows("audit", "hold", order.name, within=tab.main.locator(".calls"))
    check(tab, "key")
    Player(node.channel, holder).signal(signal_name="audited")
    order.history(having="timer_started")
    tab.open("run", id=order.name)
    tab.shows("waiting", within=tab.row('wait for signal "confirmed"'))
    tab.begin("Signal", name="confirmed", input="false")
    expect(tab.dialog.locator("datalist option")).to_have_attribute("value", "confirmed")
    tab.confirm()

    expect(titles(tab)).to_have_text([
        'checkout("a81", 2)', HOLD, RELEASE, "charge [invoice-17]", "undo charge [invoice-17]", 'wait for signal "confirmed"',
        'signal "confirmed"', "failed",
    ])  # fmt: skip
    expect(tab.main.locator(".undoes .name")).to_have_text([RELEASE, "undo charge [invoice-17]"])
    tab.shows('"row C"', "undone", within=tab.row(HOLD))
    tab.shows("undoes charge", within=tab.row("undo charge"))
    tab.shows("received", within=tab.row('wait for signal "confirmed"').locator(".preview"))
    tab.shows("Failed", within=tab.main.locator(".title"))
    check(tab, "checkout")
    if folder := run_options.value("pictures"):
        expect(tab.page.get_by_text("The signal was sent.")).to_be_hidden()
        tab.main.locator(".steps").screenshot(path=pathlib.Path(folder, "timeline.png"))
    open_all_steps(tab)
    tab.shows('Input"a81", seats=2', "wait for the key", "new state", within=tab.row(HOLD))
    check(tab, "checkout-opened")

    follow(tab, HOLD)
    expect(tab.main.locator("h1")).to_have_text(HOLD)
    expect(titles(tab)).to_have_text([HOLD, "wait for the key", "new state", "completed"])
    tab.shows("called by order-a81", 'Input"a81", seats=2')
    open_all_steps(tab)
    check(tab, "call")

    tab.open("workflows")
    names = tab.main.locator("td.main > a")
    wait_for("the rows", lambda: sorted(names.all_text_contents()) == ['Section("gig-a/1").audit', "album-3", "order-a81"])
    tab.shows("calls and items are folded")
    check(tab, "list")
    assert listed(shop) == ["order-a81", 'Section("gig-a/1").audit', "album-3"]
    calls = ['Section("gig-a/1").release', 'Section("gig-a/1").hold', 'Section("gig-a/1").audit']
    assert listed(shop, "--type", "Section") == calls and set(calls) < set(listed(shop, "--all"))
    follow(tab, "Show all")
    tab.shows("in order-a81", within=tab.row('Section("gig-a/1").hold'))
    check(tab, "list-unfolded")


def test_a_map_with_a_paused_item(tab, shop):
    tab.open("overview")
    tab.shows("resize, item 2", within=tab.row("the image is truncated"))
    check(tab, "overview")
    tab.open("workflows", status="Stuck")
    tab.shows("in album-3", "the image is truncated", within=tab.row("resize, item 2"))
    check(tab, "list-stuck")

    tab.open("workflows", status="Running")
    tab.shows("Blocked", "It depends on", "the image is truncated", within=tab.row("album-3"))

    tab.open("run", id="album-3")
    tab.shows("4 of 5 items completed, 1 stuck", within=tab.row("map resize"))
    tab.shows("paused", "the image is truncated", within=tab.row(ITEM))
    tab.shows("It depends on", within=tab.main.locator(".notice"))
    check(tab, "map")
    open_all_steps(tab)
    check(tab, "map-opened")
    tab.page.set_viewport_size({"width": 390, "height": 800})
    expect(tab.page.locator("nav .menu")).to_be_visible()
    check(tab, "map-on-a-phone")
    tab.page.set_viewport_size({"width": 1280, "height": 900})

    follow(tab, ITEM)
    expect(tab.main.locator("h1")).to_have_text(ITEM)
    tab.shows("item of a map in album-3")
    tab.shows("paused", within=tab.main.locator(".steps"))
    check(tab, "item")
    tab.begin("Complete…", result='"placeholder.png"')
    tab.shows("Complete step scale of resize, item 2", within=tab.dialog)
    tab.confirm()
    tab.shows("Completed", within=tab.main.locator(".title"))
    follow(tab, "album-3")
    tab.shows("5 of 5 items completed", "placeholder.png")
    check(tab, "map-completed")
    tab.row("map resize").get_by_role("button").click()
    follow(tab, "List all items")
    expect(tab.main.locator("tbody tr")).to_have_count(5)
    check(tab, "items")

    tab.open("workflows", q="RaftoralFoldedUnder = 'album-3'")
    tab.main.locator("td.main > a").first.click()
    tab.shows("map resize", "child of album-3", "completed")
    open_all_steps(tab)
    check(tab, "batch")


def test_a_job_on_all_of_a_folded_list_takes_no_folded_run(browser, processes):
    node = processes.node("--bootstrap", "--in-memory").wait_until_running()
    for name in "a", "b":
        (caller := Player(node.channel, name)).start()
    PlayedCall(node.channel, "ada", "1").start_from(caller)
    with Tab(browser, node) as tab:
        tab.open("workflows")
        tab.shows("1 call or item is folded")
        tab.main.get_by_label("Select a", exact=True).check()
        tab.button("Select all 2").click()
        tab.begin("Signal", name="note", reason="all rows")
        tab.shows("This acts on 2 running workflows", within=tab.dialog)
        tab.confirm()
        tab.shows("2 of 2 done")


def test_a_swift_step_shows_its_stream(browser, processes, services):
    node = processes.node("--bootstrap", "--in-memory").wait_until_running()
    services.started.append(worker := Program([services.program, "--worker", node.address], services.directory))
    wait_for("the Swift worker serves", lambda: "takes runs" in worker.err.text)
    (services.directory / "speak").touch()
    (run := Player(node.channel, "speech")).start(workflow_type={"name": "Speaker"}, task_queue={"name": "raftoral/functions"})
    run.history(having="marker_recorded")
    with Tab(browser, node) as tab:
        tab.open("run", id=run.name)
        tab.shows("speak [Ada]")
        open_all_steps(tab)
        tab.shows("Stream", "abz")
