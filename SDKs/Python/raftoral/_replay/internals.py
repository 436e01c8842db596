"""All that the SDK needs of the private parts of Python, asyncio and anyio. `check` runs when an app starts."""

import asyncio
import functools
import inspect
import operator
import os
import sys
from collections.abc import Callable, Iterator
from types import FrameType, MethodType
from typing import Any, Literal

from .._errors import UsageError
from .._values import is_own_file

running_loop: Callable[[], Any] = asyncio._get_running_loop
set_running_loop: Callable[[Any], None] = asyncio._set_running_loop
frame_at = sys._getframe
frames_of_threads = sys._current_frames

_ANYIO_DELIVERY = "CancelScope._deliver_cancellation"
_ANYIO_THREADS = {"WorkerThreadPool.submit", "AsyncIOBackend.run_sync_in_worker_thread", "run_sync_in_worker_thread"}
_SELF_CANCELLERS = "Timeout._on_timeout", "TaskGroup._on_task_done"
_TASKS_GLOBALS = vars(asyncio.tasks)
_PRIMITIVES = asyncio.Lock, asyncio.Semaphore, asyncio.Event, asyncio.Condition, asyncio.Queue


@functools.cache
def check() -> None:
    """Raises `UsageError` on a Python that lacks one of the parts."""
    try:
        operator.attrgetter(*_SELF_CANCELLERS, "futures._set_result_unless_cancelled", "Lock._loop")(asyncio)
        operator.attrgetter("Task._fut_waiter", "Task._log_traceback", "tasks._GatheringFuture")(asyncio)
        operator.attrgetter("_errors", "_parent_task")(asyncio.TaskGroup())
        operator.attrgetter("f_code.co_qualname")(frame_at())
    except AttributeError as error:
        raise UsageError(
            f"durable functions cannot run on Python {sys.version.split()[0]}: {error}. "
            "Upgrade the package raftoral, or use an earlier Python"
        ) from None


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", ""))


def canceller(caller: FrameType) -> Literal["asyncio", "anyio"] | None:
    """The library whose scope cancels a task, and will take that back."""
    name = caller.f_code.co_qualname
    return "asyncio" if name in _SELF_CANCELLERS else "anyio" if name == _ANYIO_DELIVERY else None


def repeats_cancellation(callback: MethodType) -> bool:
    """A cancelled scope of anyio schedules this callback again and again, until all its tasks have left it."""
    return getattr(callback.__func__, "__qualname__", "") == _ANYIO_DELIVERY


def begins_thread(caller: FrameType) -> bool:
    """Whether anyio makes the future for a call in a thread. It does not use `run_in_executor`."""
    return caller.f_code.co_qualname in _ANYIO_THREADS


def ends_sleep(callback: object) -> bool:
    return callback is vars(asyncio.futures)["_set_result_unless_cancelled"]


def is_as_completed(caller: FrameType) -> bool:
    while caller.f_globals is _TASKS_GLOBALS or _module(caller).startswith("asyncio."):
        if not (outer := caller.f_back):
            break
        if caller.f_code.co_qualname.startswith(("as_completed", "_AsCompleted")):
            return True
        caller = outer
    return False


def is_wait_for(caller: FrameType) -> bool:
    """For a caller of `create_future`. Before Python 3.12, `wait_for` runs its coroutine in a task, and awaits that future."""
    return caller.f_globals is _TASKS_GLOBALS and caller.f_code.co_name in ("wait_for", "_cancel_and_wait")


def primitive_of(frame: FrameType) -> Any:
    """The lock, event or queue whose method has this frame, or None."""
    return frame.f_locals.get("self") if _module(frame).startswith(("asyncio.locks", "asyncio.queues", "anyio.")) else None


def unbind_primitive(caller: FrameType) -> None:
    """A lock remembers the first loop that waits for it. Other runs would get a `RuntimeError`, which their code could catch."""
    if isinstance(primitive := primitive_of(caller), _PRIMITIVES):
        vars(primitive).pop("_loop", None)


def acquires_lock(frame: FrameType) -> bool:
    return frame.f_code.co_name.startswith("acquire") and primitive_of(frame) is not None


def waiting_frames(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """From the outermost coroutine inward."""
    waiting: Any = task.get_coro()
    while frame := getattr(waiting, "cr_frame", None):
        yield frame
        waiting = waiting.cr_await


def awaited_future(task: Any) -> asyncio.Future[Any] | None:
    future: asyncio.Future[Any] | None = task._fut_waiter
    return future


def has_unread_error(task: Any) -> bool:
    return bool(task._log_traceback)


def is_gathering(future: asyncio.Future[Any]) -> bool:
    return type(future).__name__ == "_GatheringFuture"


def awaited_leaves(future: Any) -> Iterator[object]:
    """What a task waits for, through other tasks and `gather`."""
    if isinstance(future, asyncio.Task):
        yield from awaited_leaves(awaited_future(future))
    elif is_gathering(future):
        for child in future._children:
            yield from awaited_leaves(child)
    else:
        yield future


def leaves_failed_group(task: asyncio.Task[Any]) -> bool:
    """Before Python 3.13, a `TaskGroup` swallows a cancellation while it waits for the siblings of a failed task."""
    for frame in waiting_frames(task):
        if frame.f_code is asyncio.TaskGroup.__aexit__.__code__:
            return bool(frame.f_locals["self"]._errors)
    return False


def is_of_user(frame: FrameType) -> bool:
    is_of_library = _module(frame).partition(".")[0] in ("asyncio", "anyio", "contextlib")
    return not is_of_library and not is_own_file(frame.f_code.co_filename)


def line_of(frame: FrameType) -> str:
    return f" at {os.path.basename(frame.f_code.co_filename)}:{frame.f_lineno}"


def calling_line() -> str:
    """Such as ` at shop.py:12`. It is empty in a task that has no code of the user."""
    frame: FrameType | None = frame_at(1)
    while frame and frame.f_code.co_qualname != "RunLoop.drain":
        if is_of_user(frame):
            return line_of(frame)
        frame = frame.f_back
    return ""


def generator_of_block(frame: FrameType) -> FrameType | None:
    """For a caller of `__aenter__`: the async generator that has the block, unless that serves as a context manager."""
    while frame.f_back and ("__aenter__" in (frame.f_code.co_name, frame.f_back.f_code.co_name) or _module(frame) == "contextlib"):
        frame = frame.f_back
    return frame if frame.f_code.co_flags & inspect.CO_ASYNC_GENERATOR else None


def host_of_group(caller: FrameType) -> object:
    """For a caller of `add_done_callback` that is a task group of asyncio or anyio: the task that has opened it."""
    if not caller.f_code.co_qualname.startswith("TaskGroup."):
        return None
    group = caller.f_locals.get("self")
    return getattr(group, "_parent_task", None) or getattr(getattr(group, "cancel_scope", None), "_host_task", None)


def awaits_task(callback: object) -> bool:
    """Whether this callback of a task stands for an `await`, or for a function such as `gather`."""
    callback = getattr(callback, "func", callback)
    return isinstance(getattr(callback, "__self__", None), asyncio.Task) or getattr(callback, "__module__", "") == "asyncio.tasks"
