"""The rules that a runtime is known to break, each with the issue that fixes it. A stored case must show each of them."""

_EVERYWHERE = {
    "no_signal_vanishes": 129,
    "attempts_do_not_overlap": 130,
}
_SDKS = _EVERYWHERE | {"abandoned_wait_takes_no_signal": 129}
_SWIFT = _EVERYWHERE | {
    "attempts_are_stored": 128,
    "changed_calls_stall": 128,
    "check_gives_workers_verdict": 128,
    "delays_outlast_workers": 128,
    "open_steps_are_stored": 128,
    "patched_unless_passed": 128,
    "used_id_runs_once": 128,
}
KNOWN_FAILURES = {
    "python": _SDKS | {"misuse_pauses": 128, "swapped_bodies_stall": 128, "cancellation_arrives_once": 129},
    "typescript": _SDKS | {"cancelled_context_begins_nothing": 129},
    "swift-worker": _SWIFT,
    "swift-node": _SWIFT,
}
