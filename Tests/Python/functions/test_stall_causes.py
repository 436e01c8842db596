"""What diagnosis names as the cause of a stall."""

from functions.banks import Bank
from functions.sites import needs_raftoral
from support.nodes import wait_for

pytestmark = needs_raftoral


def test_a_worker_reports_its_failure_also_after_those_of_other_workers(processes, address, language):
    with Bank(processes, address, language) as bank:
        run = bank.start("script", [["bug"]])
        other = bank.player(run)
        for _ in range(2):
            other.call("RespondWorkflowTaskFailed", task_token=other.task({"name": bank.queue}).task_token, failure={"message": "a former cause"})
        worker = bank.worker()
        wait_for("the new cause", lambda: "a bug" in bank.command("workflow", "describe", run.id))
        wait_for("a further attempt", lambda: worker.err.text.count("waits for a fix") >= 2)
        assert other.describe(workflow_id=run.id).pending_workflow_task.attempt < 10


def test_a_long_traceback_hides_no_failure_of_a_retried_step(processes, address):
    with Bank(processes, address, "python") as bank:
        bank.worker()
        run = bank.start("script", [["time out"]])

        def failures():
            return [one.last_failure for one in bank.player(run).describe(workflow_id=run.id).pending_activities if one.attempt > 1]

        [failure] = wait_for("the first failure", failures)
        assert failure.message == "the bank is silent" and "raise TimeoutError" in failure.stack_trace
