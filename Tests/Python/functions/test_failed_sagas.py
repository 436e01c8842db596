"""What an operator can do with a function that has compensated: no command charges twice, or ships unpaid."""

import pytest

from functions.sites import Site, failure, needs_raftoral
from support.nodes import wait_for

pytestmark = [needs_raftoral, pytest.mark.long]
COMPENSATED = "A saga has compensated with the activity refund"


@pytest.fixture(params=["python", pytest.param("typescript", marks=pytest.mark.variant)])
def language(request):
    """The node decides these cases. The first one shows that it understands the sagas of each SDK."""
    return request.param


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, lease=3) as opened:
        yield opened


def refusal(site, *words):
    code, out, error = site.processes.run(*words, "--address", site.address)
    assert code == 1, out + error
    return error


def fail_and_fix(site, kind):
    old = site.worker()
    site.start("checkout", "sleeps", id=f"{site.queue}-peer")
    failure(run := site.start("checkout", kind, id=site.queue))
    old.end()
    site.worker(changed=True)
    return run


@pytest.mark.parametrize("language", ["python", "typescript"])
@pytest.mark.parametrize("kind", ["plain", "invalid", "parent"])
def test_no_consent_repairs_a_refunded_order(site, kind):
    run = fail_and_fix(site, kind)
    for flags in [], ["--allow-repeats"], ["--allow-repeats", "--decide-again"]:
        text = refusal(site, "workflow", "repair", run.id, "--yes", *flags)
        assert COMPENSATED in text and "--like" in text and "--allow-repeats" not in text
    refusal(site, "batch", "start", "repair", "-q", f"TaskQueue = '{site.queue}'", "--reason", "fixed", "--allow-repeats", "--yes", "--wait")
    assert site.effects() == ["charge", "refund"]
    assert COMPENSATED in (text := site.command("workflow", "describe", run.id)) and "workflow repair" not in text
    code, _, notice = site.processes.run("workflow", "start", "--like", run.id, "--wait", "--address", site.address)
    assert code == 0 and "charge (by refund)" in notice
    assert site.effects() == ["charge", "refund", "charge", "ship"]


def test_no_consent_repairs_a_refunded_order_that_no_longer_replays(site):
    run = fail_and_fix(site, "invalid")
    assert COMPENSATED in refusal(site, "workflow", "reset", run.id, "--to", "first-task", "--yes")
    site.command("workflow", "reset", run.id, "--to", "last-task", "--yes")
    wait_for("the stall", lambda: "no longer replays" in site.command("workflow", "describe", run.id))
    assert COMPENSATED in refusal(site, "workflow", "repair", run.id, "--allow-repeats", "--yes")
    assert site.effects() == ["charge", "refund"]


@pytest.mark.parametrize("kind", ["outlives", "cancels"])
def test_no_consent_starts_a_refunded_child_again_with_its_keys(site, kind):
    if kind == "cancels" and site.language != "python":
        pytest.skip("only the worker in Python has this")
    old = site.worker()
    run = site.start("checkout", kind)
    site.await_effect("charge")
    run.signal("cancel")
    site.await_effect("handled")
    old.end()
    site.worker(changed=True)
    run.signal("end")
    site.stall(run)
    assert COMPENSATED in refusal(site, "workflow", "repair", run.id, "--allow-repeats", "--yes")


def test_a_refusal_says_how_a_stalled_compensation_can_end(site):
    old = site.worker(grace=0)
    run = site.start("checkout", "holds")
    site.await_effect("refund begins")
    old.end()
    new = site.worker(changed=True)
    run.signal("end")
    site.stall(run)
    site.command("workflow", "terminate", run.id, "--reason", "test")
    assert "former code" in (text := refusal(site, "workflow", "repair", run.id, "--yes")) and "--to last-task" in text
    new.end()
    site.open_gate("refund")
    site.worker()
    # The unfinished compensation may have acted, and its step pauses by default.
    assert "--allow-repeats" in refusal(site, "workflow", "reset", run.id, "--to", "last-task", "--yes")
    site.command("workflow", "reset", run.id, "--to", "last-task", "--allow-repeats", "--yes")
    site.await_effect("refund ends")


