"""How a run or a client writes and reads the user's values. `what` names a value in messages."""

import contextlib
import copy
import decimal
import functools
import gc
import hashlib
import types
from collections.abc import Callable, Sequence
from typing import Any, Protocol

from .._errors import NestedTooDeeply, Unfit, Unstorable, UsageError, quoting
from .._wire import schema as pb
from .._wire.formats import NEWEST_FORMAT, Format
from .._wire.names import NOTES_KEY, SEALED_NOTES_KEY
from . import plain
from .plain import Parameters
from .sets import HAS_FIXED_SEED, with_sorted_sets
from .stored import columns, notes
from .stored.annotations import annotations, unwrapped
from .stored.decimals import with_exact_decimals
from .stored.defaults import shaped
from .stored.gaps import check_set_fields, records_in
from .stored.hints import ANY, Hint, forget_hints, hint_of
from .stored.notes import copy_of
from .stored.pins import Pin
from .stored.records import MISSING, forget_records
from .stored.results import call_hint
from .stored.sent_keys import check_sent_keys
from .stored.serializers import BY_CLASS, RESERVED_NAMES, Serializer
from .stored.shapes import ATOMS, MAPPINGS, SCALAR_KINDS, SEQUENCES, Foreign, Problem, SerializerFailed, TooDeep, ValidatorBug

# The hint of a value whose reader names the type.
UNKNOWN: Any = object()
# While a larger value is read, the garbage collector pauses. Otherwise it ages the new objects, and full collections take half the time.
_COLLECTED_BYTE_COUNT_MAX = 16_384


class Pins(Protocol):
    """A run's record of what its reads have drawn. `key` names a stored value."""

    @property
    def is_replaying(self) -> bool: ...
    def pinned(self, key: str, /) -> pb.Payload | None: ...
    def pin(self, key: str, payload: pb.Payload, /) -> None: ...


def _recorded(pins: Pins | None, key: str) -> dict[str, Any] | None:
    """The content of a pin, or None in the first read."""
    pinned = pins.pinned(key) if pins else None
    return plain.take(pinned) if pinned is not None else {} if pins and pins.is_replaying else None


def _readable(source: Any, what: str) -> Hint:
    try:
        hint = ANY if source is None or source is type(None) else hint_of(source)
        if hint.is_readable:
            return hint
    except NameError as error:
        raise UsageError(f"the type hint of {what} is needed at run time, but {error}: import it in its module") from None
    remedy = "use a JSON type, a dataclass or a pydantic model, and name its class, or give the class a serializer with app.serializer"
    for owner in hint.records:
        for name, field in owner.fields.items():
            if not owner.is_readable and not field.is_readable:
                remedy = (
                    f"{owner}.{name} has the type {field}, so give that a serializer with app.serializer in every process, "
                    "or copy what you need into a class whose fields can be stored"
                )
    raise UsageError(f"{what} cannot be stored and read as {hint}: {remedy}")


def admits(source: Any, value: object, what: str) -> bool:
    """False for None or bytes that do not fit the hint. Their payloads are no JSON, so reading and writing do not check them."""
    if value is not None and not isinstance(value, bytes):
        return True
    hint = _readable(source, what)
    return hint.admits_any or value in hint.literals or any(one.admits(type(value)) for one in hint.bare_members)


def register(serializer: Serializer) -> None:
    name, cls = serializer[:2]
    if any(issubclass(own, cls) for own in (*ATOMS, *SCALAR_KINDS, *SEQUENCES.values(), *MAPPINGS.values())):
        raise UsageError(f"{cls.__name__} covers types that the SDK stores by itself: give the serializer to a class of your own")
    if not name or name in RESERVED_NAMES:
        raise UsageError(f"a serializer cannot have the name {name!r}: give it another `name`")
    if other := next((one for one in BY_CLASS.values() if (one.name == name or one.cls is cls) and one != serializer), None):
        raise UsageError(f"this process has the serializer {other.name!r} for {other.cls.__name__}: register each class and name once")
    BY_CLASS[cls] = serializer
    forget_records()
    forget_hints()


def _known(hint_of_parameter: Callable[[Any], Any], parameter: int | str) -> Any:
    """Only the worker must be able to evaluate the hints."""
    try:
        return hint_of_parameter(parameter)
    except UsageError:
        return UNKNOWN


