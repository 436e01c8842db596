"""The exceptions that users raise and catch."""

import functools
import logging
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Any, TypeVar

from ._text import escape_controls, printable

log = logging.getLogger("raftoral")
log.addFilter(escape_controls)
# `contextlib` and others set these on an exception that passes through them.
_PASSING_FIELDS = {"__traceback__", "__context__", "__cause__", "__suppress_context__", "__notes__"}
# Under this attribute, the exception of an agent's framework has the `Failed` with which it ends a run.
STANDS_FOR = "_raftoral_failure"
# Under this attribute, an error has the type of failure by which it stalls a run.
STALL_CAUSE = "_stall_cause"


def _thaw(kind: Any) -> None:
    """A frozen dataclass would turn into a `FrozenInstanceError` on its way, and its step would be retried."""
    if not getattr(getattr(kind, "__dataclass_params__", None), "frozen", False) or kind.__setattr__.__module__ == __name__:
        return
    refuse = kind.__setattr__

    def assign(error: BaseException, name: str, value: object) -> None:
        (BaseException.__setattr__ if name in _PASSING_FIELDS else refuse)(error, name, value)

    kind.__setattr__ = assign


def _thawing(post_init: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(post_init)
    def hook(error: BaseException, *args: Any, **kwargs: Any) -> None:
        _thaw(type(error))
        post_init(error, *args, **kwargs)

    return hook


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

    # Type checkers would demand this signature of the user's own `__post_init__`.
    if not TYPE_CHECKING:

        def __init_subclass__(cls, **options):
            """The class is frozen only later, so its first instance thaws it. A `__new__` would change how `OSError` is built."""
            super().__init_subclass__(**options)
            if post_init := vars(cls).get("__post_init__"):
                cls.__post_init__ = _thawing(post_init)

        def __post_init__(self, *args):
            _thaw(type(self))
            if inherited := getattr(super(), "__post_init__", None):
                inherited(*args)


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


class RetryLater(Exception):
    """Fails an attempt of a step, and names the delay before the next one: `raise RetryLater("rate limit", delay=30)`.

    `delay` is in seconds or a `timedelta`, replaces the backoff once, and is cut to 24 hours. The attempt counts as any other.
    """

    def __init__(self, message: str = "", *, delay: float | timedelta) -> None:
        super().__init__(message)
        self.delay = delay.total_seconds() if isinstance(delay, timedelta) else float(delay)


class UsageError(RuntimeError):
    """The program uses the SDK incorrectly. The message says how to fix it."""

    # If the message quotes what the user's code has produced: the text that the cluster gets in spite of a codec.
    _readable = ""


U = TypeVar("U", bound=UsageError)


def quoting(error: U, readable: str) -> U:
    """Marks an error whose message quotes a value, or the message of another error."""
    error._readable = readable
    return error


def stalling_as(error: U, cause: str, subject: str = "") -> U:
    """Names the cause of a stall. The diagnosis has one problem for each cause and subject, and a remedy for each cause."""
    subject = printable(subject).encode(errors="backslashreplace").decode()
    vars(error)[STALL_CAUSE] = f"{cause}:{subject}" if subject else cause
    return error


class IdInUse(UsageError):
    """`id` already stands for a request with another function, method, name or input, or for a removed run.

    This request has had no effect.
    """

    def __init__(self, message: str, id: str = "") -> None:
        super().__init__(message)
        self.id = id


class Mismatch(UsageError):
    """The code does not fit the history of its run."""

    # The message without its remedy, if a changed step may be the cause.
    fact = ""


class Unstorable(UsageError):
    """A value cannot be stored, or a strict app would not get it back as it is."""

    _readable = "a value cannot be stored: the worker's log says why"


class NestedTooDeeply(Unstorable):
    """A value is nested too deeply, or refers to itself."""


class Unfit(UsageError, ValueError):
    """A stored value does not fit the type hint with which it is read."""

    _readable = "a value does not fit its type hint: deploy code that can take it. The worker's log names the value"


class CallError(Exception):
    """The cluster rejected a request, or did not respond in time. `code` is the gRPC status, such as `NOT_FOUND`.

    `reason` tells errors with one code apart, such as `BACKLOG_FULL`. It is empty if the cluster gives none.
    """

    reason = ""
    # What the cluster has added to the reason.
    _metadata: Mapping[str, str] = {}
    # A try of the call may have reached a node that has not refused it.
    _is_in_doubt = False

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class ignoring:
    """Like `contextlib.suppress`, for a `CallError` with one of these codes."""

    def __init__(self, *codes: str) -> None:
        self.codes = codes

    def __enter__(self) -> None: ...
    def __exit__(self, _: object, error: BaseException | None, __: object) -> bool:
        return isinstance(error, CallError) and error.code in self.codes


def business_failure(error: BaseException) -> Failed | None:
    """The failure that an exception stands for, or None for a bug. A `TaskGroup` wraps those of its tasks."""
    if isinstance(error, BaseExceptionGroup) and STANDS_FOR not in vars(error):
        parts = [business_failure(part) for part in error.exceptions]
        return None if None in parts else parts[0]
    # A function does no I/O, so this comes from a durable timer.
    if type(error) is TimeoutError:
        return TimedOut("a timeout of asyncio has expired").with_traceback(error.__traceback__)
    return error if isinstance(error, Failed) else vars(error).get(STANDS_FOR)
