"""The signals that a run has not taken yet, and those who wait for them.

A marker records where the code has taken each signal, and another that a wait has passed one over because it did not fit. So a
replay gives each wait the same signal, whatever fits today. While a wait has only unfit signals, no workflow task completes.
"""

import collections
import contextvars
import dataclasses
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .. import _values as values
from .._errors import Unfit, log, quoting, stalling_as
from .._text import shell_words
from .._wire import schema as pb
from .._wire.codec import readable_text
from .._wire.names import DISCARD_PREFIX, UNFIT_MARKER
from .loop import Future
from .state import RunState, changed, marker

NOTHING: Any = object()
# In characters. The node keeps only the start of a stall's message, which must have the command that follows the reason.
_REASON_LENGTH_MAX = 400
# Within the approval of an agent's call: the names of the signals for which it has waited.
awaited_names: contextvars.ContextVar[list[str] | None] = contextvars.ContextVar("awaited_names", default=None)


@dataclasses.dataclass(slots=True)
class Signal:
    # The id of its event. Those that the former run has left count down from -1.
    id: int
    packed: pb.Payloads
    # The node has kept the start that brought it, which begins the next run if this one completes without taking it.
    has_start: bool = False
    # A wait has passed it over.
    is_unfit: bool = False
    # The run's cancellation has followed it, so it makes no wait stuck.
    is_waived: bool = False


class _Record(NamedTuple):
    position: str
    name: str
    event_id: int


class Receiver(Future):
    is_wait = True
    # Such as ` at shop.py:12`.
    line = ""
    # Other waits for its name may be open beside it.
    is_shared = False
    # Why the signals that it has passed over do not fit, by their ids.
    reasons: dict[int, Unfit]
    # The waits for its name, the oldest first.
    waiting: "collections.OrderedDict[Receiver, None]"

    def cancel(self, msg: Any = None) -> bool:
        self.waiting.pop(self, None)
        return super().cancel(msg)