class Rules(Format):
    sorts_sets = False

    @functools.cached_property
    def sorting(self) -> "Rules":
        """These rules for a request whose bytes must be alike in all processes. The keys of children digest unsorted ones."""
        (rules := copy.copy(self)).sorts_sets = True
        return rules

    def result_hint(self, function: Any, args: Sequence[Any] = (), kwargs: dict[str, Any] | None = None) -> Any:
        """Raises `UsageError` if no result of this call could be read."""
        if not self.has_notes:
            return plain.result_hint(function)
        if type(function) is types.FunctionType and not hasattr(function, "__wrapped__"):
            hint = annotations(function).get("return", Any)
            if hint is None or hint is Any or type(hint) is type and hint in plain.JSON_TYPES:
                return hint
        hint = call_hint(function, args, kwargs or {})
        _readable(hint, f"the result of {getattr(function, '__name__', None) or unwrapped(function).__name__}")
        return hint

    def put(self, value: object, payload: pb.Payload, hint: Any, what: str) -> bytes:
        """Returns the notes that it has stored with the value. Raises `Unstorable`."""
        is_atom = type(value) in ATOMS and (hint is type(value) or hint is Any or hint is UNKNOWN)
        if is_atom or value is None or not self.has_notes or isinstance(value, bytes):
            plain.put(value, payload)
            return b""
        declared = None if hint is UNKNOWN else ANY if hint is None or hint is type(None) else hint_of(hint)
        try:
            short = None if self.normalizes_fields else notes.write_short(value, declared, self.refuses_losses, self.sorts_sets)
            stored = short or notes.write(value, declared, self.refuses_losses, self.sorts_sets, self.normalizes_fields, self.sees_all_attributes)
        except TooDeep as problem:
            raise NestedTooDeeply(f"{what} cannot be stored: {problem}. {problem.remedy}") from None
        except Problem as problem:
            remedy = problem.remedy if isinstance(problem, SerializerFailed) else plain.JSON_REMEDY
            raise Unstorable(f"{what} cannot be stored: {problem}. {remedy}") from None
        if stored.loss and self.refuses_losses:
            raise Unstorable(f"{what} cannot be stored: {stored.loss}. {stored.loss.remedy}")
        plain.put_json(stored.data, payload)
        if stored.notes:
            payload.metadata[NOTES_KEY] = stored.notes
        return stored.notes

    def pack(self, value: object, hint: Any, what: str) -> pb.Payloads:
        self.put(value, (packed := pb.Payloads()).payloads.add(), hint, what)
        return packed

    def pack_all(self, items: Sequence[object], what: str) -> pb.Payloads:
        packed = pb.Payloads()
        for item in items:
            self.put(item, packed.payloads.add(), UNKNOWN, what)
        return packed

    def pack_arguments(self, parameters: Parameters, args: Sequence[object], kwargs: dict[str, Any], what: str) -> pb.Payloads:
        """Only the given ones, so that a worker whose function lacks an optional parameter can read them."""
        packed, (positional, named) = pb.Payloads(), parameters.split(args, kwargs)
        for index, item in enumerate(positional):
            self.put(item, packed.payloads.add(), _known(parameters.hint, index) if parameters.declares(index) else UNKNOWN, what)
        if named:
            for name, item in named.items():
                self.put(item, packed.payloads.add(), _known(parameters.hint_by_name, name), what)
            packed.payloads.add(metadata={"encoding": plain.KEYWORDS_ENCODING}, data=plain.to_json(list(named)))
        return packed

    def take(
        self,
        payload: pb.Payload,
        hint: Any,
        what: str,
        pins: Pins | None = None,
        key: str = "",
        is_own: bool = False,
        is_step: bool = False,
        is_state: bool = False,
        may_drop: bool = False,
        is_message: bool = False,
    ) -> Any:
        """Raises `Unfit` for a wrong value, and another `UsageError` for a wrong hint or codec.

        With `is_own`, the hint is the one with which the value was written, unless the code has changed.
        Then, and in an object's own state, a class of another name has been renamed.
        Arguments, and what a run reads, must keep their set fields, unless `may_drop`.
        With `is_message`, the value is an argument or a signal, and its first read must keep all keys.
        """
        metadata = payload.metadata
        if not self.has_notes and NOTES_KEY in metadata and notes.exceeds_format_1(metadata[NOTES_KEY]):
            return FORMAT_2.take(payload, hint, what)
        if not self.has_notes or not metadata.get("encoding", b"").startswith(b"json/"):
            if is_step and plain.ANSWER_NOTE in metadata.get(NOTES_KEY, b"") and not admits(hint, answer := plain.take(payload), what):
                reason = f"the step was completed with {type(answer).__name__}, but returns {_readable(hint, what)}"
                raise Unfit(f"{what} does not fit its type hint: {reason}")
            return plain.take(payload, hint)
        text, noted = payload.data, b""
        if len(metadata) > 1:
            if SEALED_NOTES_KEY in metadata:
                raise UsageError(f"cannot decode {what}: {plain.CODEC_REMEDY}")
            noted = metadata.get(NOTES_KEY, b"")
        if pauses_collector := len(text) > _COLLECTED_BYTE_COUNT_MAX and gc.isenabled():
            gc.disable()
        try:
            if not noted and (hint is Any or type(hint) is type and hint in plain.JSON_TYPES):
                value = plain.from_json(text)
                if hint is Any or type(value) is hint:
                    return value
            declared = _readable(hint, what)
            # Calls of objects are read by the newest rules in any run, so the run's own decide what is new.
            of_run = getattr(pins, "rules", self)
            if of_run.reads_exact_decimals:
                text = with_exact_decimals(text, declared)
            if noted:
                text, noted = notes.translated(text, noted, self.has_dates)
            if (noted or declared.is_json) and (value := columns.read(text, noted, declared, self.refuses_losses)) is not MISSING:
                return value
            try:
                takes_renames = self.checks_changes and (is_own or is_state)
                value, reader = notes.read(text, noted, declared, self.refuses_losses, is_own, takes_renames, of_run.sees_all_attributes)
                # The class of an input may be a caller's own, with laxer validators.
                if reader.has_renamed and not (is_step or is_state) and _recorded(pins, key) is None:
                    notes.read(text, noted, declared, self.refuses_losses)
            except Problem:
                copy = (_recorded(pins, key) or {}).get("accepted")
                accepted = declared.may_expire and notes.read_accepted(text, noted, declared, self.refuses_losses, copy, is_step)
                if not accepted:
                    raise
                value, reader = accepted
            if self.checks_changes and reader.doubts:
                raise reader.doubts[0]
            if self.checks_changes and is_own and reader.was_exact and reader.conversion_count:
                notes.name_conversion(text, reader, declared)
                raise Problem(f"was stored with other types than {declared} has now; keep the former ones")
            # In a replay, the pin tells which keys the first read has dropped.
            if (keeps_keys := is_message and of_run.keeps_sent_keys) and _recorded(pins, key) is None:
                check_sent_keys(value, text, noted, declared)
            has_copy = is_step and (reader.was_exact or "accepted" in reader.notes)
            needs_copy = bool(reader.conversion_count or reader.has_validated) and not has_copy and declared.may_expire
            has_names = declared.records or declared.has_labels or self.checks_changes and declared.reorders_keys
            may_lose = bool(reader.has_unknown and (pins or is_own) and not (may_drop or keeps_keys) and of_run.keeps_set_fields)
            if needs_copy or may_lose or (reader.conversion_count or reader.incomplete) and has_names:
                pin = Pin(_recorded(pins, key), reader, self.checks_changes)
                if needs_copy and pins and pin.is_first:
                    pin.accepted = copy_of(value, text, declared, self.refuses_losses)
                self._settle(value, shaped(text, noted), declared, pin, pins, key, may_lose)
            return value
        except ValidatorBug as problem:
            remedy = "Fix the validator, or let it raise ValueError"
            raise quoting(UsageError(f"{what} cannot be read: {problem}. {remedy}"), f"{what} cannot be read. {remedy}") from None
        except Foreign as problem:
            raise Unfit(f"{what} cannot be read in Python: {problem}. Let TypeScript send an array instead") from None
        except (Problem, ValueError, RecursionError, decimal.InvalidOperation) as problem:
            raise Unfit(f"{what} does not fit its type hint: {problem}") from None
        finally:
            if pauses_collector:
                gc.enable()

    def _settle(self, value: Any, data: Any, hint: Hint, pin: Pin, pins: Pins | None, key: str, may_lose: bool) -> None:
        if self.checks_changes and hint.has_labels:
            pin.check_meanings(value)
        records = [found for found in records_in(value, data, hint) if pin.concerns(found.value)]
        pin.check_gains(records)
        pin.follow_renames(records)
        for found in records:
            pin.check(found)
            if pins:
                pin.settle(found)
        if pins and self.refuses_losses:
            pin.check_removals(value, data)
        if may_lose:
            check_set_fields(value, data)
        if pins and (content := pin.content()):
            pins.pin(key, plain.pack(content).payloads[0])

    def unpack(self, packed: pb.Payloads, hint: Any, what: str, pins: Pins | None = None, key: str = "", is_message: bool = False) -> Any:
        payloads = packed.payloads
        return self.take(payloads[0], hint, what, pins, key, is_message=is_message) if payloads else None

    def step_result(self, step_id: str, packed: pb.Payloads, hint: Any, pins: Pins | None = None) -> Any:
        """The error of a result that does not fit names the step for the diagnosis."""
        try:
            payloads = packed.payloads
            return self.take(payloads[0], hint, f"the value of {step_id}", pins, step_id, True, True) if payloads else None
        except ValueError as error:
            vars(error)["_unfit_step_id"] = step_id
            raise

    def unpack_arguments(
        self, parameters: Parameters, packed: pb.Payloads, what: str, pins: Pins | None = None, key: str = ""
    ) -> list[Any]:
        payloads = packed.payloads[:]
        if len(payloads) != len(parameters.positional) or parameters.has_names:
            parameters.signature.bind(*payloads)
        return [self.take(one, parameters.hint(index), what, pins, f"{key} {index}", True, is_message=True) for index, one in enumerate(payloads)]

    def unpack_call(
        self, parameters: Parameters, packed: pb.Payloads, what: str, pins: Pins | None = None, key: str = ""
    ) -> tuple[list[Any], dict[str, Any]]:
        """The input of a function. Other clients cannot name arguments, so their further ones fill the keyword-only parameters."""
        payloads = packed.payloads[:]
        if payloads and payloads[-1].metadata.get("encoding") == plain.KEYWORDS_ENCODING:
            names = plain.from_json(payloads.pop().data)
        elif parameters.keywords and not any(one.kind is one.VAR_POSITIONAL for one in parameters.positional):
            names = parameters.keywords[: len(payloads[len(parameters.positional) :])]
        else:
            return self.unpack_arguments(parameters, packed, what, pins, key), {}
        count = len(payloads) - len(names)
        parameters.signature.bind(*payloads[:count], **dict.fromkeys(names))
        hints = [*map(parameters.hint, range(count)), *map(parameters.hint_by_name, names)]
        read = [self.take(one, hints[index], what, pins, f"{key} {index}", True, is_message=True) for index, one in enumerate(payloads)]
        return read[:count], dict(zip(names, read[count:], strict=True))


