"""The timeline of a run has the words of its code, in `describe` and on the command line."""

import json
import re

import pytest

from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for
from support.temporal_player import SHORT, Player, command

pytestmark = needs_raftoral
INTERNAL = re.compile(r"raftoral/|binary/|%2F|batch|[0-9a-f]{8}-[0-9a-f]{4}-5")


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="timelines", lease=60) as opened:
        opened.command("namespace", "create", opened.queue)
        opened.configure(namespace=opened.queue)
        yield opened


def await_entry(run, title, status):
    def find():
        return next((one for one in run.describe().timeline if one.title.startswith(title) and one.status == status), None)

    return wait_for(f"{title} is {status}", find)


def shown(site, verb, run, *flags):
    return site.command("workflow", verb, run.id, "-n", site.queue, *flags)


def test_a_checkout_shows_its_calls_waits_and_compensations(site):
    site.worker()
    holder = site.result("blocker")
    run = site.start("checkout", "a81", id="order")
    seats = "seats=" if site.language == "python" else ""
    hold, release = (f'Section("gig-a/1").hold("a81", {seats}{count})' for count in (2, -2))
    waiting = await_entry(run, hold, "waiting")
    assert waiting.note == "waits for the key"
    long_wait = re.compile(r"(\d{3}ms|\d[sm]) +waiting +wait for the key")
    wait_for("the wait is long enough for a note", lambda: long_wait.search(shown(site, "history", waiting)))
    site.command("workflow", "signal", holder, "open", "-n", site.queue)
    for name in "paid", "packed":
        await_entry(run, f'wait for signal "{name}"', "waiting")
        run.signal(name, True)
    failure(run)

    timeline = run.describe().timeline
    assert [(one.title, one.status, one.is_compensation) for one in timeline] == [
        ('checkout("a81")', "started", False),
        (hold, "completed", False),
        (release, "completed", True),
        ("charge [a81]", "completed", False),
        ("undo charge [a81]", "completed", True),
        ("sleep 10ms", "completed", False),
        ('wait for signal "paid"', "received", False),
        ('signal "paid"', "received", False),
        ('wait for signal "packed"', "received", False),
        ('signal "packed"', "received", False),
        ("end", "failed", False),
    ]
    assert re.fullmatch(r"undone · waited \S+ for the key", timeline[1].note) and timeline[2].note.startswith("undoes Section.hold")
    assert (timeline[3].result, timeline[-1].error) == ('"receipt"', "Refused: sold out")
    for verb in "describe", "history":
        assert f"↳ {release} → 0 · undoes Section.hold" in (text := shown(site, verb, run)) and not INTERNAL.search(text), text
    assert [one["title"] for one in json.loads(shown(site, "describe", run, "-o", "json"))["timeline"]] == [one.title for one in timeline]
    assert "TimerCanceled" in shown(site, "history", run, "--events")
    call = shown(site, "describe", waiting)
    assert f'input "a81", {seats}2\n' in call and "wait for the key" in call and not INTERNAL.search(call), call


@pytest.mark.parametrize("language", ["python"])
@pytest.mark.parametrize(
    ("timer", "signal", "status"),
    [
        ("receive paid-1", "paid", "completed"),
        ("receive paid-1", "other", "timed out"),
        ("timeout-1", "paid", "completed"),
        ("timeout-1", None, "timed out"),
    ],
)
def test_a_fired_timer_counts_once_the_code_has_seen_it_without_a_rival(site, timer, signal, status):
    player = Player(site.channel, site.queue, site.queue)
    player.start()
    start = command("start_timer", timer_id=timer, start_to_fire_timeout=SHORT)
    player.complete(player.task(), start, sdk_metadata={"sdk_name": "raftoral-python"})
    player.history(having="timer_fired")
    if signal:
        player.signal(signal_name=signal)

    def entry():
        timeline = json.loads(site.command("workflow", "describe", player.name, "-n", site.queue, "-o", "json"))["timeline"]
        return next(one for one in timeline if one["kind"] in ("wait", "timeout"))

    assert entry()["status"] == "waiting"
    player.complete(player.task())
    ended = entry()
    assert ended["status"] == status and ("or by the timeout" in ended.get("note", "")) == (status == "completed")


@pytest.mark.parametrize("is_sealed", [False, pytest.param(True, marks=pytest.mark.variant)])
def test_a_map_shows_its_progress_and_the_items_that_need_attention(site, is_sealed):
    site.configure(sealed=is_sealed)
    site.worker()
    site.open_gate("pause-b")
    run = site.start("album", id="album")
    title = 'resize(…), item 1' if is_sealed else 'resize("b"), item 1'
    stuck = wait_for("the pause", lambda: (one := await_entry(run, "map resize", "stuck")).items[0].status == "paused" and one)
    assert stuck.note == "1 of 3 items completed, 1 stuck" and [one.title for one in stuck.items] == [title]
    assert title in (text := shown(site, "history", run)) and not INTERNAL.search(text), text

    (site.folder / "pause-b").unlink()
    site.open_gate("fail-c")
    site.command("step", "retry", stuck.items[0].id, "-n", site.queue)
    failure(run)
    _, failed, _ = run.describe().timeline
    assert (failed.status, failed.note) == ("failed", "2 of 3 items completed, 1 failed")
    assert [(one.title[-6:], one.error.partition(":")[0]) for one in failed.items] == [("item 2", "Refused")]

    (site.folder / "fail-c").unlink()
    result(run := site.start("album", id="again"))
    assert [(one.status, one.note) for one in run.describe().timeline if one.kind == "map"] == [("completed", "3 of 3 items completed")]
