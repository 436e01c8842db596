"""Which tasks a failing saga may cancel. One that its block has created may serve others, as the consumer of a queue does."""

import os

from .loop import Task
from .state import RunState


def _is_own(task: Task, saga: object) -> bool:
    if task.waiter_scopes is not None:
        return saga in task.waiter_scopes
    # A task of a single operation, as in `create_task(ctx.step(…))`.
    return task.code is not None and os.path.dirname(task.code.co_filename) == os.path.dirname(_is_own.__code__.co_filename)


def own_branches(run: RunState, saga: object) -> list[Task]:
    """The run stalls at a doubtful task, unless the branch that has created it can still end it."""
    created = {task: None for task in run.tasks if saga in task.scopes and not task.done()}
    own = []
    for task in created:
        if task.is_unwanted or not task.is_shared and (not run.rules.checks_blocks or _is_own(task, saga)):
            own.append(task)
        elif task.parent not in created:
            run.refuse(
                f"a saga has failed while its task {getattr(task.code, 'co_name', 'without a name')} still runs: cancel that in a "
                "`finally` within the block, or use a TaskGroup there. If it serves other code, create it before the saga"
            )
    return own
