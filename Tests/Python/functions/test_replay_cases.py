"""Conformance cases: what a function sees. A number in a name is that of the case, which all SDKs share."""

import itertools
import uuid

import pytest
import raftoral

from functions.pauses import await_pause
from functions.sites import VARIANTS, failure, needs_raftoral, result
from support.nodes import wait_for

pytestmark = pytest.mark.long


@pytest.fixture(params=[pytest.param(1000, marks=pytest.mark.variant), 0], ids=["cached", "uncached"])
def cache_size(request):
    """Without the cache each step replays the function, so here the cache is the further variant."""
    return request.param


def halt(site, run, kind):
    """Why a step has paused. Temporal's server fails the step instead, so its run stalls."""
    return site.stall(run).message if "reference" in VARIANTS else await_pause(site, run, kind)


def key(run, name):
    return str(uuid.uuid5(uuid.UUID(run._run_id), name))


def only_python(site):
    if site.language != "python":
        pytest.skip("only Python has this")


def test_01_branches_that_repeat_a_name_get_their_own_results(site):
    site.worker()
    run = site.start("branches", "keyless")
    for name in "cab":
        site.open_gate(name)
        site.await_effect(name)
    run.signal("end")
    assert result(run) == ["a", "b", "c"] and len(site.effects()) == 9


def test_01_only_the_first_step_of_a_name_has_a_key_without_an_id(site):
    site.worker()
    site.open_gate("b")
    run = site.start("branches", "repeated")
    site.await_effect("b")
    site.open_gate("a")
    assert "only the first step of a name" in halt(site, run, "UnknownKey")
    assert [(entry["what"], entry["key"]) for entry in site.ledger() if "key" in entry] == [("b", key(run, "pay#1"))]


def test_01_a_key_follows_from_the_run_the_name_and_the_id_in_each_language(site):
    site.worker()
    result(run := site.start("batches"))
    keys = {entry["what"]: entry["key"] for entry in site.ledger(run)}
    assert keys == {what: str(uuid.uuid5(uuid.UUID(key(run, "id pay")), id)) for what, id in zip("abcde", [*"abcd", "17"], strict=True)}


@pytest.mark.parametrize("sealed", [False, True])
def test_02_a_race_keeps_its_winner(site, sealed):
    site.configure(sealed=sealed)
    site.worker()
    runs = [site.start("races", 12, signal=("go", None)) for _ in range(4)]
    for run in runs * 3:
        try:
            run.signal("go")
        except raftoral.CallError as error:
            assert error.code == "NOT_FOUND"
    assert [result(run) for run in runs] == [site.effects(run) for run in runs]


def test_03_wait_keeps_its_order_and_bare_coroutines_are_refused(site):
    only_python(site)
    site.worker()
    assert site.result("waits") == site.effects()
    assert "create_task" in site.stall(site.start("mistaken", "as_completed")).message


def test_04_losers_take_no_signal_and_only_their_steps_keep_a_run_open(site):
    site.worker()
    run = site.start("losers")
    site.await_effect("loser begins")
    run.signal("late", "kept")
    site.await_events(run, "timer_started", 3)
    site.open_gate("loser")
    assert result(run) == ["nothing", "kept", 3] and site.effects() == ["loser begins", "loser ends"]


@pytest.mark.parametrize("sealed", [False, True])
def test_05_signals_arrive_once_before_their_wait_and_across_runs(site, sealed):
    site.configure(sealed=sealed)
    site.worker()
    run = site.start("collect", [], 5)
    for number in range(5):
        run.signal("item", number)
        if number == 2:
            site.open_gate("start")
    assert result(run) == list(range(5))


def test_11_eviction_has_no_effect(site):
    site.worker(cache=min(1, site.options["cache"]))
    runs = [site.start("guarded") for _ in range(3)]
    for run in runs:
        site.await_events(run, "workflow_task_completed")
    for run in runs:
        run.signal("end", 1)
    assert [result(run) for run in runs] == [1] * 3 and site.effects() == ["finally"] * 3


