"""Packs the items of a map, and records what a replay must find again."""

import dataclasses
import hashlib
import itertools
import math
from collections.abc import Callable, Iterable
from typing import Any

from ... import _values as values
from ..._errors import Mismatch
from ..._values import LENIENT, canonical, key_attribute
from ..._wire.messages import duration
from ..calls import as_recorded, child_key
from ..definitions import Definition
from ..options import id_text
from ..run import Run
from .messages import Start, item_digest

# The items of a map. Its run holds them and their results in memory.
ITEM_COUNT_MAX = 250_000
# The items that a map runs at a time.
LIMIT_MAX = 1_000
# A batch has at least this many items, and more if the map would otherwise have over `_BATCH_COUNT` batches.
BATCH_ITEM_COUNT_MIN = 500
_BATCH_COUNT = 100
# An item adds up to 9 events to its batch. The rest is for signals and cancellations.
_EVENTS_OF_ITEM = 20
# A batch has at most one item for so many bytes of its history's limit, so that small results always fit.
HISTORY_BYTES_OF_ITEM = 16 << 10
# The running items of a remote function fit into this part of a history, even with the largest results.
_REMOTE_SHARE_MAX = 0.8
BUNDLE_BYTE_COUNT_MAX = 512 << 10
# A batch begins no further item once its results have this size.
RESULT_BYTE_COUNT_MAX = 4 << 20


@dataclasses.dataclass
class Plan:
    id: str
    function: Definition
    # The starts of the items, encoded: what all share, and what each adds.
    template: bytes
    entries: list[bytes]
    # Those of the inputs alone, because options may change while the map runs.
    byte_counts: list[int]
    record: dict[str, Any]


def _check(run: Run, function: Definition, items: object, limit: object) -> None:
    if function._callee:
        run.refuse("ctx.map cannot run a method: map a function that calls it with ctx.child")
    if unfit := function._options.keys() & {"id", "reuse", "join", "delay", "signal", "signal_id"}:
        run.refuse(f"the function of a map cannot have the option {min(unfit)}: remove it")
    if type(limit) is not int or not 1 <= limit <= LIMIT_MAX:
        run.refuse(f"the limit of a map is {limit!r}, and must be a whole number from 1 to {LIMIT_MAX}")
    # A server lends a parent's slot only to its own child. The items are those of a batch.
    if function.name == run.function.name and run.function._has_limit and not run.is_replaying:
        run.refuse(f"{function.name} has a limit, so its items could wait for its own slot: map another function, or use ctx.child")
    # Another SDK does not hold its results back.
    remote_limit_max = max(int(_REMOTE_SHARE_MAX * run.limits.history_bytes / run.limits.payload_bytes), 1)
    if function._is_remote and limit > remote_limit_max and not run.is_replaying:
        run.refuse(
            f"{function.name} is remote, so over {remote_limit_max} results at a time could overrun a history: "
            "lower the limit, or map a function of this app that calls it with ctx.child"
        )
    if isinstance(items, set | frozenset):
        run.refuse("a set has another order in each process: give ctx.map sorted(items)")


