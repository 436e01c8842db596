"""One call carries a step's result and the decisions after it."""

import concurrent.futures
import threading

import pytest
from grpc import StatusCode
from raftoral._wire import schema as pb

from functions.finish_windows import HISTORY, TASK, Window, await_counts, counted, history, lines, scripts  # noqa: F401
from functions.proxied_sites import COMPLETED, FINISH, site  # noqa: F401
from functions.sites import failure, needs_raftoral, result
from support.nodes import PATIENCE, wait_for

# ruff: noqa: F811
pytestmark = [needs_raftoral, pytest.mark.long]
only_python = pytest.mark.parametrize("language", ["python"])


def test_a_step_takes_one_call_and_all_modes_write_the_same_history(site):
    words, runs = "a notes b timer c untimer d sleep e e", []
    for mode, counts in {"separate": (0, 0, 6, 8, 0), "task": (6, 0, 0, 8, 0), "": (6, 6, 0, 2, 0)}.items():
        worker = site.worker(step_calls=mode)
        runs.append(run := await_counts(site, words, *counts))
        assert site.effects(run) == list("abcdee") and len(lines(worker, run, "has seen a b c d e e")) == 6
        # An ended run has left the cache.
        assert run.query("seen") == list("abcdee")
        worker.end()
    shapes = [[(one.event_type, dict(one.marker_recorded_event_attributes.details)) for one in history(site, run)] for run in runs]
    assert shapes[0] == shapes[1] == shapes[2]


# No call decides after the step `once`, so these windows follow `a`.
@pytest.mark.parametrize("kind", ["signal", "update", "timer"])
def test_a_message_in_the_window_comes_first_and_nothing_assumed_shows(site, kind):
    worker = site.worker()
    with Window(site, f"{'alarm' if kind == 'timer' else 'listen'} a once") as run:
        if kind == "signal":
            run.signal("note")
        elif kind == "timer":
            site.await_events(run, "timer_fired")
        else:
            site.begin_update(run, "note")
            describe = {"execution": {"workflow_id": run.id}}
            wait_for("its task", lambda: site.player(run).call("DescribeWorkflowExecution", **describe).pending_workflow_task.state == 2)
        assert site.effects(run) == ["a"]
    assert result(run) == "note a once" and site.effects(run) == ["a", "once"]
    assert lines(worker, run, "has seen note a once") == ["has seen note a", "has seen note a once"]
    assert not site.events(run, "workflow_task_failed")


def test_a_cancellation_a_pause_or_a_reset_in_the_window_stops_the_next_step(site):
    site.worker()
    with Window(site, "a once") as run:
        run.cancel()
    assert failure(run).type == "Cancelled" and site.effects(run) == ["a"]

    with Window(site, "b once") as run:
        site.command("workflow", "pause", run.id)
    site.await_events(run, "activity_task_completed")
    assert len(site.events(run, "activity_task_scheduled")) == 1
    site.command("workflow", "unpause", run.id)
    assert result(run) == "b once" and site.effects(run) == ["b", "once"]

    with Window(site, "c once") as run:
        site.reset(run)
    site.await_events(run, "workflow_execution_completed")
    assert site.effects(run) == ["c", "c", "once"]


def test_a_query_in_the_window_sees_only_what_is_stored(site):
    def poll(call):
        if (task := call.forward()).HasField("query"):
            call.context.add_callback(has_query.set)
        return task

    def ask(words, terminates):
        has_query.clear()
        with Window(site, words) as run:
            site.proxy.methods.clear()
            answer = threads.submit(run.query, "seen")
            assert has_query.wait(PATIENCE)
            # The worker has read the query once it has served a later run.
            assert site.result("script", "") == ""
            if terminates:
                site.player(run).call("TerminateWorkflowExecution", workflow_execution={"workflow_id": run.id})
        return answer.result()

    site.hooks["PollWorkflowTaskQueue"], has_query = poll, threading.Event()
    site.worker()
    threads = site.enter_context(concurrent.futures.ThreadPoolExecutor())
    # On a busy machine, the server may give up the sticky queue.
    wait_for("an answer without a replay", lambda: ask("a", terminates=False) == ["a"] and HISTORY not in site.proxy.methods)
    assert ask("b", terminates=True) == []


