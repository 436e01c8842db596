"""The lease of one attempt, which heartbeats renew."""

import math

from .._client.client import Client
from .._errors import CallError
from .._wire import schema as pb
from .._wire.names import OWN_TIMEOUT_ENTRY, PAUSE_ENTRY
from .heartbeats import Heartbeats

# For this long, attempts continue without a lease after a cluster has announced a planned switch.
SWITCH_SECONDS_MAX = 600


class Lease(Heartbeats):
    # When the upload of its outcome is given up.
    upload_until = math.inf

    def __init__(self, client: Client, task: pb.PollActivityTaskQueueResponse, sent: float, default_seconds: float) -> None:
        self.client, self.task = client, task
        # What the answers to heartbeats have asked for.
        self.is_cancelled = self.is_reset = False
        span = task.heartbeat_timeout
        Heartbeats.__init__(self, client.channel, span.seconds + span.nanos / 1e9 or default_seconds, sent)

    def heartbeat(self) -> bytes:
        return pb.RecordActivityTaskHeartbeatRequest(
            task_token=self.task.task_token, namespace=self.client.settings.namespace, identity=self.client.identity
        ).SerializeToString()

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

    def outlasts_silence(self, now: float) -> bool:
        """Whether the attempt may continue without answers, because neither a retry nor a compensation takes its place."""
        if self.is_last() and PAUSE_ENTRY in self.task.retry_policy.non_retryable_error_types and self.client.limits.pauses_steps:
            return True
        # The groups stop one after the other, so this attempt's group may have answered after the announcement.
        return self.channel.switch_announced > self.confirmed - self.seconds and now - self.confirmed < SWITCH_SECONDS_MAX
