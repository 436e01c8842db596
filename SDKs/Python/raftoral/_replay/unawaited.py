"""Finds the steps and children that a function has created and never awaited. Python would drop them with a warning.

A task may get one as an argument, and be cancelled before it awaits that. So the cancellation of a task excuses the earlier ones.
"""

import weakref
from collections.abc import Coroutine
from typing import Any

from .._errors import UsageError

# The coroutine, the serial of the newest task then, the method of the context that has made it, and its first argument.
_Created = tuple[Any, int, str, object]


def _is_unbegun(coroutine: Any) -> bool:
    return coroutine.cr_frame is not None and not coroutine.cr_suspended


def _complaint(method: str, subject: object) -> UsageError:
    name = subject if isinstance(subject, str) else getattr(subject, "__name__", None) or getattr(subject, "name", "...")
    return UsageError(
        f"ctx.{method}({name}) was called and never awaited, so it would not happen: "
        "write await before it, or give it to asyncio.create_task"
    )


class Unawaited:
    __slots__ = "cancelled_serial", "fresh", "kept", "task_serial"

    def __init__(self) -> None:
        # Those that the code has created since it was last blocked, and the earlier ones that it had not begun then.
        self.fresh: list[_Created] = []
        self.kept: list[_Created] = []
        # Of the newest task, and of the newest one that was cancelled.
        self.task_serial = self.cancelled_serial = 0

    def add(self, coroutine: Coroutine[Any, Any, Any], method: str, subject: object) -> None:
        self.fresh.append((coroutine, self.task_serial, method, subject))

    def find_dropped(self) -> UsageError | None:
        """Nothing that follows a dropped one is recorded yet, so the run can continue once the `await` is there."""
        complaint = None
        while self.fresh:
            coroutine, serial, method, subject = self.fresh.pop()
            if serial >= self.cancelled_serial and _is_unbegun(coroutine):
                reference = weakref.ref(coroutine)
                del coroutine
                if (held := reference()) is None:
                    complaint = _complaint(method, subject)
                else:
                    self.kept.append((held, serial, method, subject))
        return complaint

    def find_kept(self) -> UsageError | None:
        for coroutine, serial, method, subject in self.kept:
            if serial >= self.cancelled_serial and _is_unbegun(coroutine):
                return _complaint(method, subject)
        return None