def test_13_mistakes_get_a_remedy(site):
    worker = site.worker()
    assert "only the function itself" in halt(site, site.start("mistaken", "nested"), "UsageError")
    assert "into a step" in site.stall(site.start("mistaken", "io")).message
    stall = site.stall(site.start("mistaken", "client"))
    assert "ctx.child" in stall.message and "_worker." in stall.stack_trace and site.effects() == []
    site.result("mistaken", "blocking")
    wait_for("the warning", lambda: "event loop has been blocked" in worker.err.text)


def test_14_a_step_may_fail_before_it_is_awaited(site):
    worker = site.worker()
    run = site.start("unawaited")
    site.await_events(run, "activity_task_failed", 2)
    site.await_events(run, "workflow_task_completed", 2)
    run.signal("end")
    assert failure(run).message == "early" and worker.is_running


def test_15_values_and_errors_are_the_same_in_a_replay(site):
    site.worker()
    live = result(run := site.start("shapes"))
    assert live == run.query("seen") and live[1] == [["Declined", "no", [{"code": 7}]], ["KeyError", "shelf", []]]
    with pytest.raises(raftoral.CallError, match="no query 'other'"):
        run.query("other")


def test_16_a_result_that_cannot_be_stored_pauses_its_step(site):
    site.worker()
    assert "store it elsewhere" in halt(site, site.start("sized", 5 << 20), "UnstorableResult")
    assert "cannot be stored" in halt(site, site.start("sized", 0), "UnstorableResult")
    assert site.effects() == ["produce"] * 2


@pytest.mark.parametrize("remedy", ["rollback", pytest.param("repair", marks=needs_raftoral)])
def test_17_a_renamed_step_stalls_until_a_rollback_or_repair(site, remedy):
    site.configure(lease=3)
    old = site.worker()
    site.await_events(run := site.start("renamed"), "workflow_task_completed", 2)
    old.end()
    new = site.worker(changed=True)
    run.signal("end", "done")
    assert "records old#1, but the function waits for new#1" in site.stall(run).message
    if remedy == "rollback":
        new.end()
        site.worker()
    else:
        assert "If the code has renamed it" in site.command("workflow", "repair", run.id, "--allow-repeats", "--yes")
    assert result(run) == "done" and len(site.effects()) == 1 + (remedy == "repair")


def test_18_a_patch_gives_one_answer_for_each_run(site):
    first = site.worker()
    old = site.start("patched", signal=("a", None))
    site.await_events(old, "workflow_task_completed", 2)
    first.end()
    site.worker(changed=True)
    new = site.start("patched", signal=("a", None))
    site.await_events(new, "workflow_task_completed", 2)
    old.signal("b")
    new.signal("b")
    assert (result(old), result(new)) == (["old", "old"], ["new", "new"])
    assert [one.marker_name for one in site.events(new, "marker_recorded")].count("core_patch") == 1


def test_19_a_failure_compensates_all_and_a_bug_nothing(site):
    site.worker()
    site.open_gate("cleanup")
    site.open_gate("recall")
    failing, buggy = site.start("booking", "failure"), site.start("booking", "bug")
    site.await_effect("ship begins", 2)
    failing.signal("end")
    buggy.signal("end")
    assert all(part in failure(failing).message for part in ("sold out", "undo refuse#1", "cannot recall"))
    assert site.effects(failing) == ["charge", "ship begins", "aborted", "cleaned", "recall begins", "recall ends", "refund"]
    assert "bug" in site.stall(buggy).message and site.effects(buggy) == ["charge", "ship begins"]


def test_19_a_saga_that_the_function_leaves_behind_compensates(site):
    site.worker()
    failing, cancelled = site.start("deserts"), site.start("deserts")
    site.await_effect("charge", 2)
    failing.signal("end")
    cancelled.cancel()
    assert (failure(failing).message, failure(cancelled).type) == ("sold out", "Cancelled")
    assert site.effects(failing) == site.effects(cancelled) == ["charge", "refund"]


