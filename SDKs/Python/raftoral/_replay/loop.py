"""The private event loop of a run. It has no sockets and no threads, so all that it does follows from the history."""

import asyncio
import collections
import contextvars
import functools
import gc
import itertools
import threading
import zlib
from collections.abc import Callable
from types import FrameType, MethodType
from typing import Any, NoReturn

from .._errors import UsageError, quoting
from . import internals
from .cancel_scopes import CancelScopes
from .handles import Handle
from .internals import frame_at, running_loop, set_running_loop

# Callbacks between two events. A function that needs more waits in a busy loop.
CALLBACK_COUNT_MAX = 1_000_000
_EVICTION_ROUND_COUNT = 100
# A task may spin until its scope cancels it. So resting scopes get their turn after this many iterations of the loop.
_SPIN_COUNT = 50
THREAD_REMEDY = "a durable function cannot use threads: move this into a step, and make a tool an async def that calls ctx.step"
WAKE_REMEDY = (
    "the function waits for something outside its run, such as a shared lock, an event or a thread, which no replay repeats. "
    "Create locks and events within the function, or use shared ones only within a step. To wake a run, send it a signal"
)
_EXIT_REMEDY = "a function cannot exit its worker: raise Failed to end the run"
IO_REMEDY = "the function does I/O or waits outside its context (ctx), which cannot be replayed: move that code into a step"

# The sagas and the update within which the code runs.
scopes: contextvars.ContextVar[tuple[object, ...]] = contextvars.ContextVar("scopes", default=())


class Stalled(BaseException):
    """Ends code that has caught a refusal and tries again, which could go on forever."""


def current_task(loop: "RunLoop") -> "Task":
    task = asyncio.current_task(loop)
    assert isinstance(task, Task)
    return task


class Task(asyncio.Task[Any]):
    """It hashes by its order of creation, so the sets of `asyncio.wait` have the same order in every replay."""

    __slots__ = "code", "group_host", "parent", "scopes", "serial", "undos"
    is_unwanted = was_awaited = False
    # It has worked for a saga within which it does not run.
    is_shared = False
    # The scopes that are around all code that has awaited it.
    waiter_scopes: set[object] | None = None

    def __init__(self, coroutine: Any, loop: "RunLoop", name: str | None, context: contextvars.Context | None) -> None:
        parent: Any = asyncio.current_task(loop) if loop.tasks else None
        self.serial = next(loop.serials)
        self.code = getattr(coroutine, "cr_code", None)
        self.parent: Task | None = parent
        self.scopes: tuple[object, ...] = parent.current_scopes() if parent else ()
        # The compensations that wait for the step which they undo.
        self.undos: list[Any] = []
        # The task that has opened its group, and waits for it.
        self.group_host: object = None
        if parent and parent.undos:
            parent.drop_undos()
        asyncio.Task.__init__(self, coroutine, loop=loop, name=name, context=context)

    def current_scopes(self) -> tuple[object, ...]:
        """Those around the code that it is running. The frame of a suspended generator has no caller."""
        loop: Any = self.get_loop()
        if not loop.generator_sagas:
            return scopes.get()
        return *scopes.get(), *(saga for saga, frame in loop.generator_sagas.items() if frame.f_back or saga in self.scopes)

    def add_done_callback(self, callback: Callable[[Any], object], /, *, context: contextvars.Context | None = None) -> None:
        self.was_awaited |= (is_wait := internals.awaits_task(callback))
        if self.scopes and is_wait and isinstance(waiter := asyncio.current_task(self.get_loop()), Task):
            around = set(waiter.current_scopes())
            self.waiter_scopes = around if self.waiter_scopes is None else around & self.waiter_scopes
        if isinstance(callback, functools.partial) and callback.args and isinstance(relay := callback.args[0], Relay):
            relay.task = self
        if not self.group_host:
            self.group_host = internals.host_of_group(frame_at(1))
        asyncio.Task.add_done_callback(self, callback, context=contextvars.copy_context() if context is None else context)

    def take_undo(self) -> Any:
        if not self.undos:
            return None
        return self.undos.pop() if len(self.undos) == 1 and not self.undos[0].is_interrupted else self.drop_undos()

    def drop_undos(self) -> None:
        """Something other than one step follows them, so it is not known which key they undo."""
        while self.undos:
            self.undos.pop().is_unclear = True

    def cancel(self, msg: Any = None) -> bool:
        for compensation in self.undos:
            compensation.is_interrupted = True
        loop: Any = self.get_loop()
        canceller = internals.canceller(frame_at(1))
        if not canceller:
            self.is_unwanted = True
            if not loop.is_evicted and internals.leaves_failed_group(self):
                loop.deferred[self] = None
                return True
        ready_count = len(loop.ready)
        is_cancelled = super().cancel(msg)
        if canceller == "anyio":
            loop.use_cancel_scopes().withhold(self.serial, ready_count)
        self.tell_awaited(self.cancelling(), canceller == "anyio")
        return is_cancelled

    def awaited(self) -> object:
        """What it waits for, directly or through other tasks. Those may wait for each other."""
        future: object = self
        seen = set()
        while isinstance(task := future.task if isinstance(future, Relay) else future, Task) and task not in seen:
            seen.add(task)
            future = internals.awaited_future(task)
        return future

    def tell_awaited(self, level: int, is_by_scope: bool) -> None:
        if isinstance(awaited := self.awaited(), Future):
            awaited.note_cancelled_waiter(self, level, is_by_scope)

    def __hash__(self) -> int:
        return self.serial


