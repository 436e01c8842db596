"""The rules that a runtime is known to break, each with the issue that fixes it. A stored case must show each of them."""

_EVERYWHERE = {
    "attempts_do_not_overlap": 130,
}
_SDKS = _EVERYWHERE | {"abandoned_wait_takes_no_signal": 129}
KNOWN_FAILURES = {
    "python": _SDKS,
    "typescript": _SDKS | {"cancelled_context_begins_nothing": 129},
    "swift-worker": _EVERYWHERE,
    "swift-node": _EVERYWHERE,
}