def test_19_a_compensation_gets_the_key_of_its_step_or_none_at_all(site):
    site.worker()
    assert failure(site.start("undoes", "loop")).type == "TimedOut"
    entries = {entry["what"]: entry for entry in site.ledger()}
    assert all(entries[f"refund {name}"]["undone"] == entries[name]["key"] for name in "ab")
    assert "directly before" in halt(site, run := site.start("undoes", "unclear"), "UnknownKey") and site.effects(run) == ["ship"]
    assert "directly before" in halt(site, run := site.start("interrupted"), "UnknownKey") and site.effects(run) == ["audit"]


@needs_raftoral
def test_19_a_repair_retries_the_failed_compensation_and_not_the_block(site):
    site.worker()
    run = site.start("outage")
    assert failure(run).type == "CompensationFailed"
    assert "still in effect" in site.processes.run("workflow", "start", "--like", run.id, "--address", site.address)[2]
    site.open_gate("bank")
    site.command("workflow", "repair", run.id, "--step", "refund", "--yes")
    assert failure(run).type == "Declined" and site.effects() == ["refund"]
    code, _, refusal = site.processes.run("workflow", "repair", run.id, "--yes", "--address", site.address)
    assert code == 1 and "A saga has compensated with the activity refund" in refusal and "--like" in refusal
    site.command("workflow", "start", "--like", run.id)


def test_19_a_failing_task_group_swallows_no_cancellation(site):
    only_python(site)
    site.worker()
    run = site.start("grouped")
    site.await_effect("recall begins")
    run.cancel()
    site.open_gate("recall")
    assert failure(run).type == "Cancelled" and "charge" not in site.effects()


def test_19_no_effect_escapes_its_saga(site):
    site.worker()
    assert "bug" in site.stall(site.start("undoes", "wait", signal=("end", None))).message
    site.begin_update(run := site.start("undoes", "wait"), "undo")
    assert "within the block" in site.stall(run).message


def test_22_the_next_run_never_lacks_a_running_update(site):
    site.worker()
    careful, hasty = runs = [site.start("account", 0, waits) for waits in (True, False)]
    for count, run in enumerate(runs, 1):
        site.begin_update(run, "deposit")
        site.await_effect("deposit begins", count)
        run.signal("end")
    site.open_gate("deposit")
    assert result(careful) == 100 and "running update" in site.stall(hasty).message


def test_23_a_child_and_its_next_run_start_again_with_the_same_keys(site):
    site.worker()
    site.await_events(run := site.start("twins"), "child_workflow_execution_completed", 2)
    site.reset(run)
    site.await_effect("next", 4)
    assert len(paid := {(entry["key"], entry["what"]) for entry in site.ledger()}) == len(dict(paid)) == 4


def test_21_a_stream_resumes_at_its_cursor_and_marks_a_retry(site):
    site.worker()
    run = site.start("speaks")
    early = list(itertools.islice(run.stream(), 2))
    site.open_gate("speak")
    chunks = early + list(run.stream(after=early[-1].cursor))
    assert [chunk.value or chunk.kind for chunk in chunks] == ["a", {"attempt": 1}, "restart", "a", {"attempt": 2}, "z"]
    assert all(list(run.stream(after=chunk.cursor)) == chunks[index + 1 :] for index, chunk in enumerate(chunks))


@pytest.mark.parametrize("sealed", [False, True])
def test_22_a_rejected_update_leaves_the_cache_valid_and_a_reset_reapplies_the_others(site, sealed):
    site.configure(sealed=sealed)
    worker = site.worker()
    site.await_events(run := site.start("counter"), "workflow_task_completed")
    assert [run.update("add", 2, id="once") for _ in range(2)] == [2, 2]
    for name, amount, reason in [("add", -1, "validator"), ("other", 1, "no update"), ("add", 13, "unlucky"), ("add", 0, "validator")]:
        with pytest.raises(raftoral.RunFailed, match=reason):
            run.update(name, amount)
    assert run.update("add", 5) == 20 and site.effects() == [2, 13, 5]
    # A worker that is slow to poll gets the whole history, but not after each rejection.
    assert not site.options["cache"] or worker.out.text.count("replay") < 3
    site.reset(run)
    site.await_events(run, "workflow_execution_update_completed", 3)
    run.signal("end")
    assert result(run) == 20 and len({(entry["what"], entry["key"]) for entry in site.ledger()}) == 3
