"""One attempt: it runs the body within its timeout and its lease, and reports the outcome."""

import asyncio
import functools
import inspect
import math
import threading
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Literal, Protocol

from .._client.client import Client
from .._errors import CallError, UsageError, log
from .._replay.operations import Step
from .._wire import schema as pb
from .._wire import values
from .._wire.failures import ending, new_failure
from .._wire.names import OWN_TIMEOUT_ENTRY, UNBEGUN_SOURCE
from . import reports
from .attempt import Attempt, Middleware, current
from .emitter import Emitter
from .lease import Lease
from .threads import Threads

_REASONS = {
    "lost": "the attempt has lost its lease",
    "timeout": "the attempt has timed out",
    "shutdown": "the worker has shut down",
    "late": "the worker could not begin the attempt in time",
}
_STATE_REMEDY = (
    "a step or a query has changed ctx.state, which no replay repeats: "
    "deploy a step that returns the value for the method to store, and run 'raftoral step retry'"
)
_LOSS_REMEDY = (
    "If the run has ended, as by a termination, nothing follows. "
    "Otherwise the attempt counts as lost, and its step is retried, fails or pauses. "
    "Check the run with 'raftoral workflow describe', and answer a paused step with 'raftoral step'"
)
# Any other attempt that still waits this long before its timeout is given back, while the server still takes it.
_RETURN_SECONDS = 1
# A thread cannot be stopped. After the grace of a shutdown, its attempt is reported without it this much later.
ABORT_SECONDS = 1
Abortion = Literal["cancelled", "lost", "timeout", "shutdown", "late"]
_emitter_lock = threading.Lock()


class Pool(Protocol):
    """What an attempt needs of the pool in which it runs."""

    client: Client
    threads: Threads
    middleware: Sequence[Middleware]
    # Unlike tracing, the user's middleware may act.
    has_user_middleware: bool
    finish: Callable[["Execution", reports.Completed], None]

    def report(self, workflow_id: str, error: BaseException) -> None: ...
    def free_thread(self, execution: "Execution") -> None: ...
    def vacate(self, execution: "Execution") -> None: ...
    def forget(self, execution: "Execution") -> None: ...


