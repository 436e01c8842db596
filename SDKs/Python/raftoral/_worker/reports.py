"""Brings the outcome of an attempt to the server. A result that cannot get there pauses its step, which has acted."""

import asyncio
import math
from collections.abc import Callable
from typing import Any

from .. import _values as values
from .._client.client import Client
from .._errors import CallError, RetryLater, Unstorable, UsageError, log
from .._replay import results
from .._replay.operations import Step
from .._replay.raised import step_failure
from .._values import ending, new_failure, without_payloads
from .._wire import schema as pb
from .._wire.channel import PASSING_CODES
from .._wire.codec import ENCODED_MESSAGE, readable_text
from .._wire.messages import check_size, duration
from .._wire.names import BATCH_COUNT_MARK, PAUSE_SOURCE
from .._wire.pool import Method
from .._wire.uplink import SMALL_BYTE_COUNT_MAX
from .lease import Lease
from .phases import Abortion

Completed = pb.RespondActivityTaskCompletedRequest
Failed = pb.RespondActivityTaskFailedRequest
Cancelled = pb.RespondActivityTaskCanceledRequest
Report = Completed | Failed | Cancelled

# A report is given up once its call has failed so often while heartbeats succeeded. An outage explains 2: at its start and end.
REFUSAL_COUNT_MAX = 3
# A slow cluster gives these codes while it answers heartbeats from memory. So does a proxy that drops large requests, and so
# a large report is given up after this many calls, each of which is retried for the connection's `timeout`.
_BUSY_CODES = {"DEADLINE_EXCEEDED", "UNAVAILABLE", "RESOURCE_EXHAUSTED"}
BUSY_COUNT_MAX = 30
# The waits before a codec is asked again. It may depend on a service for its keys.
CODEC_RETRY_SECONDS = (0.1, 0.5, 2.5)
RESEND_SECONDS = 0.5
# While it retries a step, the server keeps only the beginning of a larger failure, and so loses the innermost frames.
RETRIED_FAILURE_BYTE_COUNT_MAX = 4 << 10
# The delay that a step names is cut to this, because it often comes from another service.
RETRY_DELAY_SECONDS_MAX = 86_400
_UPLOAD_ADVICE = "Check the store and its permissions. Keep the worker running: it retries, and has the only copy of the step's outcome."
_REASONS = {
    "lost": "the attempt has lost its lease",
    "silent": "the attempt has lost its lease",
    "timeout": "the attempt has timed out",
    "shutdown": "the worker has shut down",
    "late": "the worker could not begin the attempt in time",
}
_METHODS: dict[type[Report], Method[Any, Any]] = {
    Completed: pb.RespondActivityTaskCompleted,
    Failed: pb.RespondActivityTaskFailed,
    Cancelled: pb.RespondActivityTaskCanceled,
}


def pause(kind: str, message: str) -> Failed:
    """A failure that pauses the step, whatever its policy. It needs no codec, so its message has only the SDK's own words."""
    info = pb.ApplicationFailureInfo(type=kind, non_retryable=True)
    return Failed(failure=pb.Failure(message=message, source=PAUSE_SOURCE, application_failure_info=info))


def pause_reason(report: Report) -> str | None:
    return report.failure.message if isinstance(report, Failed) and report.failure.source == PAUSE_SOURCE else None


def exhausts(lease: Lease, report: Failed) -> bool:
    """Whether this failure uses up the attempts of a step that then pauses."""
    return lease.pauses_after_failure() and not report.failure.application_failure_info.non_retryable


def _told(lease: Lease, error: BaseException) -> str:
    """An error's message, for a report that does not pass the codec. The worker's log gets what that would hide."""
    if not lease.client.settings.codec or (readable := readable_text(error)) == str(error):
        return new_failure(error).message
    log.warning("%s in %r has met an error", lease.task.activity_id, lease.task.workflow_execution.workflow_id, exc_info=error)
    return f"{type(error).__name__}, which the worker's log shows" if readable == ENCODED_MESSAGE else readable


def _unstorable(lease: Lease, error: BaseException) -> Failed:
    return pause("UnstorableResult", f"the step has acted, but its result is not stored: {_told(lease, error)}")


