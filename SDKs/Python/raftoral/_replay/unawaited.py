"""Finds the operations that a function has created and never awaited. Python would drop them with a warning.

A failure or a cancellation of the run, or of a saga, drops those that were created before it. Those of its handlers still count.
"""

import sys
import weakref
from collections.abc import Callable, Coroutine
from typing import Any

from .._errors import UsageError

# The coroutine, whether a handler of an exception has created it, the method of the context, and its first argument.
_Created = tuple[Any, bool, str, object]


def _is_unbegun(coroutine: Any) -> bool:
    # Reading `cr_frame` makes an object, so it comes last.
    return not coroutine.cr_suspended and coroutine.cr_frame is not None


def _complaint(method: str, subject: object) -> UsageError:
    name = subject if isinstance(subject, str) else getattr(subject, "__name__", None) or getattr(subject, "name", "...")
    return UsageError(
        f"ctx.{method}({name}) was called and never awaited, so it would not happen: write await before it. "
        "If it was given to a task that was cancelled, let that task create it"
    )


class Unawaited:
    def __init__(self) -> None:
        # Those that the code has created since it was last blocked, and the earlier ones that it had not begun then.
        self.fresh: list[_Created] = []
        self.kept: list[_Created] = []

    def add(self, coroutine: Coroutine[Any, Any, Any], method: str, subject: object) -> None:
        self.fresh.append((coroutine, sys.exception() is not None, method, subject))

    def find_dropped(self, is_failing: Callable[[], bool]) -> UsageError | None:
        """Nothing that follows a dropped one is recorded yet, so the run can continue once the `await` is there."""
        complaint = None
        # Usually the code is waiting for the last one.
        while self.fresh and self.fresh[-1][0].cr_suspended:
            self.fresh.pop()
        if not (self.fresh or self.kept):
            return None
        self.fresh = [one for one in self.fresh if _is_unbegun(one[0])]
        if (self.fresh or self.kept) and is_failing():
            self.fresh, self.kept = ([one for one in created if one[1]] for created in (self.fresh, self.kept))
        while self.fresh:
            coroutine, is_of_handler, method, subject = self.fresh.pop()
            reference = weakref.ref(coroutine)
            del coroutine
            if (held := reference()) is None:
                complaint = _complaint(method, subject)
            else:
                self.kept.append((held, is_of_handler, method, subject))
        return complaint

    def find_kept(self) -> UsageError | None:
        return next((_complaint(method, subject) for coroutine, _, method, subject in self.kept if _is_unbegun(coroutine)), None)