class Execution:
    step: Step
    # What only this worker can tell the server. An abortion is no news, because the end of the lease has the same effect.
    news: Literal["result", "failure", "unused hand-out"] | None = None
    abandon_at = upload_until = math.inf
    # Then a late result may be that of half the work.
    knows_abortion = False
    is_given_up = False

    def __init__(self, pool: Pool, lease: Lease) -> None:
        self.pool, self.lease, self.task = pool, lease, lease.task
        self.loop = pool.client.channel.loop
        self.arrived = self.loop.time()
        self.abortion: Abortion | None = None
        self.runner: asyncio.Task[None] | None = None
        self.emitter: Emitter | None = None
        # Why the step pauses, if it has read a key that nobody knows.
        self.unknown_key: UsageError | None = None
        # When the body or a middleware began.
        self.began: float | None = None
        self.is_in_body = self.has_returned = self.is_reported = self.is_delivered = False

    def __str__(self) -> str:
        return f"attempt {self.task.attempt} of {self.task.activity_id} in {self.task.workflow_execution.workflow_id!r}"

    @functools.cached_property
    def has_own_timeout(self) -> bool:
        """Then only the body counts, and neither a wait before it nor the upload after it."""
        return OWN_TIMEOUT_ENTRY in self.task.retry_policy.non_retryable_error_types

    def give_back(self, error: BaseException) -> None:
        """Another worker, or this one after a rollback, may have the right code."""
        failure = reports.without_payloads(new_failure(error))
        failure.application_failure_info.non_retryable = False
        self.report(reports.Failed(failure=failure))

    def begin(self) -> None:
        self.runner = self.loop.create_task(self.run(), context=self.step.context_over(self.pool.client.channel.context))

    async def run(self) -> None:
        try:
            report = await self.outcome()
            if self.emitter:
                await self.emitter.finish()
            if self.is_reported and isinstance(report, reports.Completed):
                # The first report may have paused the step, and a late result answers that pause.
                while not self.is_delivered:
                    await asyncio.sleep(0.1)
                self.is_reported = self.is_delivered = False
            self.report(report)
        finally:
            self.runner = None
            self.pool.vacate(self)
            if self.is_delivered or not self.is_reported:
                self.pool.forget(self)

    async def outcome(self) -> reports.Report:
        # A task that has been under way for long may belong to another worker by now.
        while not self.abortion and self.loop.time() - self.lease.confirmed > self.lease.seconds * 2 / 3:
            await asyncio.sleep(0.02)
        self.obey_server()
        if self.abortion:
            return self.aborted(self.abortion)
        current.set(attempt := Attempt(self))
        call: Callable[[], Awaitable[Any]] = self.call_body
        for wrapper in reversed(self.pool.middleware) if self.pool.middleware else ():
            call = functools.partial(wrapper, attempt, call)
        if self.pool.has_user_middleware:
            self.began = self.loop.time()
        self.is_in_body = True
        result, error = None, None
        try:
            result = await self.pool.threads.queries.around(call)
        except (KeyboardInterrupt, SystemExit, GeneratorExit):
            raise
        except BaseException as raised:  # noqa: BLE001
            error = raised
        self.is_in_body = False
        self.has_returned = True
        if self.unknown_key:
            self.news = "failure"
            return reports.pause("UnknownKey", str(self.unknown_key))
        if self.step.run.has_foreign_change():
            self.news = "failure"
            return reports.pause("ChangedState", _STATE_REMEDY)
        if self.abortion and (error is not None or self.is_reported and (self.knows_abortion or not self.lease.is_last())):
            return self.aborted(self.abortion)
        self.news = "result" if error is None else "failure"
        if error is None:
            return await reports.of_result(self.pool.client, self.step, result, self.is_upload_overdue)
        (log.error if isinstance(error, UsageError) else log.warning)("%s has failed", str(self), exc_info=error)
        return await reports.of_error(self.pool.client, self.step, error, self.is_upload_overdue, self.lease.is_last())

    def is_upload_overdue(self) -> bool:
        if self.lease.is_void or self.lease.is_reset:
            self.limit_upload()
        return self.loop.time() > self.upload_until

    def limit_upload(self) -> None:
        """A stopping worker waits for `timeout`. The second half is for the pause, without which the body would run again."""
        self.upload_until = min(self.upload_until, self.loop.time() + self.pool.client.settings.timeout / 2)

    def call_body(self) -> Awaitable[Any]:
        body, args, kwargs = self.step.call
        if self.step.needs_thread:
            return self.call_in_thread(functools.partial(body, *args, **kwargs))
        self.began = self.began or self.loop.time()
        running: Awaitable[Any] = body(*args, **kwargs)
        return running

    async def call_in_thread(self, body: Callable[[], Any]) -> Any:
        def timed() -> Any:
            # Beside busy threads, the event loop hears of the start and the end much later.
            self.began = self.began or self.loop.time()
            result = body()
            self.has_returned = not (self.pool.has_user_middleware or inspect.isawaitable(result))
            return result

        result = await self.pool.threads.run(timed)
        if not inspect.isawaitable(result):
            return result
        self.pool.free_thread(self)
        task = asyncio.ensure_future(result)
        if self.abortion:
            task.cancel()
        result = await task
        self.knows_abortion |= self.abortion is not None
        return result

    def aborted(self, reason: Abortion) -> reports.Report:
        if reason == "cancelled":
            return reports.Cancelled()
        if reason == "timeout" and self.has_own_timeout:
            info = pb.TimeoutFailureInfo(timeout_type=pb.TIMEOUT_TYPE_START_TO_CLOSE)
            return reports.Failed(failure=pb.Failure(message=_REASONS[reason], timeout_failure_info=info))
        return reports.Failed(failure=ending("Aborted", _REASONS[reason]))

    def report(self, report: reports.Report) -> None:
        """Only the first report counts."""
        if self.is_reported:
            return
        self.is_reported = True
        # An attempt that is abandoned has a thread, which may be just about to begin.
        if self.began is None and not self.is_in_body and isinstance(report, reports.Failed):
            report.failure.source = UNBEGUN_SOURCE
            self.news = "unused hand-out"
        if isinstance(report, reports.Completed) and not self.emitter and not self.abortion:
            self.pool.finish(self, report)
        else:
            reports.Delivery(self.lease, report, self.delivered, self.emitter.sequence if self.emitter else 0).send()

    def delivered(self, report: reports.Report, error: CallError | None) -> None:
        self.is_delivered = True
        if not self.runner:
            self.pool.forget(self)
        is_result = isinstance(report, reports.Completed)
        if not is_result and (reason := reports.pause_reason(report)):
            self.pool.report(self.task.workflow_execution.workflow_id, UsageError(f"{self.task.activity_id} pauses: {reason}"))
        if error and not self.is_given_up and (not self.abortion or is_result and self.abortion != "cancelled"):
            log.warning("the outcome of %s may not be recorded: %s. %s", str(self), error, _LOSS_REMEDY)

    def give_up(self) -> None:
        self.is_given_up = True
        log.error("the worker has stopped before the cluster confirmed the %s of %s. %s", self.news, str(self), _LOSS_REMEDY)

    def emit(self, value: object) -> None:
        with _emitter_lock:
            if not self.is_in_body:
                return
            self.emitter = self.emitter or Emitter(self.lease, lambda: self.abortion is not None, self.is_upload_overdue)
        self.emitter.add(values.to_json(value))

    def abort(self, reason: Abortion) -> None:
        if reason == "shutdown":
            self.limit_upload()
        # A cancelled or bound body may still act, so a compensation has to wait for its end or for its lease.
        if reason == "shutdown" and self.is_in_body and not self.step.is_in_saga and self.abortion != "cancelled":
            self.abandon_at = min(self.abandon_at, self.loop.time() + ABORT_SECONDS)
        if self.abortion:
            return
        self.abortion = reason
        if self.runner and self.is_in_body:
            self.knows_abortion |= not self.step.needs_thread
            self.runner.cancel()
        elif not self.runner and not self.is_reported:
            # Its slot or its history may come only after the worker has gone.
            self.report(self.aborted(reason))
            self.pool.vacate(self)

    def obey_server(self) -> None:
        if self.lease.is_cancelled:
            self.abort("cancelled")
        elif self.lease.is_void or self.lease.is_reset:
            self.abort("lost")

    def tick(self, now: float, is_starved: bool) -> None:
        """A starved event loop cannot tell whether a lease has ended, unless the server says so."""
        if self.is_delivered:
            return
        self.obey_server()
        if not self.has_returned and not self.is_reported:
            self.check_timeout(now)
            silence = now - max(self.lease.confirmed, 0 if self.is_in_body else self.arrived)
            if silence > self.lease.seconds and not is_starved and not self.lease.outlasts_silence(now):
                self.abort("lost")
            if now > self.abandon_at:
                self.report(self.aborted("shutdown"))
        self.lease.renew_if_due(now)

    def check_timeout(self, now: float) -> None:
        span = self.task.start_to_close_timeout
        waited, timeout = now - self.arrived, span.seconds + span.nanos / 1e9 or math.inf
        if waited <= max(timeout - _RETURN_SECONDS, timeout / 2):
            return
        if self.has_own_timeout:
            if self.began is not None and now - self.began > timeout:
                self.abort("timeout")
                if not self.step.is_in_saga:
                    self.report(self.aborted("timeout"))
        elif waited > timeout + 0.1:
            self.abort("timeout")
        elif self.began is None and self.pool.client.limits.pauses_steps:
            self.abort("late")
