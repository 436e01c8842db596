"""Ends a test's wait for a result that only an operator could bring about."""

import asyncio
import contextlib

from .._client.client import Client
from .._errors import CallError, UsageError
from .._wire.messages import Message

# Between two looks at a run. A timer that ends the pause is skipped to in less time.
_LOOK_SECONDS = 1


async def _family(client: Client, execution: Message) -> list[Message]:
    found = [await client.ask("DescribeWorkflowExecution", execution=execution)]
    for child in found[0].pending_children:
        found += await _family(client, {"workflow_id": child.workflow_id})
    return found


async def refuse_pause(client: Client, execution: Message) -> Message:
    """Raises once the run and its children stand still with a paused step. It never returns."""
    former = None
    while True:
        await asyncio.sleep(_LOOK_SECONDS)
        # A child may be about to start, or to end.
        with contextlib.suppress(CallError):
            runs = await _family(client, execution)
            steps = [step for run in runs for step in run.pending_activities]
            is_idle = all(step.paused for step in steps) and not any(run.HasField("pending_workflow_task") for run in runs)
            seen = [(run.workflow_execution_info.history_length, list(run.pending_activities)) for run in runs]
            if steps and is_idle and seen == former:
                raise UsageError(
                    f"the step {steps[0].activity_id} is paused, and would now wait for an operator: "
                    f"{steps[0].last_failure.message}. To test what follows a failure, let the step raise Failed"
                )
            former = seen
