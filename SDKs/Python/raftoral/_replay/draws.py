"""The numbers from which `ctx.uuid` and `ctx.random` derive their values.

One counter numbers all draws, in each history format, so a run that starts again draws the same values. A marker records the
position and the kind of each number. A replay finds it by these, so a draw that new code adds or removes shifts no other.
"""

import dataclasses
from typing import Any, Literal

from .state import RunState, changed

_CALLS = {"u": "ctx.uuid()", "r": "ctx.random()"}


@dataclasses.dataclass
class _Record:
    """The draws of one kind at one position."""

    event_id: int
    numbers: list[int] = dataclasses.field(default_factory=list)
    drawn_count: int = 0


class Draws:
    def __init__(self) -> None:
        self.last_number = 0
        self.records: dict[tuple[str, str], _Record] = {}
        # The kinds that a replay has drawn at a position without a record.
        self.added_kinds: set[str] = set()
        # Each has a position, the first number, and the kinds of consecutive draws.
        self.unsent: list[tuple[str, int, list[str]]] = []
        # The records at which the latest code no longer draws. It may have moved such a call, and used another value since.
        self.dropped: set[tuple[str, str]] = set()
        self.is_dropped_unsent = False

    def learn(self, seen: dict[str, Any], event_id: int) -> None:
        if "dropped" in seen:
            self.dropped = {(position, kind) for position, kind in seen["dropped"]}
        for position, first, kinds in seen.get("draws", ()):
            for number, kind in enumerate(kinds, first):
                self.records.setdefault((position, kind), _Record(event_id)).numbers.append(number)
                self.last_number = max(self.last_number, number)

    def next(self, run: RunState, kind: Literal["u", "r"]) -> int:
        position = run.position
        if record := self.records.get((position, kind)):
            record.drawn_count += 1
            if (position, kind) in self.dropped:
                self.added_kinds.add(kind)
            if record.drawn_count <= len(record.numbers):
                return record.numbers[record.drawn_count - 1]
        elif run.is_replaying:
            self.added_kinds.add(kind)
        self.last_number += 1
        if run.rules.records_seen:
            if not self.unsent or self.unsent[-1][0] != position:
                self.unsent.append((position, self.last_number, []))
            self.unsent[-1][2].append(kind)
        return self.last_number

    def write_unsent(self, seen: dict[str, Any]) -> None:
        if self.unsent:
            seen["draws"] = [[position, first, "".join(kinds)] for position, first, kinds in self.unsent]
            self.unsent.clear()
        if self.is_dropped_unsent:
            seen["dropped"] = sorted(self.dropped)
            self.is_dropped_unsent = False

    def check(self) -> None:
        """Ends a replay. Raises `Mismatch` if a call may have got another value than before."""
        for (position, kind), record in self.records.items():
            call, count = _CALLS[kind], len(record.numbers)
            if record.drawn_count < count and kind in self.added_kinds and (position, kind) not in self.dropped:
                raise changed(record.event_id, f"a call of {call}", "makes it at another point")
            if record.drawn_count not in (0, count):
                raise changed(record.event_id, f"{count} × {call} in a row", f"has {record.drawn_count} there")
        dropped = {key for key, record in self.records.items() if not record.drawn_count}
        self.is_dropped_unsent = dropped != self.dropped
        self.dropped = dropped
        self.records.clear()
