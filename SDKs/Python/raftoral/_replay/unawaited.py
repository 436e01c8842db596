"""Finds the steps and children that a function has created and never awaited. Python would drop them with a warning."""

import weakref
from collections.abc import Coroutine
from typing import Any

from .._errors import UsageError

# The coroutine, the method of the context that has made it, and its first argument.
_Created = tuple[Any, str, object]


def _is_unbegun(coroutine: Any) -> bool:
    return coroutine.cr_frame is not None and not coroutine.cr_suspended


def _complaint(method: str, subject: object) -> UsageError:
    name = subject if isinstance(subject, str) else getattr(subject, "__name__", None) or getattr(subject, "name", "...")
    return UsageError(
        f"ctx.{method}({name}) was called and never awaited, so it would not happen: "
        "write await before it, or give it to asyncio.create_task"
    )


class Unawaited:
    __slots__ = "fresh", "kept"

    def __init__(self) -> None:
        # Those that the code has created since it was last blocked, and the earlier ones that it had not begun then.
        self.fresh: list[_Created] = []
        self.kept: list[_Created] = []

    def add(self, coroutine: Coroutine[Any, Any, Any], method: str, subject: object) -> None:
        self.fresh.append((coroutine, method, subject))

    def find_dropped(self) -> UsageError | None:
        """Nothing that follows a dropped one is recorded yet, so the run can continue once the `await` is there."""
        complaint = None
        while self.fresh:
            coroutine, method, subject = self.fresh.pop()
            if _is_unbegun(coroutine):
                reference = weakref.ref(coroutine)
                del coroutine
                if (held := reference()) is None:
                    complaint = _complaint(method, subject)
                else:
                    self.kept.append((held, method, subject))
        return complaint

    def find_kept(self) -> UsageError | None:
        return next((_complaint(method, subject) for coroutine, method, subject in self.kept if _is_unbegun(coroutine)), None)