def test_a_lost_response_costs_no_attempt_and_no_replay(site):
    def lose(call):
        if call.data not in lost:
            lost[call.data] = pb.FinishStepResponse.FromString(call.begin().result())
            call.fail(StatusCode.UNAVAILABLE)

    def decides():
        lost.clear()
        run, counts = counted(site, "a b")
        assert [(entry["what"], entry["attempt"]) for entry in site.ledger(run)] == [("a", 1), ("b", 1)] and not counts[-1]
        assert lines(worker, run, "has seen a b") == ["has seen a", "has seen a b"]
        return all(response.is_decided for response in lost.values())

    site.hooks[FINISH], lost, worker = lose, {}, site.worker()
    wait_for("a run decides", decides)


@pytest.mark.parametrize("code", [StatusCode.UNIMPLEMENTED, StatusCode.RESOURCE_EXHAUSTED], ids=["unknown", "size"])
def test_a_refused_call_falls_back_to_the_separate_ones(site, code):
    worker = site.worker()
    with Window(site, "a once", lambda call: call.fail(code, "payload too large")) as run:
        site.proxy.methods.clear()
    assert result(run) == "a once" and site.effects(run) == ["a", "once"]
    assert site.proxy.methods.count(COMPLETED) == 2 and FINISH not in site.proxy.methods
    assert lines(worker, run, "has seen a once") == ["has seen a", "has seen a once"]


def test_a_server_that_does_not_announce_the_call_never_gets_it(site):
    def limits(call):
        (response := pb.GetWorkerLimits.response.FromString(call.begin().result())).finishes_steps = False
        return response

    site.hooks["GetWorkerLimits"] = limits
    site.worker()
    assert counted(site, "a a")[1] == (0, 0, 2, 3, 0)


def test_some_steps_never_decide_and_cost_no_replay(site):
    site.worker()
    for words in "once once", "retried retried", "a replaying a replaying", "new newer":
        assert counted(site, words)[1][1::3] == (0, 0), words
    for _ in range(2):
        assert counted(site, "both")[1][1::3] == (0, 0)


@pytest.mark.parametrize("options", [{}, {"step_calls": "task"}, {"sealed": True}], ids=["decided", "task", "codec"])
def test_a_large_result_does_not_travel_back(site, options):
    def note(call):
        sizes.append(len(data := call.begin().result()))
        return pb.FinishStepResponse.FromString(data)

    site.hooks[FINISH], sizes = note, []
    site.configure(sealed=options.get("sealed", False))
    site.worker(step_calls=options.get("step_calls", ""))
    for _ in range(3):
        run, counts = counted(site, "large large")
        assert result(run) == "largelarge largelarge" and (counts[0], counts[2], counts[4]) == (2, 0, 0)
    assert max(sizes) < 10_000
    stored = [event.activity_task_completed_event_attributes.result.ByteSize() for event in history(site, run)]
    assert sum(size > 100_000 for size in stored) == 2


def test_a_worker_that_keeps_no_result_gets_it_back(site):
    def forget(call):
        (request := pb.FinishStepRequest.FromString(call.data)).keeps_result = False
        call.data = request.SerializeToString()
        responses.append(response := pb.FinishStepResponse.FromString(call.begin().result()))
        return response

    site.hooks[FINISH], responses = forget, []
    site.worker(step_calls="task")
    assert site.result("script", "large") == "largelarge"
    assert [(one.kept_event_id, one.ByteSize() > 100_000) for one in responses] == [(0, True)]


def test_a_codec_gets_the_task_with_the_response(site):
    site.configure(sealed=True)
    site.worker()
    assert counted(site, "a a a")[1] == (3, 0, 0, 4, 0)


def test_signals_and_misses_cost_few_replays(site):
    site.worker()
    await_counts(site, "a", 1, 1, 0, 1, 0)
    site.decisions.clear()
    (run := site.start("script", "wait a a a")).signal("go")
    assert result(run) == "a a a" and not site.decisions

    def disturb(call):
        if pb.FinishStepRequest.FromString(call.data).last_event_id:
            site.decisions.append(call)
            site.player(run).call("SignalWorkflowExecution", workflow_execution={"workflow_id": site.ledger()[-1]["id"]}, signal_name="x")

    site.hooks[FINISH] = disturb
    counts = [counted(site, "a a a")[1] for _ in range(8)]
    assert sum(one[1] for one in counts) <= 2 and sum(one[-1] for one in counts) <= 2