def plan_map(run: Run, function: object, items: Iterable[object], limit: int, id_of: Callable[[Any], object] | None) -> Plan:
    if not isinstance(function, Definition):
        run.refuse("ctx.map runs a durable function for each item: declare one with @app.function, and call ctx.step there")
    _check(run, function, items, limit)
    listed = list(itertools.islice(items, ITEM_COUNT_MAX + 1))
    if len(listed) > ITEM_COUNT_MAX:
        run.refuse(f"a map may have {ITEM_COUNT_MAX} items: let each item stand for a page of the work")
    if function._former_names:
        function = as_recorded(run, function, "map")
    name, map_id = function.name, run.next_id(f"map {function.name}")
    template = Start(
        workflow_id=f"{name}-{run.key(map_id)}", header=run.header_for(map_id, not function._is_remote),
        workflow_task_timeout=duration(function._app._task_lease), **function._start_fields(),
    )  # fmt: skip
    plan = Plan(map_id, function, template.SerializeToString(), [], [], {})
    # A reset can change a run's format, but must not change its keys.
    rules = run.rules if run.rules.has_notes else LENIENT
    occurrences, whole = run.maps.occurrences, hashlib.sha256()
    for index, item in enumerate(listed):
        sent = run.convert(function._parameters.split, (item,), {}, not run.rules.omits_defaults)
        packed = run.stored(rules.pack_arguments, function._parameters, *sent, what=f"the item of {name}#{index}")
        if not run.rules.has_lenient_digests:
            # The sizes decide where batches begin, so they stay those of the run's release.
            values.forget_defaults(packed.payloads[0])
        stored, item_id = packed.payloads[0].data, None if id_of is None else id_text(run, run.convert(id_of, item))
        # No JSON begins with the prefix of an id.
        if (data := canonical(stored, item) if item_id is None else b"\0id " + item_id.encode()) is None:
            run.refuse(
                f"item {index} of {map_id} holds a set that is not stored as exactly one list of its members, "
                "so its keys could differ in each process: use a sorted list, or give the map the option id"
            )
        whole.update(digest := item_digest(name, data))
        count = occurrences[digest] = occurrences.get(digest, 0) + 1
        if item_id is not None and count > 1:
            run.refuse(
                f"two items of {name} have the id {item_id!r}, so they would share their keys. Remove duplicates from the items. "
                "If both must act, add what tells them apart to the id, such as the position or the number of the try"
            )
        key = child_key(run, function, (item,), {})
        attributes = None if key is None else {"indexed_fields": key_attribute(key)}
        # A batch knows no ids, and cannot tell a set from a list, so it gets the digest of such an item.
        control = f"{digest.hex()} {count}" if data != stored else str(count) if count > 1 else ""
        entry = Start(input=packed, control=control, search_attributes=attributes)
        plan.entries.append(entry.SerializeToString())
        plan.byte_counts.append(packed.ByteSize())
    total = whole.hexdigest()
    plan.record = _record(run, map_id, len(listed), total, limit, lambda: total if id_of else _given_digest(plan.entries, listed))
    return plan


def _given_digest(entries: list[bytes], items: list[object]) -> str:
    """It stays if a deploy adds or removes a field that nothing has set."""
    whole = hashlib.sha256()
    for entry, item in zip(entries, items, strict=True):
        # One at a time, because a parsed message takes over a kilobyte.
        payload = Start.FromString(entry).input.payloads[0]
        whole.update(item_digest("", canonical(values.given_data(payload), item) or payload.data))
    return whole.hexdigest()


def _record(run: Run, map_id: str, count: int, digest: str, limit: int, given: Callable[[], str]) -> dict[str, Any]:
    """The limit and the sizes decide where batches begin, so a map keeps those with which it began."""
    if (pinned := run.pinned(map_id)) is not None:
        record: dict[str, Any] = values.take(pinned)
        if record["digest"] != digest and record.get("given") != given():
            message = (
                f"[TMPRL1100] Event {run.pin_event_ids[map_id]} records {map_id} with {record['count']} items, but the function "
                f"now gives it {count} that differ in a value, an id or their order. Restore the former code, or guard the change "
                "with ctx.patched. Read the items in a step, so that each replay gets the same"
            )
            run.stall(Mismatch(message))
        return record
    if run.is_replaying and run.rules.checks_changes:
        run.refuse(f"the run has passed {map_id} without it: restore the former code, or guard the change with ctx.patched")
    limits = run.limits
    size_max = min(limits.history_events // _EVENTS_OF_ITEM, limits.history_bytes // HISTORY_BYTES_OF_ITEM)
    size = min(max(BATCH_ITEM_COUNT_MIN, math.ceil(count / _BATCH_COUNT)), max(size_max, 1))
    record = {
        "count": count, "digest": digest, "given": given(), "limit": limit, "size": size,
        "bundleBytes": min(BUNDLE_BYTE_COUNT_MAX, limits.payload_bytes // 4, limits.history_bytes // 16),
        "resultBytes": min(RESULT_BYTE_COUNT_MAX, limits.history_bytes // 12),
    }  # fmt: skip
    run.pin(map_id, values.pack(record).payloads[0])
    return record
