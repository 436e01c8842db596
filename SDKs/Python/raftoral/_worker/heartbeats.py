"""The heartbeats of one attempt. One that gets no answer is sent again through the next node, and any answer counts."""

from collections.abc import Callable

from .._errors import CallError
from .._wire import schema as pb
from .._wire.channel import Channel

# A node has a sixth of the lease for its answer, and at least this time.
_ANSWER_SECONDS_MIN = 0.5
# A longer tick counts as this, because a blocked event loop says nothing about the node.
_TICK_SECONDS_MAX = 0.2


class Heartbeats:
    # The server has said that it no longer knows the attempt.
    is_void = False
    # When the newest heartbeat was sent, while it is open.
    sent: float | None = None
    waited = ticked = 0.0
    turn = 0

    def __init__(self, channel: Channel, seconds: float, confirmed: float, request: bytes = b"") -> None:
        self.channel, self.seconds, self.request = channel, seconds, request
        # The lease has begun no earlier than `confirmed`. `answered` also counts the heartbeats that found it void.
        self.confirmed = self.answered = confirmed

    def heartbeat(self) -> bytes:
        return self.request

    def renew_if_due(self, now: float, share: float = 1 / 3, then: Callable[[], None] = lambda: None) -> None:
        """Calls `then` when the heartbeat has ended."""
        if now - self.answered < self.seconds * share:
            return
        if self.sent is not None:
            self.waited += min(now - self.ticked, _TICK_SECONDS_MAX)
            self.ticked = now
            if self.waited < max(self.seconds / 6, _ANSWER_SECONDS_MIN):
                return
            self.channel.leave(self.turn)
        self.sent, self.ticked, self.waited = now, now, 0

        def renewed(error: CallError | None, answer: pb.RecordActivityTaskHeartbeatResponse) -> None:
            self.renewed(now, error, answer)
            then()

        self.channel.send(pb.RecordActivityTaskHeartbeat, self.heartbeat(), renewed, self.seconds * 2 / 3, 0, is_paced=False)
        self.turn = self.channel.turn

    def renewed(self, sent: float, error: CallError | None, answer: pb.RecordActivityTaskHeartbeatResponse) -> None:
        if sent == self.sent:
            self.sent = None
        if not error:
            self.confirmed = max(self.confirmed, sent)
        if sent > self.answered and (not error or error.code in ("NOT_FOUND", "INVALID_ARGUMENT")):
            self.answered, self.is_void = sent, error is not None
