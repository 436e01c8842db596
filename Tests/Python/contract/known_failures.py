"""The rules that a runtime is known to break, each with the issue that fixes it. A stored case must show each of them."""

_EVERYWHERE = {
    "attempts_do_not_overlap": 130,
}
KNOWN_FAILURES = {
    "python": _EVERYWHERE,
    "typescript": _EVERYWHERE,
    "swift-worker": _EVERYWHERE,
    "swift-node": _EVERYWHERE,
}
