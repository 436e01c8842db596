"""The numbers from which `ctx.uuid` and `ctx.random` derive their values.

One counter numbers all draws, in each history format, so a run that starts again draws the same values. Format 2 records the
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


_Records = dict[tuple[str, str], _Record]


class Moved(Exception):
    """The code makes its recorded draws at other positions. Another replay gets the former values from `records`."""

    def __init__(self, records: _Records) -> None:
        self.records = records


class Draws:
    # In the second replay, they replace those of the history.
    moved: _Records | None = None

    def __init__(self) -> None:
        self.last_number = 0
        self.records: _Records = {}
        # The position and the kind of each draw of a replay.
        self.replayed: list[tuple[str, str]] = []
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
        if self.records and run.is_replaying:
            self.replayed.append((position, kind))
        if record := self.records.get((position, kind)):
            record.drawn_count += 1
            if (position, kind) in self.dropped:
                self.added_kinds.add(kind)
            if record.drawn_count <= len(record.numbers):
                return record.numbers[record.drawn_count - 1]
        elif run.is_replaying:
            self.added_kinds.add(kind)
        self.last_number += 1
        if run.rules.format > 1:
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

    def in_order(self, kind: str) -> _Records | None:
        """Gives the recorded numbers to the replay's draws in turn, if some have moved, and none has come, gone or crossed."""
        former = {key: record for key, record in self.records.items() if key[1] == kind}
        kept = [key for key, record in former.items() if record.drawn_count == len(record.numbers)]
        numbers = sorted((number, record.event_id) for record in former.values() for number in record.numbers)
        keys = [key for key in self.replayed if key[1] == kind]
        if len(kept) == len(former) or len(keys) != len(numbers) or not self.dropped.isdisjoint(former):
            return None
        found: _Records = {}
        for key, (number, event_id) in zip(keys, numbers, strict=True):
            found.setdefault(key, _Record(event_id)).numbers.append(number)
        return found if all(key in found and found[key].numbers == former[key].numbers for key in kept) else None

    def check_moves(self, run: RunState) -> None:
        """A move looks like the removal of one call and the addition of another, so a strict run stalls."""
        moves = {kind: found for kind in _CALLS if (found := self.in_order(kind))}
        if not moves:
            return
        records = {key: _Record(one.event_id, one.numbers) for key, one in self.records.items() if key[1] not in moves}
        for kind, found in moves.items():
            left = next(one for key, one in self.records.items() if key[1] == kind and one.drawn_count != len(one.numbers))
            run.doubt(_CALLS[kind], changed(left.event_id, f"a call of {_CALLS[kind]}", "makes it at another point"))
            records |= found
        raise Moved(records)

    def check(self, run: RunState) -> None:
        """Ends a replay. Raises `Mismatch` if a call may have got another value than before."""
        if not self.moved:
            self.check_moves(run)
        self.replayed.clear()
        for (position, kind), record in self.records.items():
            call, count = _CALLS[kind], len(record.numbers)
            if record.drawn_count < count and kind in self.added_kinds and (position, kind) not in self.dropped:
                raise changed(record.event_id, f"a call of {call}", "makes it at another point")
            if record.drawn_count not in (0, count):
                run.doubt(call, changed(record.event_id, f"{count} × {call} in a row", f"has {record.drawn_count} there"))
        dropped = {key for key, record in self.records.items() if not record.drawn_count}
        self.is_dropped_unsent = dropped != self.dropped
        self.dropped = dropped
        self.records.clear()
