"""Paces the uploads of a connection, so that a heartbeat or a ping never waits long behind their bytes.

Sockets, tunnels and routers take megabytes without delivering them, and nothing overtakes those. So the sender asks the peer
for receipts, and keeps only as much in flight as the peer has lately confirmed within a round trip and `QUEUE_SECONDS`.
"""

import collections

# A larger request is an upload. Smaller ones are sent at once.
SMALL_BYTE_COUNT_MAX = 1 << 10
# About this long, a small request waits behind uploads.
QUEUE_SECONDS = 0.25
# What may be in flight beside that, and in all.
FLIGHT_BYTE_COUNT_MIN, FLIGHT_BYTE_COUNT_MAX = 32 << 10, 32 << 20
_RECEIPTS_PER_FLIGHT = 4


class Uplink:
    def __init__(self) -> None:
        # The times and byte counts of the receipts that are due, and of those that have come lately.
        self.due: collections.deque[tuple[float, int]] = collections.deque()
        self.recent: collections.deque[tuple[float, int]] = collections.deque()
        self.flight_count = self.unasked_count = self.recent_count = 0
        # The shortest and the last wait for a receipt, in seconds.
        self.round_trip, self.delay = float("inf"), 0.0

    def allowance(self) -> int:
        return min(FLIGHT_BYTE_COUNT_MIN + self.recent_count, FLIGHT_BYTE_COUNT_MAX)

    def room(self, now: float) -> int:
        """The bytes that may be sent in one piece."""
        while self.recent and now - self.recent[0][0] > self.round_trip + QUEUE_SECONDS:
            self.recent_count -= self.recent.popleft()[1]
        return self.allowance() // _RECEIPTS_PER_FLIGHT if self.flight_count < self.allowance() else 0

    def spend(self, byte_count: int, now: float) -> bool:
        """Returns whether the caller has to ask for a receipt."""
        self.flight_count += byte_count
        self.unasked_count += byte_count
        if self.unasked_count < self.allowance() // _RECEIPTS_PER_FLIGHT:
            return False
        self.due.append((now, self.unasked_count))
        self.unasked_count = 0
        return True

    def confirm(self, now: float) -> None:
        asked, byte_count = self.due.popleft()
        self.delay = now - asked
        self.round_trip = min(self.round_trip, self.delay)
        self.flight_count -= byte_count
        self.recent_count += byte_count
        self.recent.append((now, byte_count))