FORMAT_1, FORMAT_2, FORMAT_2_STRICT = Rules(1, False), Rules(2, False), Rules(2, True)
FORMAT_3, FORMAT_3_STRICT = Rules(3, False), Rules(3, True)
LENIENT, STRICT = Rules(NEWEST_FORMAT, False), Rules(NEWEST_FORMAT, True)
_BY_FLAGS = {(): FORMAT_1} | {rules.flags: rules for rules in (FORMAT_1, FORMAT_2, FORMAT_2_STRICT, FORMAT_3, FORMAT_3_STRICT, LENIENT, STRICT)}


def recorded_rules(flags: Sequence[int]) -> Rules:
    if (rules := _BY_FLAGS.get(tuple(sorted(flags)))) is None:
        raise UsageError("a newer SDK has written this history: upgrade the package raftoral")
    return rules


def digest(bound: Sequence[object], named: dict[str, Any], packed: pb.Payloads, may_be_old: bool = False) -> str:
    """The digest of arguments as format 1 writes them, because a reset can change a run's format, but not its keys."""
    if any(NOTES_KEY in payload.metadata for payload in packed.payloads):
        packed = pb.Payloads(payloads=[pb.Payload(data=payload.data) for payload in packed.payloads])
        with contextlib.suppress(Unstorable):
            # Format 1 has no keyword arguments.
            if not named:
                packed = plain.pack(*bound)
    if not (may_be_old and HAS_FIXED_SEED):
        packed = with_sorted_sets(packed, (bound, named))
    return hashlib.sha256(packed.SerializeToString(deterministic=True)).hexdigest()
