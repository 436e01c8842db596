"""The exceptions that users raise and catch."""

import logging
from typing import Any

log = logging.getLogger("raftoral")


class Failed(Exception):
    """A business failure. It ends a step without a retry, and fails the run unless the function catches it.

    `details` must be storable. `type` is the failure type that callers see; the default is the class name.
    A function catches a step's own subclass by that class, with its fields, and also as `StepFailed`.
    """

    message, type = "", ""
    details: tuple[Any, ...] = ()

    def __init__(self, message: str = "", *details: Any, type: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.details = details
        self.type = type or self.__class__.__name__


class Reported(Failed):
    """A failure from a history, with the `type`, `message` and `details` of the original exception."""

    # Temporal's `Failure`. A repair finds the failed step by it.
    _failure: Any = None
    _subject = ""

    def __str__(self) -> str:
        return f"{self._subject}: {self.type}: {self.message}" if self._subject else self.message


class StepFailed(Reported):
    """A step or an activity failed and will not be retried, or a signal could not be sent."""


class RunFailed(Reported):
    """A run, a child or an update ended without a result. `type` may also be `Cancelled`, `Terminated` or `TimedOut`."""


class TimedOut(Failed, TimeoutError):
    """Raised when no signal arrives before the timeout of `Context.receive`."""


class UsageError(RuntimeError):
    """The program uses the SDK incorrectly. The message says how to fix it."""


class Mismatch(UsageError):
    """The code does not fit the history of its run."""


class Unstorable(UsageError):
    """A value cannot be stored, or a strict app would not get it back as it is."""


class Unfit(UsageError, ValueError):
    """A stored value does not fit the type hint with which it is read."""


class CallError(Exception):
    """The cluster rejected a request, or did not respond in time. `code` is the gRPC status, such as `NOT_FOUND`."""

    # A try of the call may have reached a node that has not refused it.
    _is_in_doubt = False

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


def business_failure(error: BaseException) -> Failed | None:
    """The failure that an exception stands for, or None for a bug. A `TaskGroup` wraps those of its tasks."""
    if isinstance(error, BaseExceptionGroup):
        parts = [business_failure(part) for part in error.exceptions]
        return None if None in parts else parts[0]
    # A function does no I/O, so this comes from a durable timer.
    if type(error) is TimeoutError:
        return TimedOut("a timeout of asyncio has expired").with_traceback(error.__traceback__)
    return error if isinstance(error, Failed) else None