class Future(asyncio.Future[Any]):
    __slots__ = ("serial",)
    # Its waiter gets its result even after a cancellation.
    outlasts_cancellation = False
    # It stands for a sleep, or for the wait for a signal.
    is_wait = False
    # What the end of a run calls that wait, such as `sleep at shop.py:12`.
    wait_title = ""

    def __init__(self, loop: "RunLoop") -> None:
        asyncio.Future.__init__(self, loop=loop)
        self.serial = next(loop.serials)

    def note_cancelled_waiter(self, task: Task, level: int, is_by_scope: bool) -> None:
        """A task that waits for it, directly or through other tasks, was cancelled. `level` is its `cancelling()`."""

    def __hash__(self) -> int:
        return self.serial


class Relay(Future):
    """What `wait_for` awaits in place of its task. If it were cancelled, that would drop the task's result.

    So during the call of an object, it passes a cancellation on and ends with the task, as a plain `await` does.
    """

    task: Task | None = None
    # The arguments of the cancellation that it has passed on.
    cancellation: tuple[Any] | None = None

    def cancel(self, msg: Any = None) -> bool:
        if not self.task or self.task.done() or self.done():
            return super().cancel(msg)
        if self.cancellation or isinstance(awaited := self.task.awaited(), Future) and awaited.outlasts_cancellation:
            self.cancellation = (msg,)
            return self.task.cancel(msg)
        return super().cancel(msg)

    def set_result(self, result: Any, /) -> None:
        """After a cancellation, the timeout of `wait_for` no longer counts."""
        if not (self.task and self.cancellation):
            super().set_result(result)
        elif self.task.cancelled():
            super().cancel(*self.cancellation)
        elif self.task.done():
            super().set_result(result)


# A type checker would demand all of its methods, most of which are about I/O.
_Base: Any = asyncio.AbstractEventLoop