def of_refusal(lease: Lease, error: BaseException) -> Failed:
    failure = without_payloads(new_failure(error))
    if lease.client.settings.codec:
        failure.message, failure.stack_trace = _told(lease, error), ""
    failure.application_failure_info.non_retryable = False
    return Failed(failure=failure)


def _of_misuse(lease: Lease, error: UsageError) -> Failed:
    """A step that misuses the SDK has a bug and no outcome, so nothing may compensate for it. A retry would not help either."""
    report = pause(UsageError.__name__, _told(lease, error))
    if not lease.client.settings.codec:
        report.failure.stack_trace = new_failure(error).stack_trace
    return report


def of_abortion(reason: Abortion, has_own_timeout: bool) -> Report:
    if reason == "cancelled":
        return Cancelled()
    if reason == "timeout" and has_own_timeout:
        info = pb.TimeoutFailureInfo(timeout_type=pb.TIMEOUT_TYPE_START_TO_CLOSE)
        return Failed(failure=pb.Failure(message=_REASONS[reason], timeout_failure_info=info))
    return Failed(failure=ending("Aborted", _REASONS[reason]))


def _shortened(lease: Lease, report: Failed, error: BaseException) -> Failed:
    without_payloads(report.failure).ClearField("stack_trace")
    report.failure.message += f" (its details are not stored: {_told(lease, error)})"
    return report


class _Overdue(UsageError):
    """Also pauses a step that has failed, because an outage must not change the details that its function gets."""


def _has_store(client: Client, step: Step) -> bool:
    """A run of format 1 keeps the cluster's limit, and has no references."""
    return client.settings.store is not None and step.run.rules.has_references


async def _upload(lease: Lease, report: Report) -> None:
    """Outlasts any outage of the store, while heartbeats keep the attempt."""

    def failed(problem: str) -> None:
        wait.advice, wait.is_failing = f"The upload has failed ({problem[:500]}). {_UPLOAD_ADVICE}", True

    with lease.waiting_for("the store of large values", f"The upload is slow. {_UPLOAD_ADVICE}") as wait:
        upload = lease.channel.spawn(lease.channel.transfers.offload(report, math.inf, on_retry=failed))
        try:
            while not (await asyncio.wait([upload], timeout=0.1))[0]:
                if lease.is_upload_overdue():
                    raise _Overdue("the attempt has ended before the store took the value: check the store and the worker's log")
            upload.result()
        finally:
            upload.cancel()


async def _encode(lease: Lease, step: Step, report: Report) -> None:
    client = lease.client
    for wait in (*CODEC_RETRY_SECONDS, None):
        try:
            if _has_store(client, step) and client.channel.transfers.is_large(report):
                await _upload(lease, report)
            if not client.settings.codec:
                return
            # A codec that fails may have changed its arguments.
            encoded = await client.channel.encode(type(report).FromString(report.SerializeToString()), step.run.rules.has_full_codec)
        except Exception as error:
            if wait is None or isinstance(error, UsageError):
                raise
            await asyncio.sleep(wait)
        else:
            report.ParseFromString(encoded.SerializeToString())
            return


async def of_result(lease: Lease, step: Step, result: object) -> Report:
    client, report = lease.client, Completed()
    packed, run = report.result, step.run
    try:
        # An adapter returns this for a body that has acted, and whose outcome it cannot record.
        if type(result) is Unstorable:
            raise result
        # Nobody reads the result of a compensation.
        result = None if step.compensation else result
        results.put(run.rules, result, packed.payloads.add(), step.hint, f"the result of {step.name}")
        if step.has_other_arguments:
            values.put(step.digest, packed.payloads.add())
        if client.settings.codec or client.settings.store:
            await _encode(lease, step, report)
            packed = report.result
        size = packed.ByteSize()
        if size > client.limits.payload_bytes or not run.room.take(size, client.limits.history_bytes):
            # An operator may have raised the limit.
            await client.learn_limits()
            check_size(packed, "the result", client.limits.payload_bytes)
            if not run.room.take(size, client.limits.history_bytes):
                raise UsageError(
                    f"the history has no room for {size} more bytes: raise its limit with "
                    "'raftoral namespace update --max-history-bytes', and store large results elsewhere"
                )
    except Exception as error:  # noqa: BLE001
        return _unstorable(lease, error)
    return report


