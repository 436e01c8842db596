"""Notices that a strict replay begins work of one name in another order, which the ids do not show.

A step that is recorded with an id has no digest. Where another one's name repeats, other arguments may be those of another item, so they stall.
If the code allows new ones, only a certain reordering does: the arguments that one occurrence has lost turn up at another.
"""

import hashlib
from typing import Any

from .._errors import Mismatch
from .._values import given_data
from .._wire import schema as pb
from .._wire.codec import ARGUMENTS_KEY
from .operations import Activity, CancelRequest, Child, Step, Timer
from .state import Operation, RunState

# The id without its number, and a digest.
_Call = tuple[str, bytes]


def _name(operation_id: str) -> str:
    return operation_id.rstrip("0123456789")


def _of_input(is_lenient: bool, packed: pb.Payloads, *target: str) -> bytes:
    digests = [hashlib.sha256(given_data(one) if is_lenient else one.data).digest() for one in packed.payloads]
    return hashlib.sha256(ascii((target, digests)).encode()).digest()


def _of_start(operation: Operation, start: Any, is_lenient: bool) -> bytes:
    """`start` has the attributes of its command or of its event."""
    if isinstance(operation, Child):
        return b"" if operation.checks_own_record else _of_input(is_lenient, start.input, operation.chosen_id(start.workflow_id))
    execution = start.execution if hasattr(start, "execution") else start.workflow_execution
    return _of_input(is_lenient, start.input, execution.workflow_id, start.signal_name)


def _asked(operation: Operation, is_lenient: bool) -> bytes:
    if isinstance(operation, Step):
        return operation.digest
    if isinstance(operation, Activity):
        return _of_input(is_lenient, operation.input)
    return _of_start(operation, getattr(operation.command, operation.command.WhichOneof("attributes")), is_lenient)


def _recorded(operation: Operation, event: pb.HistoryEvent, is_lenient: bool) -> bytes:
    start = getattr(event, event.WhichOneof("attributes"))
    if isinstance(operation, Step):
        tickets = start.input.payloads
        return pb.Payload.FromString(tickets[0].metadata.get(ARGUMENTS_KEY, b"")).data if tickets else b""
    return _of_input(is_lenient, start.input) if isinstance(operation, Activity) else _of_start(operation, start, is_lenient)


class Order:
    def __init__(self) -> None:
        # Of the occurrences that differ from their records: what the history has, with its event, and what the code asks for.
        self.lost: dict[_Call, tuple[int, str]] = {}
        self.gained: dict[_Call, str] = {}
        # The events of those occurrences by their ids. 0: it has acted with the arguments that the code gives now.
        self.differing: dict[str, int] = {}
        self.repeated: set[str] = set()

    def compare(self, operation: Operation, event: pb.HistoryEvent) -> None:
        recorded, asked = _recorded(operation, event, False), _asked(operation, False)
        # Leaving out the unset fields takes time, so equal bytes decide first.
        if recorded != asked and operation.run.rules.has_lenient_digests:
            recorded, asked = _recorded(operation, event, True), _asked(operation, True)
        if isinstance(operation, Step):
            operation.has_other_arguments = recorded not in (b"", asked)
        if recorded not in (b"", asked):
            self.differing.setdefault(operation.id, event.event_id)
        self.note(operation, event.event_id, recorded, asked)

    def compare_result(self, step: Step, event_id: int, recorded: bytes) -> None:
        self.differing[step.id] = 0 if recorded == step.digest else event_id
        self.note(step, event_id, recorded, step.digest)

    def count(self, operation: Operation) -> None:
        if operation.id != (name := _name(operation.id)) + "1":
            self.repeated.add(name)

    def note(self, operation: Operation, event_id: int, recorded: bytes, asked: bytes) -> None:
        self.count(operation)
        if recorded and recorded != asked:
            lost, gained = (_name(operation.id), recorded), (_name(operation.id), asked)
            self.lost[lost], self.gained[gained] = (event_id, operation.id), operation.id
            self.check(gained, operation.id)
            if lost in self.gained:
                self.check(lost, self.gained[lost])

    def check_unsent(self, run: RunState) -> None:
        """The repetition may come many workflow tasks after the replay."""
        if self.lost:
            for operation in run.unsent.values():
                if not (operation.is_part or isinstance(operation, Timer | CancelRequest)):
                    self.check((_name(operation.id), _asked(operation, run.rules.has_lenient_digests)), operation.id)
                    self.count(operation)
            if not run.allows_new_arguments:
                self.check_repeated()

    def check_repeated(self) -> None:
        for operation_id, event_id in self.differing.items():
            if event_id and _name(operation_id) in self.repeated:
                raise Mismatch(
                    f"[TMPRL1100] Event {event_id} records {operation_id} with other arguments or another body than the function gives it now. "
                    "If each call still means the same item, begin the function with ctx.allow_new_arguments(). But its name "
                    "repeats, so it could get the result of another item, as in a loop over a set: then sort the items, or restore the "
                    "former code. Steps that are recorded with ids, as by ctx.options(id=item), are not compared"
                )

    def check(self, call: _Call, operation_id: str) -> None:
        if call in self.lost:
            event_id, former_id = self.lost[call]
            raise Mismatch(
                f"[TMPRL1100] Event {event_id} records {former_id}, but the function gives its body and arguments to {operation_id}. "
                "The order has changed, as when your code or a library loops over a set. Sort the items, or give "
                "concurrent steps ids, by ctx.options(id=item): those are not compared. This run continues only in its recorded order. "
                "If a deploy is the cause, restore the former code, or guard the change with ctx.patched"
            )
