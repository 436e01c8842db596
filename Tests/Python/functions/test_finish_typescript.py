"""What only the TypeScript worker must get right when decisions go with a step's result."""

import subprocess

import pytest
from raftoral._wire import schema as pb

from functions.finish_windows import TASK, Window, await_counts, lines, scripts  # noqa: F401
from functions.proxied_sites import FINISH, site  # noqa: F401
from functions.sites import needs_raftoral, node_command, result
from support.nodes import PATIENCE, wait_for
from support.reference_data import REPOSITORY

# ruff: noqa: F811
pytestmark = [needs_raftoral, pytest.mark.parametrize("language", ["typescript"])]


class EndlessWindow(Window):
    """For a run that never ends. Its only step is `a`."""

    def enters(self):
        site, hold = self.site, self.site.window.pop()
        await_counts(site, "a", 1, 1, 0, 1, 0)
        site.window.append(hold)
        run = site.start("script", self.words)
        wait_for("the result", lambda: not site.window or site.events(run, "activity_task_completed"))
        return not site.window and run


def test_a_lost_attempt_does_not_change_the_variables_that_its_retry_reads(site):
    def complete(call):
        attempts.extend((response := call.forward()).activity_tasks)
        return response

    site.worker()
    await_counts(site, "closure", 1, 1, 0, 1, 0)
    site.hooks[TASK], attempts = complete, []
    site.open_gate("hold-1")
    site.open_gate("hold-2")
    run = site.start("script", "closure")
    wait_for("the first attempt", lambda: site.effects(run))
    site.player(run).call(
        "RespondActivityTaskFailed", task_token=attempts[0].task_token, failure={"application_failure_info": {}}
    )
    wait_for("the retry", lambda: len(site.effects(run)) == 2)
    site.proxy.methods.clear()
    (site.folder / "hold-1").unlink()
    wait_for("the first result", lambda: FINISH in site.proxy.methods)
    (site.folder / "hold-2").unlink()
    assert result(run) == "0"


def test_io_in_the_function_is_reported_only_after_the_decisions_are_stored(site):
    worker = site.worker()
    with EndlessWindow(site, "a io b") as run:
        lines(worker, run, "has slept")
        assert site.result("script", "") == ""
        assert run.id not in worker.err.text and not site.events(run, "workflow_execution_signaled")
    assert "awaits something outside its context" in site.stall(run).message and site.effects(run) == ["a"]


def test_the_next_step_inherits_the_slot_and_the_run_takes_the_advice_of_the_response(site):
    def advise(call):
        responses.append(response := pb.FinishStepResponse.FromString(call.begin().result()))
        response.suggest_continue_as_new = True
        return response

    def is_eager():
        with Window(site, "a advice retried advice", advise) as run:
            pass
        assert result(run) == "a false retried true"
        return responses[-1].activity_tasks

    # A poll claims the other slot.
    site.worker(slots=2)
    responses = []
    wait_for("an eager attempt", is_eager)


def test_an_unknown_choice_of_calls_is_refused(site):
    worker = site.worker(step_calls="none")
    wait_for("the refusal", lambda: 'RAFTORAL_STEP_CALLS is "none"' in worker.err.text)
    assert "serving" not in worker.out.text


def test_the_tables_and_the_held_lines_are_bounded():
    subprocess.run([*node_command(), REPOSITORY / "Tests/TypeScript/finishes.test.js"], timeout=PATIENCE, check=True)
