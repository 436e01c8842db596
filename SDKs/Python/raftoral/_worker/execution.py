"""One attempt: what its body knows about it, and how what happens becomes the events and actions of phases.py."""

import asyncio
import contextvars
import functools
import inspect
import math
import threading
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime
from typing import Any, Literal, NoReturn, Protocol

from .. import _values as values
from .._client.client import Client
from .._errors import CallError, UsageError, log
from .._replay.operations import Step
from .._replay.variables import of_attempt
from .._wire.names import UNBEGUN_SOURCE
from . import databases, reports
from .emitter import Emitter
from .isolation import Isolation, Permits
from .lease import Lease
from .mistakes import Arguments
from .phases import Abortion, Event, Machine, Phase, patience
from .threads import Threads

_STATE_REMEDY = (
    "a step or a query has changed ctx.state, which no replay repeats: "
    "deploy a step that returns the value for the method to store, and run 'raftoral step retry'"
)
_LOSS_REMEDY = (
    "If the run has ended, or a call whose response was lost has recorded the outcome, nothing follows. "
    "Otherwise the attempt counts as lost, and its step is retried, fails or pauses. "
    "Check the run with 'raftoral workflow describe', and answer a paused step with 'raftoral step'"
)
# Any other attempt that still waits this long before its timeout is given back, while the server still takes it.
_RETURN_SECONDS = 1
_WITH_BODY = Phase.RUNNING, Phase.STOPPING, Phase.ABANDONED, Phase.ORPHANED
_REPORTED = Phase.ORPHANED, Phase.DONE
_DELIVERING = Phase.ABANDONED, Phase.HOLDING, Phase.REPORTING
_emitter_lock = threading.Lock()
_OWN_KEY_REMEDY = (
    "To continue this run, deploy a body that uses a key of its own and run 'raftoral step retry', "
    "or see to the effect yourself and run 'raftoral step complete'"
)


class Attempt:
    """One execution of a step."""

    def __init__(self, execution: "Execution") -> None:
        self._execution = execution

    def _key(self, step: Step) -> str:
        if (key := step.key) is None:
            self._lack_key(
                f"{step.id} has no key: only the first step of a name has one without an id",
                "Deploy ctx.options(id=item.id).step(...), and run 'raftoral step retry'",
            )
        return key

    def _lack_key(self, problem: str, remedy: str = _OWN_KEY_REMEDY) -> NoReturn:
        self._pause("UnknownKey", f"{problem}. {remedy}")

    def _pause(self, kind: str, message: str) -> NoReturn:
        """A bug must neither start a compensation nor skip one. So the step pauses, even if it catches the error."""
        self._execution.mistake = reports.pause(kind, message)
        raise UsageError(message)

    @property
    def key(self) -> str:
        """The idempotency key. It is the same for all attempts of the step, also after a repair.

        A step has it if it has the option `id`, or is the first of its name. Another step that reads it pauses.
        """
        return self._key(self._execution.step)

    @property
    def undone_key(self) -> str | None:
        """In a compensation, the key of the step that followed its `undo`. None: that step was never begun."""
        step = self._execution.step
        if step.compensation and step.compensation.is_unclear:
            self._lack_key(f"it is not known which step {step.id} undoes: put one undo directly before each ctx.step")
        return self._key(step.compensation.undone) if step.compensation and step.compensation.undone else None

    @property
    def number(self) -> int:
        """The attempt number, starting at 1."""
        return self._execution.task.attempt

    @property
    def name(self) -> str:
        """The name of the step."""
        return self._execution.step.name

    @property
    def workflow_id(self) -> str:
        """The id under which the run was started."""
        return self._execution.step.run.workflow_id

    @property
    def scheduled_time(self) -> datetime | None:
        """The time in UTC for which a schedule has started the run. None: no schedule has started it."""
        return self._execution.step.run.scheduled_time

    @property
    def is_aborted(self) -> bool:
        """Whether the attempt must stop. A long step in a thread should check this and raise. An async step is cancelled."""
        if self._execution.abortion:
            self._execution.knows_abortion = True
        return self._execution.knows_abortion

    def emit(self, value: object) -> None:
        """Adds a value to the run's stream, without waiting. Any thread may call it."""
        self._execution.emit(value)


