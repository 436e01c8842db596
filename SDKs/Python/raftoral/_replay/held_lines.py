"""Holds back the log lines of code that runs on an assumption, until the server confirms it."""

import contextvars
import logging
import threading

from .._errors import log

# Code that logs more between two steps runs in an ordinary workflow task.
HELD_LINE_COUNT_MAX = 100
_IMMUTABLE = str, bytes, int, float, type(None)


class HeldLines:
    """Within `with`, it takes the lines that this thread gives to the SDK's loggers."""

    is_complete = True

    def __init__(self) -> None:
        # Handlers may read context variables.
        self.lines: list[tuple[logging.LogRecord, contextvars.Context]] = []

    def __enter__(self) -> None:
        _thread.holder = self

    def __exit__(self, *_: object) -> None:
        _thread.holder = None

    def add(self, record: logging.LogRecord) -> None:
        if _freeze(record) and len(self.lines) < HELD_LINE_COUNT_MAX:
            self.lines.append((record, contextvars.copy_context()))
        else:
            self.is_complete = False

    def release(self, is_confirmed: bool) -> None:
        """After a wrong assumption, the real workflow task logs its own lines."""
        for record, variables in self.lines if is_confirmed else ():
            try:
                variables.run(logging.getLogger(record.name).handle, record)
            except Exception:  # noqa: BLE001
                # The failure of a user's filter must not lose the attempts of the response.
                logging.Handler().handleError(record)


class _Thread(threading.local):
    holder: HeldLines | None = None


_thread = _Thread()


def _freeze(record: logging.LogRecord) -> bool:
    """The code may change an argument before the line is formatted. Returns False if the line cannot be kept as it is now."""
    if not isinstance(record.msg, str):
        return False
    if not (isinstance(record.args, tuple) and all(isinstance(one, _IMMUTABLE) for one in record.args)):
        try:
            record.msg, record.args = record.getMessage(), ()
        except Exception:  # noqa: BLE001
            return False
    return True


def _passes(record: logging.LogRecord) -> bool:
    if holder := _thread.holder:
        holder.add(record)
    return not holder


def holdable(logger: logging.Logger) -> logging.Logger:
    if _passes not in logger.filters:
        logger.filters.insert(0, _passes)
    return logger


holdable(log)
