"""A callback that waits in the loop of a run."""

import contextvars
from collections.abc import Callable
from typing import Any


class Handle:
    """It stands in for an `asyncio.Handle`, which only a private method can run."""

    __slots__ = "args", "callback", "context", "is_cancelled"

    def __init__(self, callback: Callable[..., object], args: tuple[Any, ...], context: contextvars.Context | None) -> None:
        self.callback = callback
        self.args = args
        self.context = contextvars.copy_context() if context is None else context
        self.is_cancelled = False

    def cancel(self) -> None:
        self.is_cancelled = True

    def cancelled(self) -> bool:
        return self.is_cancelled

    def get_context(self) -> contextvars.Context:
        return self.context
