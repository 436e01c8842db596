// The status of a call that a proxy or HTTP/2 itself has ended.

export const CODES =
  `OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED
  FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED`.split(/\s+/);
/** gRPC, "HTTP to gRPC Status Code Mapping". All others are `UNKNOWN`. */
export const HTTP_CODES: Record<number, number> = { 400: 13, 401: 16, 403: 7, 404: 12, 429: 14, 502: 14, 503: 14, 504: 14 };
/** The codes of RST_STREAM, by "gRPC over HTTP2", section "Errors". All others are `INTERNAL`. */
export const RESET_CODES: Record<number, string> = {
  7: "UNAVAILABLE",
  8: "CANCELLED",
  11: "RESOURCE_EXHAUSTED",
  12: "PERMISSION_DENIED",
};

// What gRPC's servers take by default.
const REQUEST_BYTE_COUNT_MAX = 4 << 20;
const SIZE_WORDS =
  /(HTTP|status:) 413\b|(payload|entity) too large|received message.{0,30} larger than max|message exceeds maximum size/i;

/** gRPC has one code for an overload, which passes, and for a request that is too large. Only the words differ. */
export function refusesSize(code: string, text: string, byteCount: number): boolean {
  if (code === "RESOURCE_EXHAUSTED" && byteCount > REQUEST_BYTE_COUNT_MAX) return true;
  return (code === "RESOURCE_EXHAUSTED" || code === "UNKNOWN") && SIZE_WORDS.test(text);
}

/** A retry would hide a key's full backlog from its caller, and let later calls overtake this one. */
export function refusesBacklog(code: string, text: string): boolean {
  return code === "RESOURCE_EXHAUSTED" && text.includes("has a backlog of");
}
