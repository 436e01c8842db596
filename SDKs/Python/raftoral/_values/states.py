"""Reads and writes the states of one class of objects. They are strict in any app."""

import functools
from typing import Any

from .._errors import Unfit, Unstorable
from .._wire import schema as pb
from .._wire.names import NOTES_KEY
from .plain import pack, take
from .rules import STRICT, Pins, admits
from .stored import columns, notes
from .stored.alterations import Alterations
from .stored.building import problem_of
from .stored.defaults import set_names, shaped
from .stored.gaps import REMEDY, retired
from .stored.hints import hint_of
from .stored.records import MISSING
from .stored.shapes import Problem
from .stored.unknown import REPLAY_REMEDY, UnknownFields

# A state with its notes, before and after the codec.
STATE_BYTE_COUNT_MAX = 1 << 20
# Pydantic's errors for constraints. Other validators may depend on the clock, or on the form of their input.
_CONSTRAINTS = "greater_than", "less_than", "multiple_of", "too_", "string_too_", "string_pattern", "decimal_max", "decimal_whole"
_SET_KEY = "set fields"
_ALTERATION_REMEDY = "restore the former names and types of its classes, or let a validator fill a new field from this one"


def _set_fields(pins: Pins) -> set[str]:
    return set() if (pin := pins.pinned(_SET_KEY)) is None else set(take(pin))


class StateType:
    # New states have differed, as with a default from the clock.
    is_drawn = False

    def __init__(self, class_name: str, hint: Any, is_remote: bool) -> None:
        self.hint, self.is_remote = hint, is_remote
        self.what = f"the state of {class_name}"
        self.sample: tuple[object, pb.Payload] | None = None

    def new(self) -> pb.Payload:
        """The state of a key that has none."""
        if self.hint is Any:
            return pack(None).payloads[0]
        self.sample = self.sample or (first := self.hint(), self.write(first))
        if (value := self.hint()) == self.sample[0]:
            return self.sample[1]
        payload = self.write(value)
        self.is_drawn |= payload != self.sample[1]
        return payload

    def read(self, payload: pb.Payload, pins: Pins | None = None, key: str = "") -> tuple[Any, UnknownFields | None]:
        # A state with exactly the declared classes and fields is neither altered nor has unknown parts.
        metadata, hint = payload.metadata, hint_of(self.hint)
        is_known = (noted := metadata.get(NOTES_KEY, b"")) or len(metadata) == 1 and hint.is_json
        if is_known and metadata.get("encoding") == b"json/plain" and (value := columns.read(payload.data, noted, hint, True)) is not MISSING:
            return value, None
        try:
            value = STRICT.take(payload, self.hint, self.what, pins, key, is_state=not self.is_remote, may_drop=True)
        except Unfit as error:
            # A state outlives its runs, so the advice for other values would delete data.
            raise Unfit(str(error).replace(REMEDY, REPLAY_REMEDY)) from None
        self.refuse_alteration(payload, value)
        # Another app may declare only the fields that it needs.
        if self.is_remote or not hint.records:
            return value, None
        try:
            unknown = UnknownFields(value, payload.data, payload.metadata.get(NOTES_KEY, b""), hint)
        except (Problem, ValueError) as problem:
            raise Unfit(f"{self.what} does not fit its type hint: {problem}") from None
        # A serializer may alter what the reader has kept.
        if unknown.unchanged != payload.data:
            self.refuse_alteration(payload, self.rewritten(value))
        return value, unknown if unknown.owners or unknown.lost is not None else None

    def note_set_fields(self, value: object, first: pb.Payload, pins: Pins) -> None:
        """Records the fields that a waiting call has set in the state `first`. Code that lacks one would lose that change."""
        try:
            now = notes.draft(value, hint_of(self.hint))
        except (Problem, Unstorable):
            # Only the final state has to be storable.
            return
        if now.notes and (before := (first.data, first.metadata.get(NOTES_KEY, b""))) != now[:2]:
            names = self.field_names.intersection(set_names(shaped(now.data, now.notes)))
            names -= set(set_names(shaped(*before))) if before[1] else set()
            if names - (recorded := _set_fields(pins)):
                pins.pin(_SET_KEY, pack(sorted(names | recorded)).payloads[0])

    @functools.cached_property
    def field_names(self) -> set[str]:
        records = [one.record for one in hint_of(self.hint).records if one.record]
        return {name for record in records for name in (*record.name_of, *record.derived, *retired(record.cls))}

    def check_set_fields(self, pins: Pins) -> None:
        if (names := _set_fields(pins)) and (lacking := names - self.field_names):
            raise Unfit(f"the call has set the field {min(lacking)!r} of {self.what}, which the code now lacks; {REPLAY_REMEDY}")

    def rewritten(self, value: object) -> object:
        """What the next call would read. A value that cannot be written is left to this call, which may repair it."""
        try:
            STRICT.put(value, payload := pb.Payload(), self.hint, self.what)
            return STRICT.take(payload, self.hint, self.what)
        except (Unstorable, Unfit):
            return value

    def refuse_alteration(self, payload: pb.Payload, value: object) -> None:
        try:
            self.check_kept(payload, value)
        except Problem as problem:
            raise Unfit(f"{self.what} does not fit its type hint: {problem}; {_ALTERATION_REMEDY}") from None

    def check_kept(self, payload: pb.Payload, value: object) -> None:
        if payload.metadata.get("encoding", b"").startswith(b"json/"):
            Alterations(payload.metadata.get(NOTES_KEY, b""), may_omit_keys=self.is_remote).check(payload.data, value)

    def write(self, value: object, unknown: UnknownFields | None = None) -> pb.Payload:
        if not admits(self.hint, value, self.what):
            raise Unstorable(f"{self.what} cannot be {type(value).__name__}: to remove it, call ctx.clear()")
        noted = STRICT.put(value, payload := pb.Payload(), self.hint, self.what)
        try:
            if (is_loose := b'"loose":true' in noted) or self.has_constraints:
                self.validate(payload.data, is_loose)
            if b'"hint":"converts"' in noted:
                # The next call would stall, which is not to blame.
                self.check_kept(payload, STRICT.take(payload, self.hint, self.what))
            if unknown:
                payload.data, payload.metadata[NOTES_KEY] = unknown.added_to(value, noted)
                if not payload.metadata[NOTES_KEY]:
                    del payload.metadata[NOTES_KEY]
        except Problem as problem:
            raise Unstorable(f"{self.what} cannot be stored: {problem}") from None
        return payload

    @functools.cached_property
    def has_constraints(self) -> bool:
        return any(one.constrained for one in hint_of(self.hint)._reachable())

    def validate(self, data: bytes, is_loose: bool) -> None:
        """An assignment is not validated. What it has broken would stall a later call, which is not to blame."""
        hint = hint_of(self.hint)
        try:
            if hint.reads_json:
                hint.adapter.validate_json(data, by_name=True)
        except Exception as error:  # noqa: BLE001
            if is_loose or any(one["type"].startswith(_CONSTRAINTS) for one in getattr(error, "errors", list)()):
                raise problem_of(error, hint, _CONSTRAINTS) from None
        if is_loose:
            raise Problem("has a field that does not fit its type hint")