@pytest.mark.parametrize(("kind", "step"), [
    ("deposit", "step pay"), ("sends", "signal sold"), ("detaches", "child checkout"),
    ("unanswered", "step ship (failed, but may have acted)"), ("refused late", "step ship (failed, but may have acted)"),
])
def test_a_copy_needs_consent_for_a_step_that_was_not_undone(site, kind, step):
    run = fail_and_fix(site, kind)
    before = site.effects()
    text = refusal(site, "workflow", "start", "--like", run.id)
    assert f"would run again with new keys: {step}." in text and "charge (by refund)" in text and "repair" not in text
    assert "These compensations have run: refund. Check whether they have undone" in text
    assert site.effects() == before
    site.command("workflow", "start", "--like", run.id, "--allow-repeats", "--wait")
    assert site.effects()[-2:] == ["charge", "ship"]


def test_a_copy_of_a_terminated_saga_needs_consent(site):
    site.worker()
    run = site.start("checkout", "waits")
    site.await_effect("charge")
    site.command("workflow", "terminate", run.id, "--reason", "test")
    text = refusal(site, "workflow", "start", "--like", run.id)
    assert "step charge" in text and "repair" in text


def test_a_copy_says_that_it_could_not_start_its_child(site):
    run = fail_and_fix(site, "fixed id")
    assert f"{run.id}-child. Deploy" in refusal(site, "workflow", "start", "--like", run.id)


def test_a_copy_of_a_continued_saga_needs_consent(site):
    run = fail_and_fix(site, "continues")
    assert "continues an earlier run" in refusal(site, "workflow", "start", "--like", run.id)


def test_a_copy_counts_the_steps_that_a_reset_has_forgotten(site):
    run = fail_and_fix(site, "forgets")
    for _ in range(2):
        site.command("workflow", "reset", run.id, "--to", "first-task", "--allow-repeats", "--yes")
        refusal(site, "workflow", "result", run.id)
        assert "new keys: step pay." in refusal(site, "workflow", "start", "--like", run.id)


def test_a_second_copy_needs_consent_under_any_id(site):
    run = fail_and_fix(site, "plain")
    site.command("workflow", "start", "--like", run.id, "--wait")
    for flags in [], ["--id", f"{run.id}-2"], ["--like-run", run._run_id]:
        text = refusal(site, "workflow", "start", "--like", run.id, *flags)
        assert "step charge, step ship" in text and "has completed, so" in text
    assert site.effects().count("ship") == 1


def test_a_copy_under_another_id_needs_consent_and_a_refusal_names_all_risks(site):
    run = fail_and_fix(site, "deposit")
    text = refusal(site, "workflow", "start", "--like", run.id, "--id", f"{run.id}-2")
    assert "Under another id" in text and "step pay" in text


def test_a_batch_preview_shows_the_risks_that_consent_would_accept(site):
    site.worker()
    failure(site.start("checkout", "pays for child"))
    for run in [site.start("checkout", "plain") for _ in range(6)]:
        failure(run)
    query = f"TaskQueue = '{site.queue}'"
    assert "The parent workflow may have compensated" in site.command("batch", "start", "repair", "-q", query, "--reason", "r", "--dry-run")


def test_a_copy_of_a_child_needs_consent(site):
    run = fail_and_fix(site, "parent")
    assert f"is a child of '{run.id}'" in refusal(site, "workflow", "start", "--like", f"{run.id}-child")
    site.command("workflow", "start", "--like", f"{run.id}-child", "--allow-repeats", "--wait")
    assert "child checkout" in refusal(site, "workflow", "start", "--like", run.id)
    assert site.effects().count("ship") == 1


def test_a_refusal_offers_no_consent_that_would_not_help(site):
    run = fail_and_fix(site, "plain")
    text = refusal(site, "workflow", "repair", run.id, "--step", "misspelt", "--yes")
    assert "no failed or unfinished step 'misspelt'" in text and "--allow-repeats" not in text
