// The bytes that a history still has room for. A server terminates a run at the limit, without compensation.

/** A run stops at this part of its history's limits. */
export const HISTORY_SHARE_MAX = 0.95;
// A result of up to this size is never held back, so that compensations can end.
const SMALL_BYTE_COUNT = 1 << 10;

/** The results of one kind say nothing about those of another. */
export type ResultKind = "activity" | "child";

interface Work {
  readonly resultKind?: ResultKind;
}

export class Room {
  /** Of the history, at the start of the last workflow task. */
  byteCount = 0;
  private readonly largestByteCounts = { activity: 0, child: 0 };
  private reportedByteCount = 0;
  /** The results that this worker has reported, and that the run has not read yet. */
  private reported?: Map<Work, number>;

  /** Takes room for the result of a step, unless that would overrun the history. */
  take(step: Work, byteCount: number, byteCountMax: number): boolean {
    if (byteCount <= SMALL_BYTE_COUNT) return true;
    this.release(step, byteCount);
    if (this.byteCount + this.reportedByteCount + byteCount > HISTORY_SHARE_MAX * byteCountMax) return false;
    this.reported ??= new Map();
    this.reported.set(step, byteCount);
    this.reportedByteCount += byteCount;
    return true;
  }

  /** Says that the size of the history includes this result. */
  release(operation: Work, byteCount: number): void {
    if (operation.resultKind) this.largestByteCounts[operation.resultKind] = Math.max(this.expected(operation), byteCount);
    this.reportedByteCount -= this.reported?.get(operation) ?? 0;
    this.reported?.delete(operation);
  }

  /** The size of its result, if that is as large as the largest of its kind so far. */
  expected({ resultKind }: Work): number {
    return resultKind ? this.largestByteCounts[resultKind] : 0;
  }
}