class Signals:
    def __init__(self) -> None:
        self.queues: dict[str, collections.deque[Signal]] = collections.defaultdict(collections.deque)
        self.receivers: dict[str, collections.OrderedDict[Receiver, None]] = {}
        # The names that have got a further wait since the code was last blocked.
        self.crowded_names: dict[str, None] = {}
        # Those that have a marker.
        self.unfit_ids: set[int] = set()
        # The timers that have fired while a wait was stuck, and the signals that have followed them, with their names.
        self.held: collections.deque[Callable[[], None] | tuple[str, Signal]] = collections.deque()
        # By the ids of the signals that the replay has yet to take.
        self.records: dict[int, _Record] = {}
        self.recorded_waits: set[tuple[str, str]] = set()
        self.unsent: list[Any] = []

    def learn(self, entries: list[Any], event_id: int) -> None:
        for position, name, signal_id in entries:
            self.records[signal_id] = _Record(position, name, event_id)
            self.recorded_waits.add((position, name))

    def add(self, run: RunState, name: str, signal: Signal) -> None:
        """Any held timer may be the deadline of the wait that would take this signal."""
        if self.held and run.rules.holds_late_signals:
            self.held.append((name, signal))
        else:
            self.deliver(run, name, signal)

    def deliver(self, run: RunState, name: str, signal: Signal) -> None:
        if signal.id in self.unfit_ids and not run.rules.keeps_unfit_signals:
            return
        self.queues[name].append(signal)
        if run.rules.wakes_one_wait and (waiting := self.receivers.get(name)) and len(waiting) > 1:
            del waiting[oldest := next(iter(waiting))]
            oldest.set_result(None)
            run.call_soon(self.pass_on, name, signal)
        else:
            self.wake(name)

    def pass_on(self, name: str, signal: Signal) -> None:
        """Follows the turn of the oldest wait. If that has passed the signal over, it is the last in line by now."""
        if (queue := self.queues[name]) and queue[-1] is signal and (waiting := self.receivers.get(name)):
            waiting.move_to_end(next(reversed(waiting)), last=False)
            self.wake(name)

    def discard(self, request: str) -> None:
        """Takes the name of the operator's signal."""
        through, _, name = request.removeprefix(DISCARD_PREFIX).partition("/")
        if name in self.queues and through.isascii() and through.isdigit():
            self.queues[name] = collections.deque(one for one in self.queues[name] if not (one.is_unfit and one.id <= int(through)))
            self.wake(name)

    def waive(self) -> None:
        for queue in self.queues.values():
            for signal in queue:
                signal.is_waived = True

    def wake(self, name: str) -> None:
        for receiver in self.receivers.pop(name, {}):
            receiver.set_result(None)

    def arrival(self, run: RunState, name: str, line: str, reasons: dict[int, Unfit], is_shared: bool) -> Receiver:
        receiver = Receiver(run)
        receiver.line, receiver.reasons = line, reasons
        receiver.wait_title = f"signal '{name}'{line}"
        receiver.waiting = self.receivers.setdefault(name, collections.OrderedDict())
        receiver.waiting[receiver] = None
        receiver.is_shared = is_shared
        if len(receiver.waiting) > 1 and run.rules.checks_open_waits:
            self.crowded_names[name] = None
        return receiver

    def check_open_waits(self, run: RunState) -> None:
        """The older of two waits is usually the abandoned loser of a race, and would take the next signal for nobody.

        Call it when the code is blocked, because a cancellation may take several iterations of the loop to reach a wait.
        """
        names, self.crowded_names = self.crowded_names, {}
        for name in names:
            if len(waits := self.receivers.get(name, ())) > 1 and not all(one.is_shared for one in waits):
                lines = " and".join(dict.fromkeys(one.line for one in waits if one.line))
                run.refuse(
                    f"two waits are open for the signal '{name}'{lines}, and only the first would get it. If the first has lost a "
                    "race, cancel its task, use the option timeout, or await the same task again. "
                    "If each is to take a signal of its own, give both shared=True"
                )

    def awaited(self) -> Iterator[tuple[str, str]]:
        """The name and the line of each wait."""
        return ((name, one.line) for name, receivers in self.receivers.items() for one in receivers)

    def unread(self) -> list[tuple[str, Signal]]:
        return [(name, one) for name, queue in self.queues.items() for one in queue]

    def find_stuck(self, run: RunState) -> tuple[str, int, Unfit] | None:
        """Of a wait that has only unfit signals: their name, the id of the last one, and why that does not fit."""
        for name, receivers in self.receivers.items() if self.unfit_ids and not run.main.done() else ():
            for reasons in (one.reasons for one in receivers if one.reasons):
                if last := next((one for one in reversed(self.queues[name]) if one.id in reasons and not one.is_waived), None):
                    return name, last.id, reasons[last.id]
        return None

    def check_stuck(self, run: RunState) -> None:
        if stuck := self.find_stuck(run):
            name, signal_id, reason = stuck
            discard = shell_words("raftoral", "workflow", "discard", run.workflow_id, name, "--through", str(max(signal_id, 1)))
            remedy = f"It waits for code that can take it, or for `{discard}`"
            whole, readable = (f"{text[:_REASON_LENGTH_MAX]}. {remedy}" for text in (str(reason), readable_text(reason)))
            error = quoting(Unfit(whole), readable)
            run.stall(stalling_as(error, "UnfitSignal", name))

    def fire(self, run: RunState, timer: Callable[[], None]) -> None:
        """A timeout would say that no signal has come."""
        self.held.append(timer) if self.find_stuck(run) else timer()

    def release(self, run: RunState) -> bool:
        """Gives the code the oldest timer or signal that is held. Returns False if that is a timer which has to wait on."""
        if callable(self.held[0]) and self.find_stuck(run):
            return False
        oldest = self.held.popleft()
        oldest() if callable(oldest) else self.deliver(run, *oldest)
        return True

    def take(self, run: RunState, name: str, hint: Any, reasons: dict[int, Unfit]) -> Any:
        """The value of the oldest signal that fits, or `NOTHING`. A wait keeps its `reasons`, so it reads each signal once."""
        queue, what = self.queues[name], f"the signal '{name}'"
        if queue and not run.rules.records_seen:
            try:
                return run.rules.unpack(queue.popleft().packed, hint, what)
            except ValueError as error:
                raise ValueError(f"{what} does not fit its type; catch this ValueError to skip it: {error}") from None
        index = 0
        while index < len(queue):
            if (signal := queue[index]).id not in reasons and (value := self.read(run, name, signal, hint, reasons)) is not NOTHING:
                del queue[index]
                self.record(run, name, signal)
                return value
            if run.rules.keeps_unfit_signals:
                signal.is_unfit = True
                index += 1
            else:
                del queue[index]
        return NOTHING

    def read(self, run: RunState, name: str, signal: Signal, hint: Any, reasons: dict[int, Unfit]) -> Any:
        is_marked, record = signal.id in self.unfit_ids, self.records.get(signal.id)
        # The error may quote the value, and no codec protects a summary.
        summary = f"signal '{name}'{f' of event {signal.id}' if signal.id > 0 else ''} does not fit its type"
        if is_marked and run.is_replaying and not (record and record.position == run.position):
            reasons[signal.id] = quoting(Unfit(f"the {summary}"), f"the {summary}")
            return NOTHING
        try:
            if not record:
                run.check_encoded(signal.packed, f"the signal '{name}'")
            return run.rules.unpack(signal.packed, hint, f"the signal '{name}'", run, f"signal {signal.id}", is_message=True)
        except Exception as error:  # noqa: BLE001
            # If earlier code has read the signal, it is the type that has changed.
            if not isinstance(error, Unfit) or record and not is_marked:
                run.stall(error)
            reasons[signal.id] = quoting(Unfit(str(error)), readable_text(error))
        if not is_marked:
            self.unfit_ids.add(signal.id)
            run.notes.append(marker(UNFIT_MARKER, summary, signal=values.pack(signal.id)))
            if not run.is_copy and not run.is_evicted:
                log.warning("the run %r passes a signal over: %s", run.workflow_id, reasons[signal.id])
        return NOTHING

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
