"""What a function leaves behind when it returns. Its open steps and children run to their ends, and its waits are cancelled."""

from . import internals
from .loop import Future, Task
from .state import RunState
from .updates import UpdateScope


def has_wanted_work(run: RunState) -> bool:
    return any(one.is_work and not one.is_unwanted for one in run.open.values())


def _is_idle(task: Task) -> bool:
    return isinstance(awaited := internals.awaited_future(task), Future) and awaited.is_wait


def cancel_leftovers(tasks: list[Task], spares_working: bool) -> bool:
    """Cancels each task once, and returns whether there was any. A task that waits for another one may still get its turn to work."""
    wanted = [task for task in tasks if not (task.is_unwanted or task.scopes and isinstance(task.scopes[0], UpdateScope))]
    cancelled = [task for task in wanted if (not spares_working or _is_idle(task)) and task.cancel()]
    return bool(cancelled)
