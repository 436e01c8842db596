"""What the body of a step knows about itself."""

import contextvars
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn, Protocol

from .._errors import UsageError
from .._replay.operations import Step
from .._wire import schema as pb

_OWN_KEY_REMEDY = (
    "To continue this run, deploy a body that uses a key of its own and run 'raftoral step retry', "
    "or see to the effect yourself and run 'raftoral step complete'"
)


class _Execution(Protocol):
    step: Step
    task: pb.PollActivityTaskQueueResponse
    unknown_key: UsageError | None
    knows_abortion: bool

    @property
    def abortion(self) -> str | None: ...
    def emit(self, value: object) -> None: ...


class Attempt:
    """One execution of a step."""

    def __init__(self, execution: _Execution) -> None:
        self._execution = execution

    def _key(self, step: Step) -> str:
        if (key := step.key) is None:
            self._lack_key(
                f"{step.id} has no key: only the first step of a name has one without an id",
                "Deploy ctx.options(id=item.id).step(...), and run 'raftoral step retry'",
            )
        return key

    def _lack_key(self, problem: str, remedy: str = _OWN_KEY_REMEDY) -> NoReturn:
        """A bug must neither start a compensation nor skip one. So the step pauses, even if it catches the error."""
        self._execution.unknown_key = error = UsageError(f"{problem}. {remedy}")
        raise error

    @property
    def key(self) -> str:
        """The idempotency key. It is the same for all attempts of the step, also after a repair.

        A step has it if it has the option `id`, or is the first of its name. Another step that reads it pauses.
        """
        return self._key(self._execution.step)

    @property
    def undone_key(self) -> str | None:
        """In a compensation, the key of the step that followed its `undo`. None: that step was never begun."""
        step = self._execution.step
        if step.compensation and step.compensation.is_unclear:
            self._lack_key(f"it is not known which step {step.id} undoes: put one undo directly before each ctx.step")
        return self._key(step.compensation.undone) if step.compensation and step.compensation.undone else None

    @property
    def number(self) -> int:
        """The attempt number, starting at 1."""
        return self._execution.task.attempt

    @property
    def name(self) -> str:
        """The name of the step."""
        return self._execution.step.name

    @property
    def workflow_id(self) -> str:
        """The id under which the run was started."""
        return self._execution.step.run.workflow_id

    @property
    def is_aborted(self) -> bool:
        """Whether the attempt must stop. A long step in a thread should check this and raise. An async step is cancelled."""
        if self._execution.abortion:
            self._execution.knows_abortion = True
        return self._execution.knows_abortion

    def emit(self, value: object) -> None:
        """Adds a value to the run's stream, without waiting. Any thread may call it."""
        self._execution.emit(value)


# Wraps each attempt: `async def timed(attempt, call_next): return await call_next()`.
Middleware = Callable[[Attempt, Callable[[], Awaitable[Any]]], Awaitable[Any]]
current: contextvars.ContextVar[Attempt] = contextvars.ContextVar("attempt")


def attempt() -> Attempt:
    """The attempt in which the calling code runs."""
    try:
        return current.get()
    except LookupError:
        raise UsageError("attempt() works only within a step: call this code through ctx.step") from None
