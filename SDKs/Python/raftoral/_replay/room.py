"""Keeps the results of steps within the size that a history may have. The server terminates a run beyond it."""

# Results may fill a history up to this part of its limit.
RESULT_SHARE_MAX = 0.99
# What the events around a result add to it.
_EVENT_BYTE_COUNT = 1_000


class Room:
    """All copies of a run in one worker share it."""

    # The size of the history, with the results that are on their way there.
    byte_count = 0
    largest_byte_count = 0

    def learn(self, history_byte_count: int, is_exact: bool) -> None:
        """The size is exact if no result can be on its way."""
        self.byte_count = history_byte_count if is_exact else max(self.byte_count, history_byte_count)

    def take(self, byte_count: int, history_byte_count_max: int) -> bool:
        """Sets room aside for a result, unless that would overrun the history."""
        # A small result fits into what was left when its step was scheduled.
        if byte_count <= _EVENT_BYTE_COUNT:
            return True
        self.largest_byte_count = max(self.largest_byte_count, byte_count)
        if self.byte_count + byte_count > RESULT_SHARE_MAX * history_byte_count_max:
            return False
        self.byte_count += byte_count + _EVENT_BYTE_COUNT
        return True
