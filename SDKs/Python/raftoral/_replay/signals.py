"""The signals that a run has not taken yet, and those who wait for them.

A marker records where the code has taken each signal. That tells a value which never fitted, and is set aside, from one which
former code has read. It also shows when a change of code would give a signal to another wait.
"""

import collections
import dataclasses
from typing import Any, NamedTuple

from .. import _values as values
from .._errors import Unfit, log
from .._wire import schema as pb
from .._wire.names import UNFIT_MARKER
from .loop import Future
from .state import RunState, changed, marker

NOTHING: Any = object()


@dataclasses.dataclass(slots=True)
class Signal:
    # The id of its event. Those that the former run has left count down from -1.
    id: int
    packed: pb.Payloads


class _Record(NamedTuple):
    position: str
    name: str
    event_id: int


class Receiver(Future):
    is_wait = True
    # Such as ` at shop.py:12`.
    line = ""


class Signals:
    def __init__(self) -> None:
        self.queues: dict[str, collections.deque[Signal]] = collections.defaultdict(collections.deque)
        self.receivers: dict[str, list[Receiver]] = {}
        self.unfit_ids: set[int] = set()
        # By the ids of the signals that the replay has yet to take.
        self.records: dict[int, _Record] = {}
        self.recorded_waits: set[tuple[str, str]] = set()
        self.unsent: list[Any] = []

    def learn(self, entries: list[Any], event_id: int) -> None:
        for position, name, signal_id in entries:
            self.records[signal_id] = _Record(position, name, event_id)
            self.recorded_waits.add((position, name))

    def add(self, name: str, signal: Signal) -> None:
        self.queues[name].append(signal)
        for receiver in self.receivers.pop(name, ()):
            if not receiver.done():
                receiver.set_result(None)

    def arrival(self, run: RunState, name: str, line: str) -> Receiver:
        receiver = Receiver(run)
        receiver.line = line
        self.receivers[name] = [*(one for one in self.receivers.get(name, ()) if not one.done()), receiver]
        return receiver

    def awaited(self) -> list[tuple[str, str]]:
        """The name and the line of each wait."""
        return [(name, one.line) for name, receivers in self.receivers.items() for one in receivers if not one.done()]

    def unread(self) -> list[tuple[str, pb.Payloads]]:
        return [(name, one.packed) for name, queue in self.queues.items() for one in queue if one.id not in self.unfit_ids]

    def take(self, run: RunState, name: str, hint: Any) -> Any:
        """The value of the oldest signal that fits, or `NOTHING`."""
        queue, what = self.queues[name], f"the signal '{name}'"
        if queue and not run.rules.records_seen:
            try:
                return run.rules.unpack(queue.popleft().packed, hint, what)
            except ValueError as error:
                raise ValueError(f"{what} does not fit its type; catch this ValueError to skip it: {error}") from None
        while queue:
            if (signal := queue.popleft()).id in self.unfit_ids:
                continue
            try:
                value = run.rules.unpack(signal.packed, hint, what, run, f"signal {signal.id}")
            except Exception as error:  # noqa: BLE001
                if not isinstance(error, Unfit) or signal.id in self.records:
                    run.stall(error)
                self.set_aside(run, name, signal, error)
            else:
                self.record(run, name, signal)
                return value
        return NOTHING

    def set_aside(self, run: RunState, name: str, signal: Signal, error: Unfit) -> None:
        # The error may quote the value, and no codec protects a summary.
        summary = f"signal '{name}'{f' of event {signal.id}' if signal.id > 0 else ''} does not fit its type"
        run.notes.append(marker(UNFIT_MARKER, summary, signal=values.pack(signal.id)))
        if not run.is_copy and not run.is_evicted:
            log.warning("the run %r sets a signal aside, and waits for the next one: %s", run.workflow_id, error)

    def record(self, run: RunState, name: str, signal: Signal) -> None:
        position, what = run.position, f"the signal '{name}'"
        run.last_action = f"signal {name}"
        if not (record := self.records.pop(signal.id, None)):
            self.unsent.append([position, name, signal.id])
            if run.is_replaying:
                run.doubt(changed(max(signal.id, 1), f"{what}, which was left unread", "receives it in the past"))
        elif record.position != position:
            error = changed(record.event_id, f"the receipt of {what}", "receives it at another point")
            if (position, name) in self.recorded_waits:
                run.stall(error)
            run.doubt(error)

    def check(self, run: RunState) -> None:
        """Ends a replay."""
        for record in self.records.values():
            what = f"the signal '{record.name}'"
            run.doubt(changed(record.event_id, f"the receipt of {what}", "does not receive it"))
