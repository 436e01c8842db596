"""The ids of steps, from which their idempotency keys follow.

An id is a name and its occurrence. If the occurrence depends on which of several results came first, a restore or a reset can
give it to another step. Such a step runs, but has no key.
"""

import dataclasses
import hashlib

from .loop import RunLoop, Task

# Servers refuse longer ids and names.
ID_BYTE_COUNT_MAX = 1_000


def well_formed(text: str) -> str:
    """A name may come from data. One that no server would take keeps its two ends, with a hash between them."""
    if text.isascii() and len(text) <= ID_BYTE_COUNT_MAX:
        return text
    data = text.encode(errors="surrogatepass")
    if len(data) <= ID_BYTE_COUNT_MAX and data.decode(errors="ignore") == text:
        return text
    head, tail = data[:200].decode(errors="ignore"), data[200:][-20:].decode(errors="ignore")
    return f"{head}~{hashlib.sha256(data).hexdigest()[:32]}~{tail}"


@dataclasses.dataclass(slots=True)
class _Use:
    number: int
    task: Task
    moment: int
    is_certain: bool


class StepIDs:
    def __init__(self) -> None:
        self.last: dict[str, _Use] = {}

    def next(self, name: str, task: Task, loop: RunLoop, is_chosen: bool) -> tuple[str, bool]:
        """Returns the id, and whether the order of results has no influence on it. A chosen name is taken to be unique."""
        name = well_formed(name)
        former = self.last.get(name)
        # Tasks with the same code will use the same names, so even the first of them gets no key.
        is_certain = is_chosen or not (task.reads_queue or task.parent and self.has_twin(task, loop))
        if former and is_certain:
            is_certain = former.is_certain and (former.moment == loop.moment or self.follows(former, task))
        if use := former:
            use.number += 1
            use.task, use.moment, use.is_certain = task, loop.moment, is_certain
        else:
            use = self.last[name] = _Use(1, task, loop.moment, is_certain)
        return well_formed(f"{name}#{use.number}"), is_certain

    @staticmethod
    def has_twin(task: Task, loop: RunLoop) -> bool:
        while task.parent:
            if task.born != loop.moment and len(task.twins) > 1:
                return True
            task = task.parent
        return False

    @staticmethod
    def follows(former: _Use, task: Task) -> bool:
        """Whether the code itself puts this task's step after the former one."""
        if task.has_raced:
            return False
        if former.task is task:
            return True
        # Each ancestor of the former task, and its child on the way there.
        branches: dict[Task, Task | None] = {former.task: None}
        ancestor = former.task
        while ancestor.parent:
            branches[ancestor.parent], ancestor = ancestor, ancestor.parent
        while task not in branches:
            if task.born < former.moment or not task.parent:
                return False
            task = task.parent
        branch = branches[task]
        return branch is None or branch.done() or branch.born == former.moment
