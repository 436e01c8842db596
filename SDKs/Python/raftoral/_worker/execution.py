"""One attempt: it runs the body, renews the lease, and reports the outcome."""

import asyncio
import functools
import inspect
import threading
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Literal

from .._errors import CallError, UsageError, log
from .._replay.operations import Step
from .._wire import values
from .._wire.failures import Failure, ending, new_failure
from .._wire.messages import Message, Method, enum_value, method
from .attempt import Attempt, current
from .emitter import Emitter

if TYPE_CHECKING:
    from .steps import Steps

_COMPLETED, _FAILED, _CANCELLED = (method(f"RespondActivityTask{name}") for name in ("Completed", "Failed", "Canceled"))
_HEARTBEAT = method("RecordActivityTaskHeartbeat")
_START_TO_CLOSE = enum_value("TIMEOUT_TYPE_START_TO_CLOSE")
_REASONS = {
    "lost": "the attempt has lost its lease",
    "timeout": "the attempt has timed out",
    "shutdown": "the worker has shut down",
    "late": "the worker could not begin the attempt within its timeout",
}
# The server does not count an attempt whose failure has this source.
_UNBEGUN_SOURCE = "raftoral/not-begun"
# An attempt that still waits this long before its timeout is given back, while the server still takes it.
_RETURN_SECONDS = 1
Abortion = Literal["cancelled", "lost", "timeout", "shutdown", "late"]
_emitter_lock = threading.Lock()