def test_code_that_needs_a_real_task_gets_one_after_the_result_is_stored(site):
    worker = site.worker()
    await_counts(site, "a b c", 3, 3, 0, 1, 0)
    run, counts = counted(site, "a replaying once")
    assert not counts[1] and lines(worker, run, "has seen a once") == ["has seen a", "is live", "has seen a once"]
    run, counts = counted(site, "b chatter once")
    assert not counts[1] and lines(worker, run, "has seen b once").count("chatters") == 101
    site.open_gate("bug")
    assert "a bug" in site.stall(run := site.start("script", "c trap")).message
    assert site.events(run, "activity_task_completed") and site.effects(run) == ["c"]


@pytest.mark.variant
def test_code_that_kills_each_worker_repeats_its_step_at_most_once(site):
    def shorten(call):
        for command in call.request.commands:
            command.schedule_activity_task_command_attributes.heartbeat_timeout.seconds = 5

    worker = site.worker()
    await_counts(site, "a", 1, 1, 0, 1, 0)
    site.open_gate("kill")
    site.hooks[TASK] = shorten
    run = site.start("script", "a trap")
    worker.wait()
    site.worker()
    site.await_events(run, "activity_task_completed")
    assert site.effects(run) in (["a"], ["a", "a"])


@only_python
def test_a_result_is_stored_while_the_code_after_it_blocks(site):
    worker = site.worker(rescues=True)
    await_counts(site, "a", 1, 1, 0, 1, 0)
    site.open_gate("block")
    site.await_events(run := site.start("script", "a trap b"), "activity_task_completed")
    (site.folder / "block").unlink()
    assert result(run) == "a b" and site.effects(run) == ["a", "b"]
    assert lines(worker, run, "has seen a b") == ["has seen a", "has seen a b"] and "may not be recorded" not in worker.out.text


@only_python
def test_the_advice_and_the_size_of_the_history_come_from_the_response(site):
    def answer(**fields):
        return lambda call: call.begin().result() + pb.FinishStepResponse(**fields).SerializeToString()

    site.worker()
    with Window(site, "a advice once advice", answer(suggest_continue_as_new=True)) as run:
        pass
    assert result(run) == "a False once True"
    # The assumed task finds no room for `d`, and leaves it to a real one.
    await_counts(site, "b c d", 3, 3, 0, 1, 0)
    site.window.append(answer(history_size_bytes=1 << 40))
    assert counted(site, "b c d")[1][1] <= 1


@pytest.mark.parametrize("slots", [1, 2])
def test_the_next_step_inherits_the_slot_unless_a_poll_needs_it(site, slots):
    def finish(call):
        responses.append(response := pb.FinishStepResponse.FromString(call.begin().result()))
        return response

    def inherits():
        responses.clear()
        assert result(site.start("script", "a b")) == "a b"
        return any(response.activity_tasks for response in responses)

    site.hooks[FINISH], responses = finish, []
    site.worker(slots=slots)
    if slots == 1:
        assert not any(inherits() for _ in range(5))
    else:
        wait_for("an eager attempt", inherits)


@only_python
def test_the_loop_has_the_time_of_the_stored_event_and_a_held_line_its_own_arguments(site):
    def stored_time(run):
        [event] = [one for one in history(site, run) if one.HasField("activity_task_completed_event_attributes")]
        return event.event_time.ToMilliseconds()

    worker = site.worker()
    await_counts(site, "a", 1, 1, 0, 1, 0)
    assert lines(worker, run := site.start("script", "a mutate wait"), "has ['a']")
    assert round(run.query("time") * 1000) == stored_time(run)
    assert result(run := site.start("script", "a time")) == f"a {stored_time(run)}"
    assert counted(site, "a " * 12)[1] == (12, 0, 0, 13, 0)
