"""What the body of a step knows about itself."""

import contextvars
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn, Protocol

from .._errors import UsageError
from .._replay.operations import Step
from .._wire import schema as pb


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
        if not step.has_key:
            self._lack_key(
                f"{step.id} has no safe key, because its number may depend on which of several results came first: "
                f"name each such step, even if only one branch takes it, "
                f"as in {'undo' if step.compensation else 'ctx'}.options(name=f'{step.name}-{{item.id}}'). "
                "If an update handler has created its task, await that at once, as by gather, or create it in the function"
            )
        return step.run.key(step.id)

    def _lack_key(self, message: str) -> NoReturn:
        """A bug must neither start a compensation nor skip one. So the step pauses, even if it catches the error."""
        self._execution.unknown_key = error = UsageError(message)
        raise error

    @property
    def key(self) -> str:
        """The idempotency key. It is the same for all attempts of the step, also after a repair."""
        return self._key(self._execution.step)

    @property
    def undone_key(self) -> str | None:
        """In a compensation, the key of the step that followed its `undo`. None: that step was never begun."""
        step = self._execution.step
        if step.compensation and step.compensation.is_unclear:
            self._lack_key(step.compensation.complaint())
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