class Execution:
    step: Step
    abortion: Abortion | None = None
    runner: asyncio.Task[None] | None = None
    emitter: Emitter | None = None
    is_in_body = is_renewing = is_lost = is_reported = False
    # Whether the body or a middleware may have begun.
    has_begun = False

    def __init__(self, steps: "Steps", task: Message, sent: float) -> None:
        self.steps, self.worker, self.task, self.step_id = steps, steps.worker, task, task.activity_id
        self.lease = task.heartbeat_timeout.seconds + task.heartbeat_timeout.nanos / 1e9 or self.worker.lease
        # The lease has begun no earlier than `confirmed`.
        self.confirmed, self.arrived = sent, self.worker.loop.time()

    def request(self, how: Method, **fields: Any) -> Message:
        return how.request(task_token=self.task.task_token, **self.worker.sender, **fields)

    def found(self, step: Step | BaseException) -> None:
        if self.is_reported:
            return None
        if isinstance(step, Step):
            self.step = step
            return self.steps.enqueue(self)
        # Another worker, or this one after a rollback, may have the right code.
        failure = new_failure(step)
        failure.application_failure_info.non_retryable = False
        self.report(_FAILED, self.request(_FAILED, failure=failure))

    def begin(self) -> None:
        self.runner = self.worker.loop.create_task(self.run(), context=self.worker.channel.context.copy())

    async def run(self) -> None:
        try:
            how, request = await self.outcome()
            if self.emitter:
                await self.emitter.finish()
            if self.worker.client.settings.codec:
                await self.worker.channel.encode(request)
            if how is _COMPLETED:
                values.check_size(request.result, "the result", self.worker.client.limits.payload_bytes)
        except Exception as error:  # noqa: BLE001
            how, request = self.failure(error)
            # They have not passed the codec.
            request.failure.ClearField("cause")
            request.failure.application_failure_info.ClearField("details")
        finally:
            self.runner = None
            self.steps.running_count -= 1
        self.report(how, request)
        self.steps.begin_waiting()

    async def outcome(self) -> tuple[Method, Message]:
        # A task that has been under way for long may belong to another worker by now.
        while not self.abortion and self.worker.loop.time() - self.confirmed > self.lease * 2 / 3:
            await asyncio.sleep(0.02)
        current.set(attempt := Attempt(self))
        call: Callable[[], Awaitable[Any]] = self.call_body
        for wrapper in reversed(self.steps.middleware):
            call = functools.partial(wrapper, attempt, call)
        try:
            if self.abortion:
                raise asyncio.CancelledError
            self.is_in_body = True
            self.has_begun = self.worker.has_middleware
            result, request = await call(), self.request(_COMPLETED)
        except (KeyboardInterrupt, SystemExit, GeneratorExit):
            raise
        except BaseException as error:  # noqa: BLE001
            return self.aborted(self.abortion) if self.abortion else self.failure(error)
        finally:
            self.is_in_body = False
        # Nobody reads the result of a compensation.
        values.put(None if self.step.compensation else result, request.result.payloads.add())
        return _COMPLETED, request

    def call_body(self) -> Awaitable[Any]:
        body, args, kwargs = self.step.call
        call: Callable[[], Awaitable[Any]] = functools.partial(body, *args, **kwargs)
        if not inspect.iscoroutinefunction(body):
            return self.call_in_thread(call)
        self.note_begin()
        return call()

    def note_begin(self) -> None:
        self.has_begun = True

    async def call_in_thread(self, body: Callable[[], Any]) -> Any:
        result = await self.steps.threads.run(body, self.note_begin)
        if not inspect.isawaitable(result):
            return result
        task = asyncio.ensure_future(result)
        if self.abortion:
            task.cancel()
        return await task

    def failure(self, error: BaseException) -> tuple[Method, Message]:
        write = log.error if isinstance(error, UsageError) else log.warning
        write("attempt %d of %s in %r has failed", self.task.attempt, self.step_id, self.step.run.workflow_id, exc_info=error)
        return _FAILED, self.request(_FAILED, failure=new_failure(error))

    def aborted(self, reason: Abortion) -> tuple[Method, Message]:
        if reason == "cancelled":
            return _CANCELLED, self.request(_CANCELLED)
        if reason == "timeout" and self.has_begun and self.step.is_bound:
            # The server has left this timeout to the worker.
            failure = Failure(message=_REASONS[reason], timeout_failure_info={"timeout_type": _START_TO_CLOSE})
            return _FAILED, self.request(_FAILED, failure=failure)
        return _FAILED, self.request(_FAILED, failure=ending("Aborted", _REASONS[reason]))

    def report(self, how: Method, request: Message) -> None:
        self.is_reported = True
        if how is _FAILED and not self.has_begun:
            request.failure.source = _UNBEGUN_SOURCE
        self.worker.channel.send(how, request.SerializeToString(), self.reported)

    def reported(self, error: CallError | None, _: Message) -> None:
        self.steps.forget(self)
        if error and not self.abortion:
            log.warning(
                "the outcome of %s in %r may not be recorded: %s", self.step_id, self.task.workflow_execution.workflow_id, error
            )

    def emit(self, value: object) -> None:
        with _emitter_lock:
            self.emitter = self.emitter or Emitter(self)
        self.emitter.add(values.to_json(value))

    def abort(self, reason: Abortion) -> None:
        if not self.abortion:
            self.abortion = reason
            if self.runner and self.is_in_body:
                self.runner.cancel()
            elif not self.runner and not self.is_reported:
                # Its slot or its history may come only after the worker has gone.
                self.steps.dequeue(self)
                self.report(*self.aborted(reason))

    def tick(self, now: float) -> None:
        timeout = self.task.start_to_close_timeout.ToNanoseconds() / 1e9 or float("inf")
        if now - self.arrived > timeout + 0.1:
            self.abort("timeout")
        is_late = not self.has_begun and now - self.arrived > max(timeout - _RETURN_SECONDS, timeout / 2)
        if is_late and self.worker.client.limits.pauses_steps:
            self.abort("late")
        if now - max(self.confirmed, 0 if self.is_in_body else self.arrived) > self.lease:
            self.abort("lost")
        if now - self.confirmed >= self.lease / 3 and not self.is_renewing and not self.is_lost:
            self.is_renewing = True
            data = self.request(_HEARTBEAT).SerializeToString()
            self.worker.channel.send(_HEARTBEAT, data, functools.partial(self.renewed, now), self.lease / 3, 0)

    def renewed(self, sent: float, error: CallError | None, answer: Message) -> None:
        self.is_renewing = False
        if error:
            self.is_lost = error.code in ("NOT_FOUND", "INVALID_ARGUMENT")
        else:
            self.confirmed = max(self.confirmed, sent)
            if answer.cancel_requested:
                self.abort("cancelled")
        if self.is_lost or answer and answer.activity_reset:
            self.abort("lost")
