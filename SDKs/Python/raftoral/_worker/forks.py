"""A process that a worker forks gets the default handling of signals.

It would otherwise ignore SIGTERM, and pass it on to the worker's event loop, whose wake-up socket it has inherited.
"""

import functools
import os
import signal
import threading
from typing import Any

from .execution import current

_DEFAULTS: dict[int, Any] = {signal.SIGTERM: signal.SIG_DFL, signal.SIGINT: signal.default_int_handler}
_forking = threading.local()
_workers: set[object] = set()


def _block() -> None:
    """A signal may reach the child before it has changed its handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _DEFAULTS) if _workers else None


def _unblock() -> None:
    if (mask := getattr(_forking, "mask", None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _reset() -> None:
    try:
        # Handlers stay only if neither an event loop nor a step is involved, as when a web server forks.
        if _workers and (signal.set_wakeup_fd(-1) != -1 or current.get(None) is not None):
            for number, handler in _DEFAULTS.items():
                if callable(signal.getsignal(number)):
                    signal.signal(number, handler)
        _workers.clear()
    finally:
        _unblock()


@functools.cache
def _register() -> None:
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset)


def guard(worker: object) -> None:
    _register()
    _workers.add(worker)


def unguard(worker: object) -> None:
    _workers.discard(worker)
