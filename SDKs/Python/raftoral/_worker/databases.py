"""Closes the database connections of Django around steps, as Django does around requests."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import importlib
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import log

# A thread without work closes the connections that `CONN_MAX_AGE` has kept after this time.
IDLE_SECONDS = 1
# The default of `threads` with a database server. Each may hold a connection, and PostgreSQL has 100 for all processes.
THREAD_COUNT = 10
# The default `min_size` of psycopg's pool, which is also its `max_size`.
_POOL_SIZE = 4
_is_in_attempt = contextvars.ContextVar("is_in_attempt", default=False)


def configured() -> list[dict[str, Any]]:
    """The settings of Django's databases, once it has loaded them."""
    settings: Any = getattr(sys.modules.get("django.conf"), "settings", None)
    found = settings.DATABASES.values() if getattr(settings, "configured", False) else ()
    return [one for one in found if not (one.get("ENGINE") or "dummy").endswith("dummy")]


def thread_count() -> int | None:
    """None without a database server. A step that waited for a pool would use up its attempts."""
    servers = [one for one in configured() if not one["ENGINE"].endswith(("sqlite3", "spatialite"))]
    pools = [{} if pool is True else pool for one in servers if (pool := one.get("OPTIONS", {}).get("pool"))]
    sizes = [int(pool.get("max_size") or pool.get("min_size", _POOL_SIZE)) for pool in pools if isinstance(pool, dict)]
    # One connection is left for the async ORM.
    return max(1, min([THREAD_COUNT, *(size - 1 for size in sizes)])) if servers else None


def _connections() -> Any:
    """None unless Django is in use. Its handler caches `settings` before it creates the first connection."""
    handler = getattr(sys.modules.get("django.db"), "connections", None)
    return handler if handler is not None and "settings" in vars(handler) else None


def _visit(action: Callable[[Any], object]) -> bool:
    """Returns whether this thread still has a connection. It never raises, because a step that has acted must keep its result."""
    if (handler := _connections()) is None:
        return False
    is_open = False
    for alias in handler:
        try:
            connection = getattr(handler._connections, alias, None)
            # Django's live server shares a connection with the test that owns it.
            if connection is None or connection.connection is None or connection.allow_thread_sharing:
                continue
            connection.queries_log.clear()
            action(connection)
            is_open |= connection.connection is not None
        except Exception:  # noqa: BLE001
            log.warning("cannot close the connection to the database '%s', so the next step gets a new one", alias, exc_info=True)
            with contextlib.suppress(AttributeError):
                del handler[alias]
    return is_open


def _close(connection: Any) -> None:
    connection.close()
    if connection.in_atomic_block:
        # Django would refuse all later queries of this thread.
        del _connections()[connection.alias]
        log.error("a step has left a transaction of '%s' open, which is rolled back: end it within the step", connection.alias)


def close_old() -> bool:
    return _visit(lambda one: _close(one) if one.in_atomic_block else one.close_if_unusable_or_obsolete())


def close_all() -> None:
    _visit(_close)


def _close_broken() -> None:
    _visit(lambda one: None if one.is_usable() else _close(one))


def _closing_after(function: Callable[..., Any], *args: Any) -> Any:
    try:
        return function(*args)
    finally:
        close_all()


def _checking_before(function: Callable[..., Any], *args: Any) -> Any:
    """The owner of an executor may keep a cursor or a transaction between its calls."""
    _visit(lambda one: None if one.in_atomic_block or one.is_usable() else _close(one))
    return function(*args)


class _RunInExecutor:
    """Replaces that method of a loop, which `to_thread` and `sync_to_async` call. Only a connection's own thread can close it.

    Unlike another default executor, it keeps the user's, and leaves the calls from outside of attempts as they are.
    """

    def __init__(self, original: Callable[..., Any]) -> None:
        self.original = original

    def __call__(self, executor: Any, func: Callable[..., Any], *args: Any) -> Any:
        if _is_in_attempt.get() and isinstance(executor, concurrent.futures.ThreadPoolExecutor | None):
            func = functools.partial(_checking_before if executor else _closing_after, func)
        return self.original(executor, func, *args)


class AsyncQueries:
    """The thread for the async ORM. With one for each attempt, a worker could open as many connections as it has slots."""

    def __init__(self) -> None:
        self.thread = concurrent.futures.ThreadPoolExecutor(1, "raftoral-django")
        # The running attempts that have used the thread. One may have an open cursor, so only the last closes the connection.
        self.users: set[object] = set()

    def around(self, call: Callable[[], Awaitable[Any]]) -> Awaitable[Any]:
        return _AttemptExecutor(self).run(call) if "django.db" in sys.modules else call()


class _AttemptExecutor(concurrent.futures.Executor):
    """Gets the calls that one attempt makes through `sync_to_async`."""

    def __init__(self, shared: AsyncQueries) -> None:
        self.shared, self.has_ended = shared, False
        self.calls: set[concurrent.futures.Future[Any]] = set()

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> concurrent.futures.Future[Any]:
        if self not in self.shared.users:
            self.shared.thread.submit(_close_broken)
            if not self.has_ended:
                self.shared.users.add(self)
        self.calls.add(future := self.shared.thread.submit(fn, *args, **kwargs))
        future.add_done_callback(self.calls.discard)
        return future

    async def run(self, call: Callable[[], Awaitable[Any]]) -> Any:
        # `ThreadSensitiveContext(executor=...)` does the same, but Django also runs with versions of asgiref that lack it.
        bridge = importlib.import_module("asgiref.sync")
        bridge.SyncToAsync.thread_sensitive_context.set(context := bridge.ThreadSensitiveContext())
        bridge.SyncToAsync.context_to_thread_executor[context] = self
        loop: Any = asyncio.get_running_loop()
        if not isinstance(loop.run_in_executor, _RunInExecutor):
            loop.run_in_executor = _RunInExecutor(loop.run_in_executor)
        _is_in_attempt.set(True)
        try:
            return await call()
        except asyncio.CancelledError:
            # A query that has begun may still commit, and a compensation must not overtake it.
            await asyncio.gather(*map(asyncio.wrap_future, self.calls.copy()), return_exceptions=True)
            raise
        finally:
            self.has_ended = True
            if self.shared.users == {self}:
                self.shared.thread.submit(close_all)
            self.shared.users.discard(self)
