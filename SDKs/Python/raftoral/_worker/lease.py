"""The lease of one attempt, which heartbeats renew."""

import functools
from collections.abc import Callable
from typing import Literal

from .._client.client import Client
from .._errors import CallError
from .._wire import schema as pb

Abort = Callable[[Literal["cancelled", "lost"]], None]


class Lease:
    is_renewing = False
    # The server has said that it no longer knows the attempt.
    is_void = False

    def __init__(self, client: Client, task: pb.PollActivityTaskQueueResponse, sent: float, default_seconds: float) -> None:
        self.client, self.task = client, task
        span = task.heartbeat_timeout
        self.seconds = span.seconds + span.nanos / 1e9 or default_seconds
        # The lease has begun no earlier than this.
        self.confirmed = sent

    def heartbeat(self) -> bytes:
        return pb.RecordActivityTaskHeartbeatRequest(
            task_token=self.task.task_token, namespace=self.client.settings.namespace, identity=self.client.identity
        ).SerializeToString()

    def renew_if_due(self, now: float, abort: Abort) -> None:
        if now - self.confirmed >= self.seconds / 3 and not self.is_renewing and not self.is_void:
            self.is_renewing = True
            renewed = functools.partial(self.renewed, now, abort)
            self.client.channel.send(pb.RecordActivityTaskHeartbeat, self.heartbeat(), renewed, self.seconds / 3, 0)

    def renewed(self, sent: float, abort: Abort, error: CallError | None, answer: pb.RecordActivityTaskHeartbeatResponse) -> None:
        self.is_renewing = False
        if error:
            self.is_void = error.code in ("NOT_FOUND", "INVALID_ARGUMENT")
        else:
            self.confirmed = max(self.confirmed, sent)
            if answer.cancel_requested:
                abort("cancelled")
        if self.is_void or not error and answer.activity_reset:
            abort("lost")
