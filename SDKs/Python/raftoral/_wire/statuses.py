"""The status of a call that a proxy or HTTP/2 itself has ended."""

import re

CODES = (
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED",
)  # fmt: skip
GRPC_CODES = {b"%d" % number: code for number, code in enumerate(CODES)}
# gRPC, "HTTP to gRPC Status Code Mapping". All others are `UNKNOWN`.
HTTP_CODES = {b"400": "INTERNAL", b"401": "UNAUTHENTICATED", b"403": "PERMISSION_DENIED", b"404": "UNIMPLEMENTED"}
HTTP_CODES |= dict.fromkeys((b"429", b"502", b"503", b"504"), "UNAVAILABLE")
# The codes of RST_STREAM, by "gRPC over HTTP2", section "Errors". All others are `INTERNAL`.
RESET_CODES = {7: "UNAVAILABLE", 8: "CANCELLED", 11: "RESOURCE_EXHAUSTED", 12: "PERMISSION_DENIED"}

# What gRPC's servers take by default.
_REQUEST_BYTE_COUNT_MAX = 4 << 20
_SIZE_WORDS = re.compile(
    r"(HTTP|status:) 413\b|(payload|entity) too large|received message.{0,30} larger than max|message exceeds maximum size",
    re.IGNORECASE,
)


def refuses_backlog(code: str, text: str) -> bool:
    """The key of an object has too many waiting calls. Retries would only move that backlog into the callers."""
    return code == "RESOURCE_EXHAUSTED" and "has a backlog of" in text


def refuses_size(code: str, text: str, byte_count: int) -> bool:
    """gRPC has one code for an overload, which passes, and for a request that is too large. Only the words differ."""
    if code == "RESOURCE_EXHAUSTED" and byte_count > _REQUEST_BYTE_COUNT_MAX:
        return True
    return code in ("RESOURCE_EXHAUSTED", "UNKNOWN") and bool(_SIZE_WORDS.search(text))
