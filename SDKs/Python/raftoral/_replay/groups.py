"""A task gets its cancellation only when its step has ended. Until then, it cannot pass that on to its task group."""

import asyncio

from . import internals
from .loop import Future, Task, current_task
from .state import Operation, RunState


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