class _FixedLoop(_Base):  # type: ignore[misc]
    """The answers that are the same for all runs."""

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Only the garbage collector reports here, at times that no replay repeats."""

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return False

    def get_task_factory(self) -> None:
        return None


class RunLoop(_FixedLoop):
    # A run has more attributes than the 30 that Python keeps without a dictionary.
    __slots__ = (
        "cancel_scopes", "deferred", "failed_tasks", "feeder", "generator_sagas", "idle_waiters",
        "is_abandoned", "is_evicted", "is_read_only", "mistake",
        "outer", "progress", "ready", "serials", "tasks",
    )  # fmt: skip

    def __init__(self, workflow_id: str) -> None:
        self.cancel_scopes: CancelScopes | None = None
        # The loop that this one interrupts while it runs.
        self.outer: asyncio.AbstractEventLoop | None = None
        # Counts the operations that have begun and the tasks that have ended.
        self.progress = 0
        # The eviction is over. Code that has survived it runs only when the garbage collector closes it.
        self.is_abandoned = False
        # The thread that is giving it events. At other times, only its own code may wake it.
        self.feeder: int | None = None
        self.ready: collections.deque[Handle] = collections.deque()
        # asyncio keeps the tasks of all runs in one set, so their hashes have to differ.
        self.serials = itertools.count(zlib.crc32(workflow_id.encode()))
        self.tasks: dict[Task, None] = {}
        self.failed_tasks: list[Task] = []
        # Those whose cancellation has to wait.
        self.deferred: dict[Task, None] = {}
        # A generator shares its context variables with its consumer, so its sagas stay out of `scopes`.
        self.generator_sagas: dict[object, FrameType] = {}
        # They continue when all other code is blocked.
        self.idle_waiters: list[Future] = []
        self.is_evicted = self.is_read_only = False
        # Fails the workflow task, also if the code has caught it.
        self.mistake: BaseException | None = None

    def settle(self) -> None:
        """Runs the code until it is blocked. Call it from a plain callback, because tasks cannot nest."""
        self.outer = running_loop()
        if self.cancel_scopes:
            self.cancel_scopes.begin_event()
        set_running_loop(self)
        try:
            self.drain()
        finally:
            set_running_loop(self.outer)
        if self.mistake and not self.is_evicted:
            raise self.mistake

    def drain(self) -> None:
        ready = self.ready
        callback_count = iteration_count = 0
        while callback_count < CALLBACK_COUNT_MAX:
            if not ready and self.deferred:
                for task in list(self.deferred):
                    del self.deferred[task]
                    task.cancel()
            if self.cancel_scopes:
                iteration_count = iteration_count + 1 if ready else 0
                if not ready:
                    self.cancel_scopes.resume_unless_idle(self.progress)
                elif iteration_count % _SPIN_COUNT == 0:
                    self.cancel_scopes.resume()
            while not ready and self.idle_waiters:
                if not (waiter := self.idle_waiters.pop(0)).done():
                    waiter.set_result(None)
            if not ready:
                return
            callback_count += (due_count := len(ready))
            while due_count:
                due_count -= 1
                try:
                    if not (handle := ready.popleft()).is_cancelled:
                        handle.context.run(handle.callback, *handle.args)
                except KeyboardInterrupt:
                    raise
                except SystemExit as error:
                    self.mistake = self.mistake or UsageError(_EXIT_REMEDY).with_traceback(error.__traceback__)
                except BaseException as error:  # noqa: BLE001
                    self.mistake = self.mistake or error
        ready.clear()
        self.mistake = UsageError("the function is in a loop that waits for nothing: await a signal, an event or a sleep")

    def use_cancel_scopes(self) -> CancelScopes:
        self.cancel_scopes = self.cancel_scopes or CancelScopes(self.ready)
        return self.cancel_scopes

    def inspect(self, variables: contextvars.Context, read: Callable[..., Any], *args: Any) -> Any:
        """Calls a query or a validator. Whatever it raises becomes an `Exception`."""
        self.outer = running_loop()
        self.is_read_only = True
        set_running_loop(self)
        try:
            return variables.copy().run(read, *args)
        except (Exception, KeyboardInterrupt):
            raise
        except BaseException as error:
            text = "a query or a validator has raised {}: raise an Exception instead"
            raise quoting(UsageError(text.format(repr(error))), text.format(type(error).__name__)) from error
        finally:
            set_running_loop(self.outer)
            self.is_read_only = False

    def evict(self) -> None:
        """Ends the tasks. Their `finally` blocks run, but what these begin is never sent."""
        self.is_evicted = True
        for _ in range(_EVICTION_ROUND_COUNT):
            if not self.tasks:
                break
            for task in self.tasks:
                task.cancel()
            self.settle()
        self.is_abandoned = True

    def stall(self, error: BaseException) -> NoReturn:
        """Raises the error, and fails the workflow task even if the code catches it."""
        if not self.is_read_only:
            if self.mistake and running_loop() is self:
                raise Stalled from error
            self.mistake = self.mistake or error
        raise error

    def refuse(self, message: str) -> NoReturn:
        self.stall(UsageError(message))

    def check_waker(self) -> None:
        if self.feeder != threading.get_ident() and running_loop() is not self:
            self.refuse_wakeup()

    def refuse_wakeup(self) -> None:
        """Any thread may call it. It raises nothing, because its caller is not to blame."""
        self.mistake = self.mistake or UsageError(WAKE_REMEDY)

    def check_access(self) -> None:
        if self.is_read_only:
            self.refuse("a query or a validator can only read: use an update handler instead")
        if running_loop() is not self:
            raise UsageError("only the function itself can use its context: return from this step, and begin the next one there")

    def create_task(
        self, coroutine: Any, *, name: str | None = None, context: contextvars.Context | None = None, **_: Any
    ) -> Task:
        if internals.is_as_completed(frame_at(1)):
            self.refuse("as_completed begins bare coroutines in a random order: give it tasks from asyncio.create_task")
        if self.is_read_only:
            self.check_access()
        return self.begin_task(coroutine, name, context)

    def begin_task(self, coroutine: Any, name: str | None, context: contextvars.Context | None) -> Task:
        task = Task(coroutine, self, name, context)
        self.tasks[task] = None
        # This callback is neither a waiter nor a group.
        asyncio.Task.add_done_callback(task, self.forget)
        return task

    def forget(self, task: Task) -> None:
        del self.tasks[task]
        if internals.has_unread_error(task):
            self.failed_tasks.append(task)
        self.progress += 1

    def create_future(self) -> Future:
        internals.unbind_primitive(frame_at(1))
        return Relay(self) if internals.is_wait_for(frame_at(1)) else Future(self)

    def call_soon(self, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None) -> Handle:
        handle = Handle(callback, args, context)
        if self.feeder != threading.get_ident():
            self.check_waker()
        if type(callback) is MethodType and internals.repeats_cancellation(callback):
            self.use_cancel_scopes().repeat(callback, handle)
        else:
            self.ready.append(handle)
        return handle

    def call_soon_threadsafe(
        self, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> Handle:
        if running_loop() is self:
            self.refuse(THREAD_REMEDY)
        self.refuse_wakeup()
        return Handle(callback, args, context)

    def get_debug(self) -> bool:
        """Each new future asks for it, which is the only call that precedes a thread of anyio."""
        if internals.begins_thread(frame_at(1)):
            self.refuse(THREAD_REMEDY)
        return False

    def refuse_io(self, *_: object, **__: object) -> NoReturn:
        self.refuse(IO_REMEDY)

    run_in_executor = getaddrinfo = getnameinfo = create_connection = create_server = refuse_io
    create_unix_connection = create_datagram_endpoint = subprocess_exec = subprocess_shell = sock_connect = refuse_io
    sock_recv = sock_sendall = add_reader = add_writer = refuse_io


_hidden: list[RunLoop] = []


def _hide_from_finalizers(phase: str, _: object) -> None:
    """The garbage collector interrupts any run. A finalizer that begins a task or a timer must not get that run's loop."""
    if phase == "stop":
        if _hidden:
            set_running_loop(_hidden.pop())
    elif isinstance(loop := running_loop(), RunLoop):
        _hidden.append(loop)
        set_running_loop(loop.outer)


gc.callbacks.append(_hide_from_finalizers)