def _shorten_tracebacks(failure: pb.Failure) -> None:
    """Keeps their innermost frames. The worker's log has all."""
    chain = [failure]
    while chain[-1].HasField("cause"):
        chain.append(chain[-1].cause)
    while failure.ByteSize() > RETRIED_FAILURE_BYTE_COUNT_MAX and (longest := max(chain, key=lambda one: len(one.stack_trace))).stack_trace:
        longest.stack_trace = "".join(longest.stack_trace.partition("\n  File ")[1:])[1:]


async def of_error(lease: Lease, step: Step, error: BaseException) -> Report:
    if isinstance(error, UsageError) and step.run.rules.pauses_on_misuse:
        return _of_misuse(lease, error)
    report = Failed(failure=step_failure(step, error, step.run.has_store))
    if isinstance(error, RetryLater):
        # To the server, 0 means no delay of its own.
        delay = duration(min(max(0.001, error.delay), RETRY_DELAY_SECONDS_MAX))
        report.failure.application_failure_info.MergeFrom(pb.ApplicationFailureInfo(next_retry_delay=delay))
    if not (lease.is_last() or report.failure.application_failure_info.non_retryable):
        _shorten_tracebacks(report.failure)
    try:
        if lease.client.settings.codec or lease.client.settings.store:
            await _encode(lease, step, report)
    except _Overdue as problem:
        return _unstorable(lease, problem)
    except Exception as problem:  # noqa: BLE001
        _shortened(lease, report, problem)
        try:
            return await lease.channel.encode(Failed.FromString(report.SerializeToString()), step.run.rules.has_full_codec)
        except Exception:  # noqa: BLE001
            report.failure.message = "the codec has failed, so only the worker's log has the message"
    return report


class Delivery:
    """Sends a report until the server has it or refuses it, however long an outage lasts. It needs no lease."""

    refusal_count = busy_count = 0
    is_substitute = False
    # Another thread has sent the report, too.
    is_duplicated = False

    def __init__(self, lease: Lease, report: Report, ended: Callable[[Report, CallError | None], None], batch_count: int = 0) -> None:
        self.lease, self.report, self.ended = lease, report, ended
        self.batch_count, self.heard = batch_count, lease.answered
        self.data = self.encoded()

    def encoded(self) -> bytes:
        report, client = self.report, self.lease.client
        report.task_token = self.lease.task.task_token
        report.namespace = client.settings.namespace
        has_batches = self.batch_count and isinstance(report, Completed)
        report.identity = f"{client.identity}{BATCH_COUNT_MARK}{self.batch_count}" if has_batches else client.identity
        return report.SerializeToString()

    def send(self) -> None:
        self.lease.channel.send(_METHODS[type(self.report)], self.data, self.answered)

    def send_anew(self) -> None:
        self.refusal_count = self.busy_count = 0
        self.send()

    def is_final(self, error: CallError) -> bool:
        return error.code == "NOT_FOUND" or self.lease.channel.is_closed

    def end(self, error: CallError | None) -> None:
        self.ended(self.report, None if error and self.is_duplicated and error.code == "NOT_FOUND" else error)

    def repeats(self, error: CallError, send: Callable[[], None], may_be_dropped: bool) -> bool:
        """Calls `send` later, unless the error counts as a refusal. `may_be_dropped`: a proxy may single this request out."""
        if self.lease.answered > self.heard:
            self.heard = self.lease.answered
            self.refusal_count += error.code not in _BUSY_CODES
            self.busy_count += may_be_dropped
        is_passing = error.code in PASSING_CODES or error.code == "UNAUTHENTICATED"
        if is_repeated := is_passing and self.refusal_count < REFUSAL_COUNT_MAX and self.busy_count < BUSY_COUNT_MAX:
            self.lease.channel.loop.call_later(RESEND_SECONDS, send)
        return is_repeated

    def answered(self, error: CallError | None, _: object) -> None:
        if not error or self.is_final(error):
            return self.end(error)
        if self.repeats(error, self.send, may_be_dropped=len(self.data) > SMALL_BYTE_COUNT_MAX):
            return None
        if self.is_substitute or isinstance(self.report, Cancelled):
            return self.end(error)
        self.report = _shortened(self.lease, self.report, error) if isinstance(self.report, Failed) else _unstorable(self.lease, error)
        self.is_substitute = True
        self.data = self.encoded()
        self.send_anew()
