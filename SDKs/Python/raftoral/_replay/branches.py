"""The tasks of a function, as a failing saga, a cancelled task group and a return treat them.

A task that a saga's block has created may serve others, as the consumer of a queue does. A task gets its cancellation only when its
step has ended, and until then it cannot pass that on to its task group. A return waits for open work, and cancels leftover waits.
"""

import asyncio
import os

from . import internals
from .loop import Future, Task, current_task
from .state import Operation, RunState
from .updates import UpdateScope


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


def _delaying(task: Task | None) -> list[Operation]:
    """The operations that keep a cancellation from a group around this task. A task that has its own may clean up."""
    while task and not task.cancelling():
        if isinstance(host := task.group_host, Task) and host.cancelling():
            awaited = internals.awaited_leaves(host)
            if found := [one for one in awaited if isinstance(one, Operation) and one.is_unwanted and not one.done()]:
                return found
        task = task.parent
    return []


async def await_cancellation(run: RunState) -> None:
    """Holds new work back until it is known whether such a cancellation reaches it."""
    while run.rules.checks_blocks and (operations := _delaying(current_task(run))):
        await asyncio.wait(operations)
        run.idle_waiters.append(idle := Future(run))
        await idle


def has_wanted_work(run: RunState) -> bool:
    return any(one.is_work and not one.is_unwanted for one in run.open.values())


def _is_idle(task: Task) -> bool:
    return isinstance(awaited := internals.awaited_future(task), Future) and awaited.is_wait


def _wanted(tasks: list[Task]) -> list[Task]:
    return [task for task in tasks if not (task.is_unwanted or task.scopes and isinstance(task.scopes[0], UpdateScope))]


def waits_of(tasks: list[Task]) -> tuple[str, ...]:
    """The sleeps and the waits for signals in which `cancel_leftovers` finds these tasks."""
    awaited = map(internals.awaited_future, _wanted(tasks))
    return tuple(one.wait_title for one in awaited if isinstance(one, Future) and one.is_wait and not one.done())


def cancel_leftovers(tasks: list[Task], spares_working: bool) -> bool:
    """Cancels each task once, and returns whether there was any. A task that waits for another one may still get its turn to work."""
    cancelled = [task for task in _wanted(tasks) if (not spares_working or _is_idle(task)) and task.cancel()]
    return bool(cancelled)
