"""The places of steps in a history, and their idempotency keys.

A place is a name and its occurrence, `NAME#N`. After a reset or a deploy, an occurrence may mean another item. So a step that has an
id gets its key from that, and in a strict run only the first step of a name gets one from its place.
"""

import dataclasses
import hashlib
import json
import uuid

from .._errors import Mismatch
from .state import RunState

# Servers refuse longer ids and names.
ID_BYTE_COUNT_MAX = 1_000
# In the place of the seed: a reset has dropped the record of a format whose keys go by position.
POSITIONAL_MARK = "positional"


def seeded_base(seed: str, subject: str, payloads: list[tuple[bytes | None, bytes]]) -> str:
    """A start that a restore has lost gets the same keys when a client repeats it, however that client writes its JSON."""
    digest = hashlib.sha256()
    for encoding, data in payloads:
        if encoding == b"json/plain":
            value = json.loads(data, parse_float=lambda text: int(number) if (number := float(text)).is_integer() else number)
            data = json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode(errors="backslashreplace")
        digest.update(len(data).to_bytes(8) + data)
    return str(uuid.uuid5(uuid.UUID(seed), f"{subject}\n{digest.hexdigest()}"))


def well_formed(text: str) -> str:
    """A name may come from data. One that no server would take keeps its two ends, with a hash between them."""
    if text.isascii() and len(text) <= ID_BYTE_COUNT_MAX:
        return text
    data = text.encode(errors="surrogatepass")
    if len(data) <= ID_BYTE_COUNT_MAX and data.decode(errors="ignore") == text:
        return text
    head, tail = data[:200].decode(errors="ignore"), data[200:][-20:].decode(errors="ignore")
    return f"{head}~{hashlib.sha256(data).hexdigest()[:32]}~{tail}"


def _place(name: str, number: int) -> str:
    return well_formed(f"{name}#{number}")


@dataclasses.dataclass(slots=True)
class Place:
    text: str
    # With its prefixes.
    name: str
    step_id: str | None
    has_positional_key: bool

    def adopt(self, recorded_id: str | None) -> None:
        """A scheduled step keeps its key when a deploy adds or removes its id. Only one without a key gets that of its new id."""
        if recorded_id is not None or self.has_positional_key:
            self.step_id = recorded_id

    def key(self, run: RunState) -> str | None:
        if self.step_id is not None:
            return str(uuid.uuid5(uuid.UUID(run.key(f"id {self.name}")), self.step_id))
        return run.key(self.text) if self.has_positional_key else None


class Places:
    def __init__(self) -> None:
        self.counts: dict[str, int] = {}
        # The names and ids that the code has used.
        self.used: set[tuple[str, str]] = set()
        # The places that a replayed history records with ids, and those places by their ids.
        self.recorded: set[str] = set()
        self.recorded_by_id: dict[str, list[str]] = {}
        # With recorded ids, places are taken in any order. The searches for steps with and without ids resume at these numbers.
        self.taken: set[str] = set()
        self.cursors: dict[tuple[str, bool], int] = {}

    def learn(self, place: str, step_id: str) -> None:
        # A copy that advances has taken places before it learns of the first id.
        if not self.recorded:
            self.taken = {_place(name, number + 1) for name, count in self.counts.items() for number in range(count)}
        self.recorded.add(place)
        self.recorded_by_id.setdefault(step_id, []).append(place)

    def has_taken(self, name: str, number: int) -> bool:
        return _place(name, number) in self.taken if self.recorded else number <= self.counts.get(name, 0)

    def take(self, run: RunState, name: str, step_id: str | None, is_always_keyed: bool) -> Place:
        name = well_formed(name)
        number = self.counts[name] = self.counts.get(name, 0) + 1
        if run.has_positional_keys or not run.rules.has_step_ids:
            step_id, is_always_keyed = None, True
        elif step_id is not None:
            if (name, step_id) in self.used:
                run.refuse(
                    f"two steps {name} have the id {step_id!r}, so they would share a key. Remove duplicates from the items. "
                    "If both must act, add what tells them apart to the id, such as the position or the number of the try"
                )
            self.used.add((name, step_id))
        if self.recorded:
            number = self.recorded_number(run, name, step_id) or self.free_number(name, step_id is not None)
            self.taken.add(_place(name, number))
        return Place(_place(name, number), name, step_id, number == 1 or is_always_keyed or not run.rules.needs_step_ids)

    def recorded_number(self, run: RunState, name: str, step_id: str | None) -> int | None:
        for place in self.recorded_by_id.get(step_id or "", ()):
            if place == _place(name, number := int(place.rpartition("#")[2])):
                if place in self.taken:
                    message = (
                        f"[TMPRL1100] The history records {place} with the id {step_id!r}, but the function gives that place to a step "
                        "without an id. Restore the former code, or begin the steps of this name in their recorded order"
                    )
                    run.stall(Mismatch(message))
                return number
        return None

    def free_number(self, name: str, has_id: bool) -> int:
        """A step without an id may have had one before a deploy, so it also takes a place that is recorded with an id."""
        number = self.cursors.get((name, has_id), 1)
        while (place := _place(name, number)) in self.taken or has_id and place in self.recorded:
            number += 1
        self.cursors[name, has_id] = number
        return number
