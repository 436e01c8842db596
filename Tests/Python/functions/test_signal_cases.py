"""No signal vanishes: the end of a run passes its unread signals on, or lists them. The contract's suite has the plain case."""

import re
import uuid

import pytest

from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for

pytestmark = needs_raftoral
only_the_node = pytest.mark.not_for("typescript")


@pytest.fixture
def site(processes, address, language, cache_size):
    with Site(processes, address, language, program="signals", cache=cache_size) as opened:
        yield opened


def feed(site, name, item, **options):
    return site.start("courier", name, **{"id": site.queue, "reuse": True, "signal": ("item", item), "signal_id": item} | options)


def await_end(site):
    """Returns the description of the newest run. An end and the start that it passes on are one change."""

    def ended():
        words = site.command("workflow", "describe", site.queue)
        return "status running" not in words and words

    return wait_for("the last run ends", ended)


def reset(site, run, event):
    names = {"workflow_execution": {"workflow_id": run.id, "run_id": run._run_id}, "request_id": str(uuid.uuid4())}
    site.player(run).call("ResetWorkflowExecution", workflow_task_finish_event_id=event, **names)


def notes(run):
    return [one.note for one in run.describe().timeline if one.kind in ("signal", "end")]


@pytest.mark.parametrize("is_sealed", [False, pytest.param(True, marks=pytest.mark.variant)])
def test_each_unread_start_acts_once_with_its_own_input(site, is_sealed):
    site.configure(sealed=is_sealed)
    worker = site.worker()
    first = feed(site, "ada", "a")
    site.await_effect("ada a")
    feed(site, "bob", "b")
    first.signal("item", "plain")
    feed(site, "cy", "c")
    feed(site, "dan", "d", reuse=False)
    site.open_gate("open")
    site.await_effect("cy c")
    await_end(site)
    # The newest run knows the id of the signal with which it began.
    feed(site, "cy", "c")
    assert "status completed" in await_end(site) and site.effects() == ["ada a", "bob b", "cy c"]
    end = 'unread: signal "item" (2) · passed to the next run: signal "item" (2)'
    assert end in site.command("workflow", "describe", site.queue, "--run-id", first._run_id)
    assert re.findall(r"has ended with unread signals: (.*)", worker.err.text) == ["'item' (2)"]


@only_the_node
def test_the_signal_with_which_a_run_began_begins_no_other(site):
    site.worker()
    feed(site, "deaf", "a")
    site.await_effect("deaf nothing")
    feed(site, "deaf", "b")
    site.open_gate("open")
    site.await_effect("deaf nothing", 2)
    assert 'unread: signal "item"' in await_end(site) and len(site.effects()) == 2


@only_the_node
@pytest.mark.parametrize("is_ended", [True, False], ids=["after its end", "before its end"])
def test_a_start_begins_one_run_through_resets(site, is_ended):
    site.worker()
    first = feed(site, "ada", "a")
    site.await_effect("ada a")
    feed(site, "bob", "b")
    if not is_ended:
        reset(site, first, 5)
        site.await_effect("ada a", 2)
    site.open_gate("open")
    site.await_effect("bob b")
    await_end(site)
    reset(site, first, 5)
    assert 'unread: signal "item"' in await_end(site)
    assert site.effects().count("bob b") == 1


@pytest.mark.parametrize("ending", ["failure", "termination"])
def test_any_other_end_lists_the_signals_and_begins_no_run(site, ending):
    site.worker()
    run = feed(site, "failing", "a")
    site.await_effect("failing a")
    feed(site, "bob", "b")
    run.terminate() if ending == "termination" else site.open_gate("open")
    failure(run)
    first, second, end = notes(run)
    assert (first, second) == ("", "unread") and end.endswith('unread: signal "item"')
    assert "status running" not in site.command("workflow", "describe", site.queue) and site.effects() == ["failing a"]


def test_an_end_lists_the_waits_that_it_cancels(site):
    site.worker()
    result(run := site.start("reminder"))
    line = r" at \w*signals\.(py|js):\d+"
    assert re.fullmatch(rf"cancelled waits: signal 'never'({line})?, (a )?sleep({line})?", notes(run)[-1])


def test_continue_as_new_carries_a_backlog_beyond_the_size_of_a_value(site):
    """The backlog also exceeds the size from which the node suggests continuing as new."""
    run = site.start("consumer", 12, id=site.queue)
    for number in range(12):
        run.signal("event", {"number": number, "text": "x" * 500_000})
    site.worker()
    result(run)
    assert site.effects() == [str(number) for number in range(12)]
    # The last run has received all but the first, and has ended without a note.
    assert notes(run) == [""] * 12


@only_the_node
def test_a_reset_across_continue_as_new_gets_each_signal_once(site):
    run = site.start("consumer", 4, id=site.queue)
    for number in range(3):
        run.signal("event", {"number": number})
    site.worker()
    site.await_effect("2")
    reset(site, run, 7)
    site.await_effect("2", 2)
    run.signal("event", {"number": 3})
    site.await_effect("3")
    assert site.effects() == ["0", "1", "2", "0", "1", "2", "3"]