# Wraps each attempt: `async def timed(attempt, call_next): return await call_next()`.
Middleware = Callable[[Attempt, Callable[[], Awaitable[Any]]], Awaitable[Any]]
current: contextvars.ContextVar[Attempt] = contextvars.ContextVar("attempt")


def attempt() -> Attempt:
    """The attempt in which the calling code runs."""
    try:
        return current.get()
    except LookupError:
        raise UsageError(
            "attempt() works only within a step: call this code through ctx.step. "
            "If a step has begun this thread, call attempt() in the step, and pass the result to the thread"
        ) from None


class Pool(Protocol):
    """What an attempt needs of the pool in which it runs."""

    client: Client
    threads: Threads
    permits: Permits
    middleware: Sequence[Middleware]
    # Unlike tracing, the user's middleware may act.
    has_user_middleware: bool
    finds_mistakes: bool
    finish: Callable[["Execution", reports.Completed], None]

    def report(self, workflow_id: str, error: BaseException) -> None: ...
    def report_pause(self, workflow_id: str, step_id: str, error: Exception) -> None: ...
    def free_thread(self, execution: "Execution") -> None: ...
    def vacate(self, execution: "Execution") -> None: ...
    def forget(self, execution: "Execution") -> None: ...


class Execution(Machine):
    step: Step
    # The first reason to stop, and when the report no longer waits for the body.
    abortion: Abortion | None = None
    abandon_at = math.inf
    # The body has seen the abortion, so its result may be incomplete.
    knows_abortion = False
    # When the body or a middleware began, and when the body returned in its thread. A busy event loop hears of both much later.
    began: float | None = None
    returned: float | None = None
    # How the body has ended.
    result: object = None
    error: BaseException | None = None
    # Why the step pauses whatever its body does next, as after reading a key that nobody knows.
    mistake: reports.Failed | None = None
    # What only this worker can tell the server. An abortion is no news, because the end of the lease has the same effect.
    news: Literal["result", "failure", "unused hand-out"] | None = None
    runner: asyncio.Task[None] | None = None
    # A task that is cancelled before its first turn never runs, and would report nothing.
    is_cancellable = False
    isolation: Isolation | None = None
    emitter: Emitter | None = None

    def __init__(self, pool: Pool, lease: Lease) -> None:
        self.pool, self.lease, self.task = pool, lease, lease.task
        self.loop = pool.client.channel.loop
        self.arrived = self.loop.time()

    def __str__(self) -> str:
        return f"attempt {self.task.attempt} of {self.task.activity_id} in {self.task.workflow_execution.workflow_id!r}"

    def refuse(self, error: BaseException) -> None:
        """Its step is not found. Another worker, or this one after a rollback, may have the right code."""
        if self.advance("refuse") == "report outcome":
            self.send(reports.of_refusal(self.lease, error))

    def admit(self) -> None:
        if self.advance("admit") == "check lease":
            self.check_lease()

    def check_lease(self) -> None:
        if self.lease.is_fresh(self.loop.time()) and self.advance("confirm") == "begin body":
            variables = of_attempt(self.step.run.rules, self.pool.client.channel.context, self.step.variables)
            self.runner = self.loop.create_task(self.run(), context=variables)

    async def run(self) -> None:
        # An eager task factory begins it within `create_task`. The factory is kept, because it may instrument the user's code.
        if not self.runner:
            await asyncio.sleep(0)
        self.is_cancellable = True
        try:
            # An abortion may precede the task's first turn.
            pause, event = await self.perform() if self.phase is Phase.RUNNING else (None, "throw")
            action = self.advance(event)
            if action == "report outcome":
                await self.report_outcome(pause)
            elif action == "forget":
                self.pool.forget(self)
            elif self.phase is Phase.HOLDING:
                self.news = "result"
            if self.emitter:
                await self.emitter.finish()
            if action == "report abortion":
                self.report_abortion()
        finally:
            # The task and the traceback refer to this object, and only the garbage collector would free such a cycle.
            self.runner = self.error = None
            self.pool.vacate(self)

    async def perform(self) -> tuple[reports.Failed | None, Event]:
        """Runs the middleware and the body. They may have acted in spite of a mistake, so that pauses the step."""
        current.set(attempt := Attempt(self))
        call: Callable[[], Awaitable[Any]] = self.call_body
        for wrapper in reversed(self.pool.middleware) if self.pool.middleware else ():
            call = functools.partial(wrapper, attempt, call)
        if self.pool.has_user_middleware:
            self.began = self.loop.time()
        arguments = Arguments(self.step) if self.pool.finds_mistakes else None
        try:
            if databases.is_django_loaded():
                self.isolation = Isolation(self.pool.threads, self.pool.permits, self.lease)
            self.result = await call()
        except (KeyboardInterrupt, SystemExit, GeneratorExit):
            raise
        except BaseException as error:  # noqa: BLE001
            self.error = error
        if self.isolation:
            await self.isolation.end()
        if self.mistake:
            self.news = "failure"
            return self.mistake, "doubt"
        if self.step.run.has_foreign_change():
            return reports.pause("ChangedState", _STATE_REMEDY), "doubt"
        if arguments and (change := arguments.change()):
            return reports.pause("ChangedArgument", change), "doubt"
        if self.error is not None:
            return None, "throw"
        return None, "doubt" if self.abortion and (self.knows_abortion or not self.lease.is_last()) else "return"

    def call_body(self) -> Awaitable[Any]:
        body, args, kwargs = self.step.call
        if self.step.needs_thread:
            return self.call_in_thread(functools.partial(body, *args, **kwargs))
        self.began = self.began or self.body_time()
        running: Awaitable[Any] = body(*args, **kwargs)
        return running

    async def call_in_thread(self, body: Callable[[], Any]) -> Any:
        def timed() -> Any:
            self.began = self.began or self.body_time()
            result = body()
            if not (self.pool.has_user_middleware or inspect.isawaitable(result)):
                self.returned = self.loop.time()
            return result

        result = await self.pool.threads.run(timed)
        if not inspect.isawaitable(result):
            return result
        self.pool.free_thread(self)
        # An eager task would begin in spite of an abortion.
        task = asyncio.Task(result) if inspect.iscoroutine(result) else asyncio.ensure_future(result)
        if self.abortion:
            task.cancel()
        result = await task
        self.knows_abortion |= self.abortion is not None
        return result

    async def report_outcome(self, pause: reports.Failed | None = None) -> None:
        error = self.error
        self.news = "failure" if pause or error is not None else "result"
        report: reports.Report
        if pause:
            report = pause
        elif error is None:
            report = await reports.of_result(self.lease, self.step, self.result)
        else:
            (log.error if isinstance(error, UsageError) else log.warning)("%s has failed", str(self), exc_info=error)
            report = await reports.of_error(self.lease, self.step, error)
        if self.emitter:
            await self.emitter.finish()
        self.send(report)

    def report_abortion(self) -> None:
        assert self.abortion
        if self.mistake:
            self.news = "failure"
        self.send(self.mistake or reports.of_abortion(self.abortion, self.lease.has_own_timeout))

    def send(self, report: reports.Report) -> None:
        # An abandoned attempt has a thread, which may be just about to begin.
        if self.began is None and self.phase is not Phase.ABANDONED and isinstance(report, reports.Failed):
            report.failure.source = UNBEGUN_SOURCE
            self.news = "unused hand-out"
        elif isinstance(report, reports.Failed) and self.abortion in (None, "timeout") and reports.exhausts(self.lease, report):
            error = self.error if isinstance(self.error, Exception) and not self.abortion else None
            error = error or (TimeoutError if self.abortion else RuntimeError)(report.failure.message)
            self.pool.report_pause(self.task.workflow_execution.workflow_id, self.task.activity_id, error)
        if isinstance(report, reports.Completed) and not self.emitter and not self.abortion:
            self.pool.finish(self, report)
        else:
            reports.Delivery(self.lease, report, self.delivered, self.emitter.sequence if self.emitter else 0).send()

    def delivered(self, report: reports.Report, error: CallError | None) -> None:
        is_result = isinstance(report, reports.Completed)
        if not is_result and (reason := reports.pause_reason(report)):
            self.pool.report(self.task.workflow_execution.workflow_id, UsageError(f"{self.task.activity_id} pauses: {reason}"))
        if error and self.phase is not Phase.DONE and (not self.abortion or is_result and self.abortion != "cancelled"):
            log.warning("the outcome of %s may not be recorded: %s. %s", str(self), error, _LOSS_REMEDY)
        action = self.advance("deliver")
        if action == "forget":
            self.pool.forget(self)
        elif action == "report outcome":
            self.pool.client.channel.spawn(self.report_outcome())
        elif action == "release slot":
            # Its body occupies a thread or the event loop, so the slot stays taken until it ends.
            self.news = None

    def give_up(self) -> None:
        if self.advance("give up") == "warn":
            log.error("the worker has stopped before the cluster confirmed the %s of %s. %s", self.news, str(self), _LOSS_REMEDY)

    def is_delivering(self) -> bool:
        has_ended = self.returned is not None and self.phase in (Phase.RUNNING, Phase.STOPPING)
        return has_ended or self.phase in _DELIVERING

    def emit(self, value: object) -> None:
        with _emitter_lock:
            if self.phase not in _WITH_BODY:
                return
            self.emitter = self.emitter or Emitter(self.lease, lambda: self.abortion is not None)
        self.emitter.add(values.to_json(value))

    def abort(self, reason: Abortion) -> None:
        if reason == "shutdown":
            self.lease.limit_upload()
        self.abortion = self.abortion or reason
        action = self.advance("abort")
        if action == "report abortion":
            self.report_abortion()
            self.pool.vacate(self)
        elif action == "stop body" and self.runner:
            self.knows_abortion |= not self.step.needs_thread
            if reason == "timeout" and self.step.is_in_saga:
                log.warning("%s has timed out, and its saga waits until its body ends: let a long body check is_aborted", str(self))
            if self.is_cancellable:
                self.runner.cancel()
        if self.phase is Phase.STOPPING:
            is_awaited = self.step.is_in_saga and not self.lease.is_void or reason == "shutdown" and self.abortion == "cancelled"
            self.abandon_at = min(self.abandon_at, self.loop.time() + patience(reason, is_awaited))

    def heard(self) -> None:
        """A heartbeat has ended."""
        if self.lease.is_cancelled:
            self.abort("cancelled")
        if self.lease.is_void or self.lease.is_reset:
            self.lease.limit_upload()
            self.abort("lost")
        self.check_lease()

    def tick(self, now: float, is_starved: bool) -> None:
        """A starved event loop cannot tell whether a lease has ended, unless the server says so."""
        if self.phase in _REPORTED:
            return
        if not self.is_delivering():
            self.check_timeout(now)
            silence = now - max(self.lease.confirmed, 0 if self.runner else self.arrived)
            if silence > self.lease.seconds and not is_starved and not self.lease.outlasts_silence(now):
                self.abort("silent")
            if self.loop.time() >= self.abandon_at and self.advance("abandon") == "report abortion":
                self.report_abortion()
        self.lease.renew(now, self.heard)

    def body_time(self) -> float:
        """The clock of the timeout. It stands still while other attempts hold all connections of Django."""
        return self.loop.time() - (self.isolation.permit.waited_seconds() if self.isolation else 0)

    def check_timeout(self, now: float) -> None:
        span = self.task.start_to_close_timeout
        waited, timeout = now - self.arrived, span.seconds + span.nanos / 1e9 or math.inf
        if waited <= max(timeout - _RETURN_SECONDS, timeout / 2):
            return
        if self.lease.has_own_timeout:
            if self.began is not None and self.body_time() - self.began > timeout:
                self.abort("timeout")
        elif waited > timeout + 0.1:
            self.abort("timeout")
        elif self.began is None and self.pool.client.limits.pauses_steps:
            self.abort("late")
