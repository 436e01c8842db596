"""The lease of one attempt, which heartbeats renew."""

import contextlib
import dataclasses
import math
from collections.abc import Callable, Iterator

from .._client.client import Client
from .._errors import CallError
from .._wire import schema as pb
from .._wire.names import OWN_TIMEOUT_ENTRY, PAUSE_ENTRY, WORKER_WAIT_ENCODING
from .heartbeats import Heartbeats

# For this long, attempts continue without a lease after a cluster has announced a planned switch.
SWITCH_SECONDS_MAX = 600
# Heartbeats do not mention a shorter wait of the worker.
_WAIT_SECONDS_MIN = 1
# After such a wait the run is stuck: if nothing has failed, and after an error.
WAIT_SECONDS_MAX, FAILING_SECONDS_MAX = 60, 5
_ADVICE_LENGTH_MAX = 1_000


@dataclasses.dataclass
class WorkerWait:
    """What the worker itself waits for, while it keeps an attempt. `advice` is for the operator, and passes no codec."""

    subject: str
    advice: str
    since: float
    is_failing: bool = False

    def details(self, now: float) -> pb.Payloads | None:
        if (waited := now - self.since) < _WAIT_SECONDS_MIN:
            return None
        metadata = {"encoding": WORKER_WAIT_ENCODING.encode(), "subject": self.subject.encode()}
        if waited >= (FAILING_SECONDS_MAX if self.is_failing else WAIT_SECONDS_MAX):
            metadata["stuck"] = b"true"
        return pb.Payloads(payloads=[pb.Payload(metadata=metadata, data=self.advice[:_ADVICE_LENGTH_MAX].encode(errors="backslashreplace"))])


class Lease(Heartbeats):
    # When the upload of its outcome is given up.
    upload_until = math.inf
    wait: WorkerWait | None = None
    # What heartbeats say of that wait, and whether the next one is due at once.
    details: pb.Payloads | None = None
    has_news = False

    def __init__(self, client: Client, task: pb.PollActivityTaskQueueResponse, sent: float, default_seconds: float) -> None:
        self.client, self.task = client, task
        # What the answers to heartbeats have asked for.
        self.is_cancelled = self.is_reset = False
        span = task.heartbeat_timeout
        Heartbeats.__init__(self, client.channel, span.seconds + span.nanos / 1e9 or default_seconds, sent)

    def heartbeat(self) -> bytes:
        return pb.RecordActivityTaskHeartbeatRequest(
            task_token=self.task.task_token, namespace=self.client.settings.namespace, identity=self.client.identity, details=self.details
        ).SerializeToString()

    @contextlib.contextmanager
    def waiting_for(self, subject: str, advice: str) -> Iterator[WorkerWait]:
        self.wait = WorkerWait(subject, advice, self.channel.loop.time())
        try:
            yield self.wait
        finally:
            self.wait = None

    def review_wait(self, now: float) -> bool:
        """Returns whether its heartbeat has changed."""
        details = self.wait.details(now) if self.wait and self.client.limits.takes_worker_waits else None
        if details == self.details:
            return False
        self.details, self.has_news = details, details is not None
        return True

    def renew(self, now: float, then: Callable[[], None]) -> None:
        self.renew_if_due(now, 0 if self.has_news else 1 / 3, then)
        if self.sent == now:
            self.has_news = False

    def renewed(self, sent: float, error: CallError | None, answer: pb.RecordActivityTaskHeartbeatResponse) -> None:
        super().renewed(sent, error, answer)
        if not error:
            self.is_cancelled |= answer.cancel_requested
            self.is_reset |= answer.activity_reset

    def is_fresh(self, now: float) -> bool:
        return now - self.confirmed <= self.seconds * 2 / 3

    @property
    def has_own_timeout(self) -> bool:
        """Then only the body counts, and neither a wait before it nor the upload after it."""
        return OWN_TIMEOUT_ENTRY in self.task.retry_policy.non_retryable_error_types

    def limit_upload(self) -> None:
        """A stopping worker waits for `timeout`. The second half is for the pause, without which the body would run again."""
        self.upload_until = min(self.upload_until, self.channel.loop.time() + self.client.settings.timeout / 2)

    def is_upload_overdue(self) -> bool:
        return self.channel.loop.time() > self.upload_until

    def is_last(self) -> bool:
        """An operator's retry grants all attempts again, and their numbers continue."""
        count = self.task.retry_policy.maximum_attempts
        return count > 0 and self.task.attempt % count == 0

    def pauses_after_failure(self) -> bool:
        return self.is_last() and PAUSE_ENTRY in self.task.retry_policy.non_retryable_error_types and self.client.limits.pauses_steps

    def outlasts_silence(self, now: float) -> bool:
        """Whether the attempt may continue without answers, because neither a retry nor a compensation takes its place."""
        if self.pauses_after_failure():
            return True
        # The groups stop one after the other, so this attempt's group may have answered after the announcement.
        return self.channel.switch_announced > self.confirmed - self.seconds and now - self.confirmed < SWITCH_SECONDS_MAX
