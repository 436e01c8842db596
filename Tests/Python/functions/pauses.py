"""Steps that their worker has paused."""

from support.nodes import wait_for


def await_pause(site, run, kind):
    """Returns the message of the step's failure, which must have the type `kind`."""

    def paused():
        described = site.player(run).call("DescribeWorkflowExecution", execution={"workflow_id": run.id})
        return [one for one in described.pending_activities if one.paused]

    [step] = wait_for("the pause", paused)
    assert step.last_failure.application_failure_info.type == kind
    return step.last_failure.message
