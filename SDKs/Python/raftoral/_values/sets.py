"""Sets within values. They are stored as lists, whose order can differ in each process."""

import collections
import contextlib
import json
import os
import sys
from collections.abc import Iterator
from decimal import Decimal
from typing import Any
from uuid import UUID

from .._errors import Unstorable
from .._wire import schema as pb
from . import plain
from .stored.records import parts_of
from .stored.shapes import Problem
from .stored.writer import Writer

_SEED = "" if sys.flags.ignore_environment else os.environ.get("PYTHONHASHSEED", "").strip()
# Then release 0.5 has given a set of strings the same digest in each process, without sorting it.
HAS_FIXED_SEED = not sys.flags.hash_randomization or _SEED.isdecimal() and int(_SEED) > 0


def _sets_in(root: object) -> Iterator[set[object] | frozenset[object]]:
    pending: list[Any] = [root]
    seen = set()
    while pending:
        if isinstance(value := pending.pop(), str | bytes | int | float) or id(value) in seen:
            continue
        if isinstance(value, set | frozenset):
            yield value
        else:
            seen.add(id(value))
        pending += parts_of(value)


def _has_fixed_hash(value: object) -> bool:
    """Python salts the hashes of strings and bytes (Data model, `object.__hash__`), and so of all that is made of them."""
    if isinstance(value, int | float | Decimal | UUID):
        return True
    return bool(parts := parts_of(value)) and all(map(_has_fixed_hash, parts))


def _ordered(node: Any, sets: collections.Counter[str] | None = None) -> Any:
    """Sorts the lists that have the members of one of the sets, and counts those down. With None, it sorts all lists."""
    if isinstance(node, dict):
        return {key: _ordered(one, sets) for key, one in node.items()}
    if not isinstance(node, list):
        return node
    members = [_ordered(one, sets) for one in node]
    if sets is not None:
        if (text := json.dumps(_ordered(node))) not in sets:
            return members
        sets[text] -= 1
    return sorted(members, key=json.dumps)


def _text_of(members: set[object] | frozenset[object]) -> str:
    try:
        return json.dumps(_ordered(json.loads(plain.to_json(list(members)))))
    except Unstorable:
        # Pydantic knows neither attrs nor serializers. Sets of binary bytes and NaN keep the digests that they have had.
        with contextlib.suppress(Problem):
            data, _ = (writer := Writer(may_consume=False)).split(list(members))
            if all(form[1] == "type" for form in writer.forms):
                return json.dumps(_ordered(data))
        raise


def canonical(data: bytes, original: object) -> bytes | None:
    """The stored data in one form for all processes. None unless each set is found in it as exactly one list."""
    if b"[" not in data:
        return data
    try:
        sets = collections.Counter(_text_of(one) for one in _sets_in(original) if len(one) > 1)
    except Unstorable:
        return None
    if sets:
        data = json.dumps(_ordered(json.loads(data), sets)).encode()
    return None if any(sets.values()) else data


def with_sorted_sets(packed: pb.Payloads, original: object) -> pb.Payloads:
    """For a digest. A set of numbers has one order everywhere, and keeps the digest that release 0.5 gave it."""
    sets: collections.Counter[str] = collections.Counter()
    for one in _sets_in(original) if any(b"[" in payload.data for payload in packed.payloads) else ():
        if len(one) > 1 and not _has_fixed_hash(one):
            with contextlib.suppress(Unstorable):
                sets[_text_of(one)] += 1
    if not sets:
        return packed
    ordered = pb.Payloads(payloads=packed.payloads)
    for payload in ordered.payloads:
        if not payload.metadata.get("encoding", b"").startswith(b"binary/"):
            with contextlib.suppress(ValueError):
                payload.data = json.dumps(_ordered(json.loads(payload.data), sets)).encode()
    return ordered
